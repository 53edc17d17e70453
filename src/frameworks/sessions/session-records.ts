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

/** A session as a framework passes it: the user's data, including the cookie. */
export interface SessionData {
  readonly cookie?: SessionCookie
  readonly __fastifySessionMetadata?: { readonly generation: string } | undefined
  readonly [field: string]: unknown
}

/** The stored form of a session. */
interface SessionRecord {
  /** The expiry, in Unix milliseconds. */
  readonly untilMs: number
  readonly session: SessionData
}

export interface SessionRules {
  readonly name: string
  readonly idleMs: number
  readonly maxBytes: number
}

/** The maximum number of sessions whose expiry this process caches. */
const maxCached = 10_000
const handlePrefix = 'sha256:'
const everyKey = '*'

/** Stores web sessions. An id can impersonate its user, so only its hash reaches the store, logs and backups. */
export class SessionRecords {
  readonly #store: Store
  readonly #world: Pick<World, 'clock'>
  readonly #rules: SessionRules
  readonly #storage: SessionStorage
  /** The expiry of recently used sessions, by key, oldest first. */
  readonly #expiries = new Map<string, number>()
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
    const record = this.#decode(await this.#storage.get(key))
    if (record === undefined) return undefined
    remember(this.#expiries, key, record.untilMs)
    const session = sessionIn(record)
    const { expires, originalMaxAge } = session.cookie ?? {}
    remember(this.#readCookies, `${key} ${endMsOf(expires)}`, { expires, originalMaxAge })
    return session
  }

  /** Does nothing if the session was destroyed meanwhile. Rejects with `too-large` or `invalid-argument`. */
  async set(id: string, session: SessionData): Promise<void> {
    const hash = hashOf(id)
    await this.#tracked(hash, this.#set(id, hash, session))
  }

  async #set(id: string, hash: string, session: SessionData): Promise<void> {
    if (isUnmodified(session) && (await this.touch(id, session))) return
    const life = this.#lifeOf(session)
    if (life.fromMs <= this.#world.clock.wallMs()) return await this.destroy(id)
    await this.#write(hash, withoutId(session, id), life)
  }

  /** Like {@link set}, but rejects with `ENOENT` if the session was destroyed or regenerated since it was read. */
  async compareAndSet(id: string, generation: string, session: SessionData): Promise<void> {
    const hash = hashOf(id)
    const isSame = isUnmodified(session) && generationOf(session, id) === generation
    if (isSame && (await this.touch(id, session))) return
    await this.#tracked(hash, this.#replace(id, generation, session))
  }

  async #replace(id: string, generation: string, session: SessionData): Promise<void> {
    const hash = hashOf(id)
    const life = this.#lifeOf(session)
    for (;;) {
      const kv = await this.#storage.get(hash)
      const record = this.#decode(kv)
      if (kv === undefined || record === undefined || generationOf(record.session, id) !== generation)
        throw Object.assign(new Error('the session has ended, or was regenerated'), { code: 'ENOENT' })
      if (life.fromMs <= this.#world.clock.wallMs()) return await this.destroy(id)
      if (await this.#write(hash, withoutId(session, id), life, kv.modRevision)) return
    }
  }

  /** Extends the expiry, once an eighth of the lifetime has passed. Returns false if the session is not stored yet. */
  async touch(id: string, { cookie }: SessionData): Promise<boolean> {
    const key = hashOf(id)
    if (isWithin(this.#expiries.get(key), this.#lifeOf({ cookie }))) return true
    return await this.#tracked(key, this.#extend(key, cookie))
  }

  async #extend(key: string, cookie: SessionCookie | undefined): Promise<boolean> {
    const cookieAsRead = this.#readCookies.get(`${key} ${endMsOf(cookie?.originalExpires)}`)
    const isUnchanged = cookieAsRead !== undefined && isSameLife(cookieAsRead, cookie ?? {})
    for (;;) {
      const kv = await this.#storage.get(key)
      const record = this.#decode(kv)
      // A session that this request has read, and that is gone now, was destroyed. It must not be stored again.
      if (kv === undefined || record === undefined) return cookieAsRead !== undefined
      remember(this.#expiries, key, record.untilMs)
      // Another request may have changed the stored cookie meanwhile, as for "remember me".
      const kept = isUnchanged ? renewed(record.session.cookie, this.#world.clock.wallMs()) : cookie
      const life = this.#lifeOf({ cookie: kept })
      if (isWithin(record.untilMs, life)) return true
      // A request that wrote first has extended the expiry too, so only a changed cookie needs another try.
      if ((await this.#write(key, { ...record.session, cookie: kept }, life, kv.modRevision)) || isUnchanged)
        return true
    }
  }

  /** `id` is a session's id, or the handle that {@link all} returns. */
  async destroy(id: string): Promise<void> {
    const hash = id.startsWith(handlePrefix) ? id.slice(handlePrefix.length) : hashOf(id)
    this.#expiries.delete(hash)
    await this.#tracked(hash, this.#storage.end(hash))
  }

  /** Lists the sessions. Each has an `id` for {@link destroy}, which cannot be used to log in. */
  async all(): Promise<readonly SessionData[]> {
    await Promise.all(this.#writing.values())
    return [...(await this.#storage.all())].flatMap(([hash, kv]) => {
      const record = this.#decode(kv)
      const id = handlePrefix + hash
      return record === undefined ? [] : [{ ...sessionIn(record), id }]
    })
  }

  async clear(): Promise<void> {
    this.#expiries.clear()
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
    const lifeMsMax = limitsOf(this.#store.capabilities).leaseTtlMsMax
    return sessionLife(cookie, this.#world.clock.wallMs(), { idleMs: this.#rules.idleMs, lifeMsMax })
  }

  async #write(
    key: string,
    session: SessionData,
    { toMs }: SessionLife,
    revision?: number,
  ): Promise<boolean> {
    const value = this.#bytesOf({ untilMs: toMs, session })
    const succeeded = await this.#storage.put(key, value, toMs - this.#world.clock.wallMs(), revision)
    if (succeeded) remember(this.#expiries, key, toMs)
    return succeeded
  }

  #bytesOf(record: SessionRecord): Uint8Array {
    const { maxBytes } = this.#rules
    const bytes = bytesFromText(resultJson('session', record, valueDialects.internal))
    if (bytes.length <= maxBytes) return bytes
    const message = `the session has ${bytes.length} bytes, but the limit is ${maxBytes}: keep large data elsewhere, and their key in the session`
    throw refusal('too-large', message, { bytes: bytes.length, bytesMax: maxBytes })
  }

  /** Returns `undefined` if the session is missing or has expired. */
  #decode(kv: StoredSession | undefined): SessionRecord | undefined {
    const { untilMs, session } = (kv && objectFromBytes<SessionRecord>(kv.value)) ?? {}
    if (typeof untilMs !== 'number' || typeof session !== 'object' || session === null) return undefined
    return untilMs > this.#world.clock.wallMs() ? { untilMs, session } : undefined
  }
}

/** @fastify/session saves unchanged sessions too. Those only need a later expiry. */
function isUnmodified(session: SessionData): boolean {
  return typeof session['isModified'] === 'function' && session['isModified']() === false
}

/** @fastify/session gives a regenerated session a new generation under the same id. The first one is the id itself. */
function generationOf(session: SessionData, id: string): string {
  return session.__fastifySessionMetadata?.generation ?? id
}

function withoutId(session: SessionData, id: string): SessionData {
  const hasId = session.__fastifySessionMetadata?.generation === id
  return hasId ? { ...session, __fastifySessionMetadata: undefined } : session
}

function remember<Value>(recent: Map<string, Value>, key: string, value: Value): void {
  recent.delete(key)
  recent.set(key, value)
  if (recent.size > maxCached) recent.delete(recent.keys().next().value as string)
}

function hashOf(id: string): string {
  if (typeof id !== 'string' || id === '') throw invalidArgument('session id', typeof id, 'a string')
  return createHash('sha256').update(id).digest('base64url')
}

function isWithin(untilMs: number | undefined, { fromMs, toMs }: SessionLife): boolean {
  return untilMs !== undefined && untilMs >= fromMs && untilMs <= toMs
}

/** The session with its current expiry. The stored cookie has that of the last write. */
function sessionIn({ session, untilMs }: SessionRecord): SessionData {
  const { cookie } = session
  if (typeof cookie?.originalMaxAge !== 'number') return session
  const expires = expiresText(Math.ceil(untilMs / 1_000) * 1_000)
  return { ...session, cookie: { ...cookie, expires } }
}
