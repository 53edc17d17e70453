import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import type { Duration } from '../../core/base/duration.ts'
import { withDefaults } from '../../core/base/with-defaults.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { limitsOf } from '../../core/contracts/store.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import type { Althing } from '../../blocks/althing.ts'
import { type SessionData, SessionRecords } from './session-records.ts'

export interface SessionStoreOptions {
  /** The instance returned by `open()`. All processes on the same store share their sessions. */
  readonly althing: Pick<Althing, 'raw' | 'world'>
  /** A namespace that separates these sessions from other applications'. Default `'web'`. */
  readonly name?: string
  /** The idle timeout for sessions whose cookie has no `maxAge`. Default `'1d'`. */
  readonly idle?: Duration
  /** The maximum size of a session, in bytes. Larger ones fail with `too-large`. Default 64 KiB. */
  readonly maxBytes?: number
}

const sessionStoreDefaults = { name: 'web', idle: '1d', maxBytes: 64 * 1024 } as const

type Done = (error?: unknown) => void
// Each framework has a type of its own for sessions, which users extend.
// oxlint-disable-next-line no-explicit-any
type AnySession = any

/** A session store for `express-session` and `@fastify/session`. */
export interface SessionStore {
  /** Reads a session. */
  get(id: string, callback: (error: unknown, session?: AnySession) => void): void
  /** Stores a session. */
  set(id: string, session: AnySession, callback?: Done): void
  /** Stores a session unless it was destroyed or regenerated meanwhile. For `@fastify/session` 11.2 and later. */
  compareAndSet(id: string, generation: string, session: AnySession, callback?: Done): void
  /** Extends a session's expiry. */
  touch(id: string, session: AnySession, callback?: Done): void
  /** Deletes a session. */
  destroy(id: string, callback?: Done): void
  /** Lists all sessions. Each has an `id` for {@link destroy}, which differs from the id in its cookie. */
  all(callback: (error: unknown, sessions?: AnySession[]) => void): void
  /** Counts the sessions. */
  length(callback: (error: unknown, length?: number) => void): void
  /** Deletes all sessions. */
  clear(callback?: Done): void
}

/** Creates a shared session store for `@fastify/session`. Throws `invalid-argument` if an option is invalid. */
export function createSessionStore(options: SessionStoreOptions): SessionStore {
  assertKnownOptions(options, [...Object.keys(sessionStoreDefaults), 'althing'])
  const { althing, name, idle, maxBytes } = withDefaults(sessionStoreDefaults, options)
  if (althing?.raw === undefined) throw invalidArgument('althing', althing, 'the result of `open()`')
  const { raw, world } = althing
  const records = new SessionRecords(raw, world, {
    name,
    idleMs: durationArgument('idle', idle, 1_000),
    maxBytes: wholeNumber('maxBytes', maxBytes, 1, limitsOf(raw.capabilities).valueBytesMax),
  })
  const touch = async (id: string, session: SessionData) => void (await records.touch(id, session))
  const count = async () => (await records.all()).length
  return {
    get: (id, callback) => toCallback(records.get(id), callback),
    set: (id, session, callback) => toCallback(records.set(id, session as SessionData), callback),
    compareAndSet: (id, generation, session, callback) =>
      toCallback(records.compareAndSet(id, generation, session as SessionData), callback),
    touch: (id, session, callback) => toCallback(touch(id, session as SessionData), callback),
    destroy: (id, callback) => toCallback(records.destroy(id), callback),
    all: (callback) => toCallback(records.all(), callback as (error: unknown, sessions?: unknown) => void),
    length: (callback) => toCallback(count(), callback),
    clear: (callback) => toCallback(records.clear(), callback),
  }
}

function toCallback<T>(result: Promise<T>, callback?: (error: unknown, value?: T) => void): void {
  result.then(
    (value) => (value === undefined ? callback?.(null) : callback?.(null, value)),
    (error: unknown) => callback?.(error),
  )
}

/** The `express-session` module, whose `Store` class the store extends. */
export interface ExpressSession<Base extends object> {
  readonly Store: abstract new () => Base
}

/**
 * Creates a shared session store for `express-session`; pass that module first. Throws `invalid-argument` if
 * an option is invalid.
 */
export function createExpressSessionStore<Base extends object>(
  session: ExpressSession<Base>,
  options: SessionStoreOptions,
): Base & SessionStore {
  if (typeof session?.Store !== 'function')
    throw invalidArgument('session', typeof session, 'the package express-session')
  const Store = session.Store as new () => Base
  const store = new Store()
  // Remember the stored expiry, as @fastify/session does. The field is neither sent nor stored.
  const createSession = (request: unknown, data: SessionData): unknown => {
    const cookie = { ...data.cookie, originalExpires: data.cookie?.expires }
    return Store.prototype.createSession.call(store, request, Object.assign(data, { cookie }))
  }
  return Object.assign(store, createSessionStore(options), { createSession })
}
