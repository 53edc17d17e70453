import { BTree } from '../base/btree.ts'
import { AlthingError, type Outcome } from '../contracts/errors.ts'
import { keyValueBytes } from './key-space.ts'
import type { StoreModelLimits } from './limits.ts'
import { StateDigest, textDigest } from './state-digest.ts'
import type { SessionStamp, StoreReply } from './types.ts'

/** A client session, used to deduplicate commands. It is copied on write once it belongs to a snapshot. */
export interface Session {
  readonly id: number
  readonly ownerKey: string
  /** The value of the global command counter when this session was last used. */
  lastUse: number
  /** The highest acknowledged sequence number. Replies up to it are discarded. */
  acknowledged: number
  /** The unacknowledged replies, by sequence number. */
  readonly replies: Map<number, StoreReply>
  replyBytes: number
}

export interface FrozenSessions {
  readonly nextSession: number
  readonly uses: number
  readonly sessions: BTree<number, Session>
}

/**
 * Client sessions, which make a retried command apply only once (Ongaro's thesis, section 6.3).
 *
 * A refusal's `outcome` covers every transmission of that sequence number. So an evicted session gives `unknown`,
 * since an earlier transmission may have been applied. So does `overloaded`, since a later one may be accepted. A
 * client that knows that it sent the command only once may report `none` instead.
 */
export class SessionTable {
  readonly #limits: StoreModelLimits
  #nextSession: number
  #uses: number
  #replyBytes = 0
  readonly #sessions: BTree<number, Session>
  /** The same sessions, least recently used first. */
  readonly #byUse = new Map<number, Session>()
  readonly #byOwner = new Map<string, number>()
  /** The sessions that no snapshot shares: those created or copied since the last `freeze`. */
  #unshared = new WeakSet<Session>()

