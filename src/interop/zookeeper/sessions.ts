// The ZooKeeper sessions that are connected to this node. A session is a lease, and has that lease's id. A connection
// claims a session by writing its key, so the key's revision tells which connection has it. `own` is the store with
// the node's own permissions. A zxid is a revision of the store.
import { writtenAt } from '../../core/block/key-operations.ts'
import { createHash } from 'node:crypto'
import { equalSecrets } from '../../cluster/access/token.ts'
import { textFromBytes } from '../../core/base/bytes.ts'
import { jsonBytes } from '../../core/base/json-bytes.ts'
import { refusal } from '../../core/contracts/errors.ts'
import type { KeyValue, LeaseId, WatchEvent } from '../../core/contracts/store.ts'
import { eventKey, eventRevision } from '../../core/model/key-space.ts'
import type { EndpointHost } from '../endpoints/endpoint-host.ts'
import type { ChangeFeed } from './change-feed.ts'
import type { ConnectRequest } from './records.ts'
import { Renewals } from './renewals.ts'
import {
  marginMsOf,
  negotiatedTimeoutMs,
  Session,
  type SessionClaim,
  sessionKey,
  sessionsPrefix,
} from './session.ts'

/** The value of a session's key, which is attached to its lease. */
interface SessionRecord {
  /** SHA-256 of the password, which is 16 random bytes. */
  readonly passwordHash: string
  readonly timeoutMs: number
  /** The node to which the client connected last. */
  readonly node: number
}

export const passwordBytes = 16
/** This bit is set in the ids of sessions that began without a quorum. No lease has it. */
const readOnlyBit = 1n << 62n
const behindMessage =
  "this node is behind the client's last zxid (ZooKeeper transaction id), and has no quorum to catch up"
const ownPrefixes = [sessionsPrefix, '/althing/tree/']

export class Sessions {
  readonly #endpointHost: EndpointHost
  readonly #feed: ChangeFeed
  readonly #renewals: Renewals
  readonly #held = new Map<LeaseId, Session>()

  constructor(endpointHost: EndpointHost, feed: ChangeFeed) {
    this.#endpointHost = endpointHost
    this.#feed = feed
    this.#renewals = new Renewals(endpointHost.world, endpointHost.own)
  }

  /** Begins a session. When this resolves, the node's replica has every write that was committed before the call. */
  async begin(askedTimeoutMs: number): Promise<Session> {
    const { own, world, node } = this.#endpointHost
    const timeoutMs = negotiatedTimeoutMs(askedTimeoutMs)
    const password = world.random.bytes(passwordBytes)
    const renewedMs = world.clock.monotonicMs()
    const { lease } = await own.grantLease({ ttlMs: timeoutMs + marginMsOf(timeoutMs) })
    const revision = await this.#claim(lease, 0, { passwordHash: hashOf(password), timeoutMs, node: node.id })
    return this.#hold({ id: BigInt(lease), password, timeoutMs, renewedMs, revision })
  }

  // Takes a session over, with the same guarantee as `begin`. Returns `undefined` if it has expired, the password is
  // wrong, or the client has seen a zxid that this cluster never had.
  async resume(request: ConnectRequest, isWanted: () => boolean): Promise<Session | undefined> {
    const { own, world, node } = this.#endpointHost
    const lease = Number(request.sessionId)
    const { kvs, revision: newest } = await own.range({ key: sessionKey(lease) })
    const [kv] = kvs
    const record = recordOf(kv, request)
    if (kv === undefined || record === undefined || request.lastZxidSeen > newest) return undefined
    if (!isWanted()) throw refusal('aborted', 'the ZooKeeper client disconnected')
    const renewedMs = world.clock.monotonicMs()
    await own.keepLeaseAlive(lease)
    const revision = await this.#claim(lease, kv.modRevision, { ...record, node: node.id })
    const password = Uint8Array.from(request.password ?? [])
    return this.#hold({ id: request.sessionId, password, timeoutMs: record.timeoutMs, renewedMs, revision })
  }

