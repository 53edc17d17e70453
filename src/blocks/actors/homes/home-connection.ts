import { detached } from '../../../core/base/async-context.ts'
import type { HomeStore } from '../../../core/block/opened-store.ts'
import { failureListeners, noteFailure } from '../../../core/contracts/background-failure.ts'
import { AlthingError, asAlthingError, isAlthingError } from '../../../core/contracts/errors.ts'
import type { Store, Watch, WatchBatch } from '../../../core/contracts/store.ts'
import type { World } from '../../../core/contracts/world.ts'

/** The error codes that a new address or login may cure. */
const curableCodes = new Set([
  'unavailable',
  'timeout',
  'unauthenticated',
  'permission-denied',
  'not-found',
  'closed',
])
const reconnectGapMs = 1_000

/** A connection to a home (one of a type's stores). It reopens after a failure, in case the URL or login changed. */
export class HomeConnection {
  /** Stays the same object when the connection is replaced. */
  readonly store: Store
  readonly #world: World
  readonly #name: string
  readonly #reopen: () => Promise<Store>
  readonly #watches = new Set<Watch>()
  #current: Store
  #reconnecting: Promise<unknown> | undefined
  #nextReconnectMs = -Infinity

  /** `reopen` must check that the store answers, and holds this home. */
  constructor(world: World, name: string, first: Store, reopen: () => Promise<Store>) {
    this.#world = world
    this.#name = name
    this.#current = first
    this.#reopen = reopen
    const calls: Partial<Store> = {
      range: (...given) => this.#call((store) => store.range(...given)),
      txn: (...given) => this.#call((store) => store.txn(...given)),
      grantLease: (...given) => this.#call((store) => store.grantLease(...given)),
      watch: (request) => {
        const watch = this.#current.watch(request)
        return Object.assign(this.#follow(this.#current, watch), { close: () => watch.close() })
      },
    }
    this.store = new Proxy(calls as Store, {
      get: (_, field) => {
        if (Object.hasOwn(calls, field)) return Reflect.get(calls, field)
        const value: unknown = Reflect.get(this.#current, field)
        return typeof value === 'function' ? value.bind(this.#current) : value
      },
    })
  }

  #call<T>(call: (store: Store) => Promise<T>): Promise<T> {
    const store = this.#current
    return call(store).catch((error: unknown) => this.#fail(store, error))
  }

  /** An idle host only watches, and a watch hides outages. So listen for failures of the engine's background work. */
  async *#follow(store: HomeStore, watch: Watch): AsyncGenerator<WatchBatch> {
    const logger = store.homeLogger
    const listeners = logger && failureListeners(logger)
    const check = (): void => void this.#reconnectIfDue()
    listeners?.add(check)
    this.#watches.add(watch)
    try {
      yield* watch
    } catch (error) {
      await this.#fail(store, error)
    } finally {
      listeners?.delete(check)
      this.#watches.delete(watch)
    }
    if (store !== this.#current) throw this.#replaced({})
  }

  /** Handles a failed call: reconnects if that may help, and reports the old connection's errors as `unavailable`. */
  async #fail(store: HomeStore, thrown: unknown): Promise<never> {
    const { code, message, retryable, outcome } = asAlthingError(thrown)
    if (!curableCodes.has(code)) throw thrown
    const reconnecting = store === this.#current ? this.#reconnectIfDue() : undefined
    if (retryable || code === 'timeout') throw thrown
    const reconnectError = await reconnecting
    // Neither a dropped database nor an old password is the caller's fault.
    if (code === 'not-found' || code === 'unauthenticated')
      throw new AlthingError('unavailable', `the home '${this.#name}' is down: ${message}`, {
        cause: thrown,
        outcome,
      })
    // The connection was closed for the sake of a new one, and not because this process is closing.
    const isRetired =
      code === 'closed' && store.homeLogger !== undefined && !isAlthingError(reconnectError, 'closed')
    throw isRetired || store !== this.#current ? this.#replaced({ cause: thrown, outcome }) : thrown
  }

  #replaced(options: Partial<Pick<AlthingError, 'cause' | 'outcome'>>): AlthingError {
    return new AlthingError('unavailable', `reconnecting to the home '${this.#name}'`, options)
  }

  /** Reconnects, at most once a second. Resolves with the error if the home is still unusable. */
  #reconnectIfDue(): Promise<unknown> | undefined {
    if (this.#world.clock.monotonicMs() < this.#nextReconnectMs) return this.#reconnecting
    this.#nextReconnectMs = Infinity
    this.#reconnecting = detached(() => this.#reconnect())
    return this.#reconnecting
  }

  async #reconnect(): Promise<unknown> {
    const { logger, clock } = this.#world
    try {
      const store = await this.#reopen()
      if (store !== this.#current) for (const watch of this.#watches) watch.close()
      this.#current = store
      return undefined
    } catch (error) {
      noteFailure(logger, `cannot use the home '${this.#name}'`, error, { home: this.#name })
      return error
    } finally {
      this.#nextReconnectMs = clock.monotonicMs() + reconnectGapMs
    }
  }
}