  constructor(limits: StoreModelLimits, state?: FrozenSessions) {
    this.#limits = limits
    this.#nextSession = state?.nextSession ?? 1
    this.#uses = state?.uses ?? 0
    this.#sessions = state?.sessions.clone() ?? new BTree()
    for (const session of [...this.#sessions.values()].sort((a, b) => a.lastUse - b.lastUse)) {
      this.#byUse.set(session.id, session)
      this.#byOwner.set(session.ownerKey, session.id)
      this.#replyBytes += session.replyBytes
    }
  }

  get size(): number {
    return this.#sessions.size
  }

  /** Opens a session. The same owner gets the same session, as long as it is open. */
  open(ownerKey: string): number {
    const open = this.#byOwner.get(ownerKey)
    if (open !== undefined) {
      this.#use(open)
      return open
    }
    if (this.#sessions.size >= this.#limits.sessionsMax) this.#evictLeastRecentlyUsed()
    const session: Session = {
      id: this.#nextSession++,
      ownerKey,
      lastUse: ++this.#uses,
      acknowledged: 0,
      replies: new Map(),
      replyBytes: 0,
    }
    this.#unshared.add(session)
    this.#sessions.set(session.id, session)
    this.#byUse.set(session.id, session)
    this.#byOwner.set(ownerKey, session.id)
    return session.id
  }

  /** Closing a session that is not open changes nothing. */
  close(id: number): void {
    const session = this.#byUse.get(id)
    if (session === undefined) return
    this.#sessions.delete(id)
    this.#byUse.delete(id)
    this.#byOwner.delete(session.ownerKey)
    this.#replyBytes -= session.replyBytes
  }

  /** Returns `undefined` if the command should be applied now. Otherwise returns the cached reply, or a refusal. */
  admit(stamp: SessionStamp): StoreReply | undefined {
    const session = this.#use(stamp.session)
    if (session === undefined) return this.#unknownSession(stamp.session)
    this.#forgetAcknowledged(session, stamp.acknowledged)
    if (stamp.sequence <= session.acknowledged) return alreadyAcknowledged(stamp, session.acknowledged)
    const kept = session.replies.get(stamp.sequence)
    if (kept !== undefined) return kept
    const { sessionRepliesMax, sessionReplyBytesMax } = this.#limits
    const hasRoom = session.replies.size < sessionRepliesMax && session.replyBytes < sessionReplyBytesMax
    return hasRoom ? undefined : tooManyReplies(stamp, session)
  }

  /** Caches the reply to a command that {@link admit} let pass. */
  keep(stamp: SessionStamp, reply: StoreReply): void {
    const session = this.#byUse.get(stamp.session)
    if (session === undefined) return
    const bytes = replyBytes(reply)
    session.replies.set(stamp.sequence, reply)
    session.replyBytes += bytes
    this.#replyBytes += bytes
    while (this.#replyBytes > this.#limits.replyBytesMax && this.#byUse.size > 1)
      this.#evictLeastRecentlyUsed()
  }

  /** Whether this command's reply is cached, so that a repeat changes nothing. */
  hasReply({ session, sequence }: SessionStamp): boolean {
    return this.#byUse.get(session)?.replies.has(sequence) ?? false
  }

  /** Hashes the sessions, without reading their replies. */
  hash(): string {
    const digest = new StateDigest()
    for (const { id, ownerKey, lastUse, acknowledged, replies, replyBytes } of this.#byUse.values()) {
      digest.countNumbers(textDigest(ownerKey), [id, lastUse, acknowledged, replies.size, replyBytes])
    }
    return digest.text([this.#nextSession, this.#uses, this.#byUse.size])
  }

  freeze(): FrozenSessions {
    this.#unshared = new WeakSet()
    return { nextSession: this.#nextSession, uses: this.#uses, sessions: this.#sessions.clone() }
  }

  /** Returns a private, mutable copy of the session, and marks it as the most recently used. */
  #use(id: number): Session | undefined {
    let session = this.#byUse.get(id)
    if (session === undefined) return undefined
    if (!this.#unshared.has(session)) {
      session = { ...session, replies: new Map(session.replies) }
      this.#unshared.add(session)
      this.#sessions.set(id, session)
    }
    session.lastUse = ++this.#uses
    this.#byUse.delete(id)
    this.#byUse.set(id, session)
    return session
  }

  /** Drops the replies up to a sequence number. It walks the new numbers or the replies, whichever are fewer. */
  #forgetAcknowledged(session: Session, acknowledged: number): void {
    if (acknowledged <= session.acknowledged) return
    if (acknowledged - session.acknowledged <= session.replies.size) {
      for (let i = session.acknowledged + 1; i <= acknowledged; i++) this.#forget(session, i)
    } else {
      for (const sequence of session.replies.keys())
        if (sequence <= acknowledged) this.#forget(session, sequence)
    }
    session.acknowledged = acknowledged
  }

  #forget(session: Session, sequence: number): void {
    const reply = session.replies.get(sequence)
    if (reply === undefined) return
    session.replies.delete(sequence)
    const bytes = replyBytes(reply)
    session.replyBytes -= bytes
    this.#replyBytes -= bytes
  }

  #evictLeastRecentlyUsed(): void {
    const [oldest] = this.#byUse.keys()
    if (oldest !== undefined) this.close(oldest)
  }

  #unknownSession(id: number): StoreReply {
    const wasOpen = id < this.#nextSession
    const why = wasOpen ? 'is not open any more' : 'was never opened'
    return refuse('session-expired', `client session ${id} ${why}`, wasOpen ? 'unknown' : 'none')
  }
}

/** The size of a cached reply for the limits: the keys and values that it references. */
export function replyBytes(reply: StoreReply): number {
  let bytes = 100
  if (!reply.ok || reply.type !== 'txn') return bytes
  for (const part of reply.reply.replies) {
    if (part.op === 'put') bytes += part.previous === undefined ? 0 : keyValueBytes(part.previous)
    else for (const kv of (part.op === 'range' ? part.kvs : part.previous) ?? []) bytes += keyValueBytes(kv)
  }
  return bytes
}

function alreadyAcknowledged(stamp: SessionStamp, acknowledged: number): StoreReply {
  return refuse(
    'session-expired',
    `command ${stamp.sequence} of session ${stamp.session} was repeated too late: replies up to ${acknowledged} were acknowledged and discarded, so its original result cannot be returned`,
    'unknown',
  )
}

function tooManyReplies(stamp: SessionStamp, session: Session): StoreReply {
  return refuse(
    'overloaded',
    `client session ${stamp.session} has too many writes in flight: the store keeps each reply until the client confirms it, and is at its limit with ${session.replies.size} replies (${session.replyBytes} bytes); retry later`,
    'unknown',
  )
}

function refuse(code: 'session-expired' | 'overloaded', message: string, outcome: Outcome): StoreReply {
  return { ok: false, error: new AlthingError(code, message, { outcome }).toJSON() }
}
