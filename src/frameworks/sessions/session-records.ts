import { createHash } from 'node:crypto'
import { bytesFromText } from '../../core/base/bytes.ts'
import { objectFromBytes } from '../../core/base/json-bytes.ts'
import { resultJson, valueDialects } from '../../core/contracts/values.ts'
import { invalidArgument, refusal } from '../../core/contracts/errors.ts'
import { limitsOf, type Store } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { keySegment } from '../../core/block/names.ts'
import {
  endMsOf,
  expiresText,
  isSameLife,
  renewed,
  type SessionCookie,
  type SessionLife,
  sessionLife,
} from './session-life.ts'
import { type SessionStorage, sessionStorage, type StoredSession } from './session-storage.ts'

/** What a framework gives and gets: the user's data, with the cookie among them. */
export interface SessionData {
  readonly cookie?: SessionCookie
  readonly [field: string]: unknown
}

/** As it stands in the store. */
interface SessionRecord {
  /** On the wall clock. */
  readonly untilMs: number
  readonly session: SessionData
}

export interface SessionRules {
  readonly name: string
  readonly idleMs: number
  readonly maxBytes: number
}

/** Sessions whose time this process knows. */
const maxSeen = 10_000
const handlePrefix = 'sha256:'
const everyKey = '*'

/**
 * Sessions of web users in the store. Their ids are there as hashes only, because an id is all that it takes to be its user: so no log, console or backup has one.
 */
export class SessionRecords {
  readonly #store: Store
  readonly #world: Pick<World, 'clock'>
  readonly #rules: SessionRules
  readonly #storage: SessionStorage
  /** Until when a session lasts, by its key; what was seen last comes last. */
  readonly #seen = new Map<string, number>()
  /** The cookies that requests have read. No framework says whether a request has changed its cookie. */
  readonly #readCookies = new Map<string, SessionCookie>()
  /** Writes in flight, by key. `express-session` sends a redirect while it still saves, so reads wait for these. */
  readonly #writing = new Map<string, Promise<unknown>>()

  /** Throws `invalid-argument`. */
  constructor(store: Store, world: World, rules: SessionRules) {
    const name = keySegment('name', rules.name)
    this.#store = store
    this.#world = world
    this.#rules = rules
    this.#storage = sessionStorage(store, world, name)
  }