  /** Opens a session on a node without a quorum. Throws `unavailable` if its replica is too old for the client. */
  readOnly(request: ConnectRequest): Session {
    const { random, clock } = this.#endpointHost.world
    const { sessionId, lastZxidSeen } = request
    const isNew = sessionId === 0n
    const isKnown = sessionId >= readOnlyBit || recordOf(this.#kvOf(Number(sessionId)), request) !== undefined
    if (lastZxidSeen > this.#feed.revision || !(isNew || isKnown)) throw refusal('unavailable', behindMessage)
    const claim = {
      id: isNew ? readOnlyBit | BigInt(random.integer(1, 2 ** 31 - 1)) : sessionId,
      password: isNew ? random.bytes(passwordBytes) : Uint8Array.from(request.password ?? []),
      timeoutMs: negotiatedTimeoutMs(request.timeoutMs),
      renewedMs: clock.monotonicMs(),
    }
    return new Session(claim, this.#renewals)
  }

  /** Call this when a session's connection has ended. The session lives on for its timeout. */
  release(session: Session): void {
    this.#renewals.forget(session)
    if (this.#held.get(session.lease) === session) this.#held.delete(session.lease)
  }

  /** Ends the session with its ephemeral znodes, and resolves when this node's replica shows that. */
  async end(session: Session): Promise<void> {
    this.release(session)
    if (session.isReadOnly) return
    // If another API has attached its own keys to this lease, the node must not delete them. The lease then expires.
    const keys = this.#endpointHost.node.host.model.lease(session.lease)?.keys ?? []
    if (!keys.every((key) => ownPrefixes.some((prefix) => key.startsWith(prefix)))) return
    const { revision } = await this.#endpointHost.own.revokeLease(session.lease)
    await this.#feed.reached(revision)
  }

  /** Handles a change of a key below {@link sessionsPrefix}. */
  follow(event: WatchEvent): void {
    const session = this.#held.get(Number(eventKey(event).slice(sessionsPrefix.length)))
    if (session === undefined || eventRevision(event) <= session.revision) return
    if (event.type === 'put') session.state = 'moved'
    else session.end()
  }

  close(): void {
    this.#renewals.close()
  }

  async #claim(lease: LeaseId, lastRevision: number, record: SessionRecord): Promise<number> {
    const key = sessionKey(lease)
    const { succeeded, revision } = await this.#endpointHost.own.txn({
      compare: [writtenAt(key, lastRevision)],
      then: [{ op: 'put', key, value: jsonBytes(record), lease }],
    })
    if (!succeeded) throw takenMeanwhile()
    await this.#feed.reached(revision)
    return revision
  }

  #hold(claim: SessionClaim): Session {
    const session = new Session(claim, this.#renewals)
    if (this.#kvOf(session.lease)?.modRevision !== session.revision) throw takenMeanwhile()
    this.#held.get(session.lease)?.end()
    this.#held.set(session.lease, session)
    return session
  }

  #kvOf(lease: LeaseId): KeyValue | undefined {
    return this.#endpointHost.node.host.model.range({ key: sessionKey(lease) }).kvs[0]
  }
}

function takenMeanwhile(): Error {
  return refusal('conflict', 'the session has ended, or another connection has just taken it')
}

function hashOf(password: Uint8Array): string {
  return createHash('sha256').update(password).digest('base64url')
}

/** Returns the session's record, if it is valid and the request has its password. */
function recordOf(kv: KeyValue | undefined, request: ConnectRequest): SessionRecord | undefined {
  if (kv === undefined || BigInt(kv.lease) !== request.sessionId || request.password === null)
    return undefined
  try {
    const record = JSON.parse(textFromBytes(kv.value)) as SessionRecord
    const isValid = negotiatedTimeoutMs(record.timeoutMs) === record.timeoutMs
    return isValid && equalSecrets(record.passwordHash, hashOf(request.password)) ? record : undefined
  } catch {
    return undefined
  }
}