  async get(id: string): Promise<SessionData | undefined> {
    const key = hashOf(id)
    if (this.#writing.size > 0) await Promise.all([this.#writing.get(key), this.#writing.get(everyKey)])
    const record = this.#read(await this.#storage.get(key))
    if (record === undefined) return undefined
    this.#see(key, record.untilMs)
    const session = sessionIn(record)
    const { expires, originalMaxAge } = session.cookie ?? {}
    remember(this.#readCookies, `${key} ${endMsOf(expires)}`, { expires, originalMaxAge })
    return session
  }

  /** Does nothing where the session was ended meanwhile. Rejects with `too-large` and `invalid-argument`. */
  async set(id: string, session: SessionData): Promise<void> {
    const hash = hashOf(id)
    await this.#tracked(hash, this.#set(id, hash, session))
  }

  async #set(id: string, hash: string, session: SessionData): Promise<void> {
    // Sessions of @fastify/session know whether they were changed, and are given to be stored all the same.
    const { isModified } = session
    if (
      typeof isModified === 'function' &&
      isModified.call(session) === false &&
      (await this.touch(id, session))
    )
      return
    const life = this.#lifeOf(session)
    if (life.fromMs <= this.#world.clock.wallMs()) return await this.destroy(id)
    await this.#write(hash, session, life)
  }

  /** Puts the end of the session off, and leaves its data as they are. False: it has yet to be stored. Writes only when an eighth of the time has passed since the last write. */
  async touch(id: string, { cookie }: SessionData): Promise<boolean> {
    const key = hashOf(id)
    if (isWithin(this.#seen.get(key), this.#lifeOf({ cookie }))) return true
    return await this.#tracked(key, this.#extend(key, cookie))
  }

  async #extend(key: string, cookie: SessionCookie | undefined): Promise<boolean> {
    const read = this.#readCookies.get(`${key} ${endMsOf(cookie?.originalExpires)}`)
    const isUnchanged = read !== undefined && isSameLife(read, cookie ?? {})
    for (;;) {
      const kv = await this.#storage.get(key)
      const record = this.#read(kv)
      if (kv === undefined || record === undefined) return read !== undefined
      this.#see(key, record.untilMs)
      // Another request may have changed the stored cookie meanwhile, as for "remember me".
      const kept = isUnchanged ? renewed(record.session.cookie, this.#world.clock.wallMs()) : cookie
      const life = this.#lifeOf({ cookie: kept })
      if (isWithin(record.untilMs, life)) return true
      // A request that wrote first has put the end off too, so only a changed cookie needs another try.
      if ((await this.#write(key, { ...record.session, cookie: kept }, life, kv.modRevision)) || isUnchanged)
        return true
    }
  }

  /** `id`: also as {@link all} gives it. */
  async destroy(id: string): Promise<void> {
    const hash = id.startsWith(handlePrefix) ? id.slice(handlePrefix.length) : hashOf(id)
    this.#seen.delete(hash)
    await this.#tracked(hash, this.#storage.end(hash))
  }

  /** Each with an `id` that {@link destroy} takes, and that is of no use to anybody else. */
  async all(): Promise<readonly SessionData[]> {
    await Promise.all(this.#writing.values())
    return [...(await this.#storage.all())].flatMap(([hash, kv]) => {
      const record = this.#read(kv)
      const id = handlePrefix + hash
      return record === undefined ? [] : [{ ...sessionIn(record), id }]
    })
  }

  async clear(): Promise<void> {
    this.#seen.clear()
    await this.#tracked(everyKey, this.#storage.clear())
  }

  #tracked<T>(key: string, write: Promise<T>): Promise<T> {
    const settled = Promise.allSettled([this.#writing.get(key), write]).then(() => {
      if (this.#writing.get(key) === settled) this.#writing.delete(key)
    })
    this.#writing.set(key, settled)
    return write
  }

  #lifeOf({ cookie }: SessionData): SessionLife {
    const maxLifeMs = limitsOf(this.#store.capabilities).leaseTtlMsMax
    return sessionLife(cookie, this.#world.clock.wallMs(), {
      idleMs: this.#rules.idleMs,
      lifeMsMax: maxLifeMs,
    })
  }

  async #write(
    key: string,
    session: SessionData,
    { toMs }: SessionLife,
    revision?: number,
  ): Promise<boolean> {
    const value = this.#bytesOf({ untilMs: toMs, session })
    const succeeded = await this.#storage.put(key, value, toMs - this.#world.clock.wallMs(), revision)
    if (succeeded) this.#see(key, toMs)
    return succeeded
  }

  #bytesOf(record: SessionRecord): Uint8Array {
    const { maxBytes } = this.#rules
    const bytes = bytesFromText(resultJson('session', record, valueDialects.internal))
    if (bytes.length <= maxBytes) return bytes
    const message = `the session has ${bytes.length} bytes, but the limit is ${maxBytes}: keep large data elsewhere, and their key in the session`
    throw refusal('too-large', message, { bytes: bytes.length, bytesMax: maxBytes })
  }

  /** `undefined` where there is none, or none any more. */
  #read(kv: StoredSession | undefined): SessionRecord | undefined {
    const { untilMs, session } = (kv && objectFromBytes<SessionRecord>(kv.value)) ?? {}
    if (typeof untilMs !== 'number' || typeof session !== 'object' || session === null) return undefined
    return untilMs > this.#world.clock.wallMs() ? { untilMs, session } : undefined
  }

  #see(key: string, untilMs: number): void {
    remember(this.#seen, key, untilMs)
  }
}

function remember<Value>(recent: Map<string, Value>, key: string, value: Value): void {
  recent.delete(key)
  recent.set(key, value)
  if (recent.size > maxSeen) recent.delete(recent.keys().next().value as string)
}

function hashOf(id: string): string {
  if (typeof id !== 'string' || id === '') throw invalidArgument('session id', typeof id, 'a string')
  return createHash('sha256').update(id).digest('base64url')
}

function isWithin(untilMs: number | undefined, { fromMs, toMs }: SessionLife): boolean {
  return untilMs !== undefined && untilMs >= fromMs && untilMs <= toMs
}

/** The cookie's own end is as old as the last write. */
function sessionIn({ session, untilMs }: SessionRecord): SessionData {
  const { cookie } = session
  if (typeof cookie?.originalMaxAge !== 'number') return session
  const expires = expiresText(Math.ceil(untilMs / 1_000) * 1_000)
  return { ...session, cookie: { ...cookie, expires } }
}
