import type { StoreParts } from '../../core/block/store-parts.ts'
import { forUpkeep } from '../../core/contracts/beat.ts'
import { AlthingError, isAlthingError } from '../../core/contracts/errors.ts'
import type { Timer } from '../../core/contracts/world.ts'
import { Conflated } from '../../core/block/conflated.ts'
import type { LiveSet, LiveSetState } from './discovery-types.ts'
import { serviceRange } from './instance-entry.ts'
import { InstanceList } from './instance-list.ts'
import { followRange, type RangeState } from '../../core/block/range-follower.ts'
import { isolatedListener } from '../../core/block/isolated-listener.ts'

export interface LiveSetOptions extends StoreParts {
  readonly service: string
  readonly staleAfterMs: number
  readonly onClose: () => void
}

const notLoaded: LiveSetState = { instances: [], stale: true, revision: 0 }

/** Implements `discovery.watch()`: a service's instances, updated by a watch and kept while the store is down. */
export class WatchedLiveSet implements LiveSet {
  readonly service: string
  readonly ready: Promise<void>
  readonly #options: LiveSetOptions
  readonly #states = new Conflated<LiveSetState>()
  readonly #closing = new AbortController()
  readonly #list: InstanceList
  #lastHeardMs = 0
  #revision = 0
  #staleTimer: Timer | undefined

  constructor(options: LiveSetOptions) {
    this.service = options.service
    this.#options = options
    this.#list = new InstanceList(options.world.logger)
    this.#states.set(notLoaded)
    const ready = Promise.withResolvers<void>()
    this.ready = ready.promise
    ready.promise.catch(() => {})
    const publish = (state: RangeState, stale: boolean): void => {
      const { revision } = state
      this.#revision = revision
      this.#states.set({ instances: this.#list.take(state), stale, revision })
      ready.resolve()
    }
    const following = followRange({
      store: options.store,
      world: options.world,
      range: serviceRange(options.service),
      signal: this.#closing.signal,
      progressMs: Math.ceil(options.staleAfterMs / 3),
      survivesDenial: true,
      onDenied: () => this.#markStale(),
      onHeard: (revision) => this.#onHeard(revision),
      onState: (state) => publish(state, false),
      onLastKnown: (state) => publish(state, true),
    })
    following.then(
      () =>
        ready.reject(
          new AlthingError('closed', 'the service watch was closed before it had loaded the instances'),
        ),
      (error: unknown) => {
        options.world.logger.log(
          'error',
          'stopped watching a service after an error; its instance list is no longer updated',
          { service: options.service, error: String(error) },
        )
        ready.reject(error)
        this.#markStale()
        if (isAlthingError(error, 'closed')) this.#states.end()
      },
    )
  }

  /** The latest state, with the newest revision at which it is known to be correct. */
  get current(): LiveSetState {
    const state = this.#states.latest ?? notLoaded
    return state.revision >= this.#revision ? state : { ...state, revision: this.#revision }
  }

  get isClosed(): boolean {
    return this.#closing.signal.aborted
  }

  get changes(): AsyncIterable<LiveSetState> {
    return this.#states
  }

  subscribe(listener: (state: LiveSetState) => void): () => void {
    return this.#states.subscribe(isolatedListener(this.#options.world, this.service, listener))
  }

  close(): void {
    if (this.#closing.signal.aborted) return
    this.#staleTimer?.cancel()
    this.#closing.abort()
    this.#states.end()
    this.#options.onClose()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.close()
  }

  #onHeard(revision: number): void {
    const { world, staleAfterMs } = this.#options
    this.#lastHeardMs = world.clock.monotonicMs()
    this.#revision = Math.max(this.#revision, revision)
    const state = this.#states.latest
    if (state?.stale === true) this.#states.set({ ...state, stale: false })
    if (!this.isClosed)
      this.#staleTimer ??= forUpkeep(world).timers.after(staleAfterMs, () => this.#checkStale())
  }

  #checkStale(): void {
    const { world, staleAfterMs } = this.#options
    const leftMs = this.#lastHeardMs + staleAfterMs - world.clock.monotonicMs()
    this.#staleTimer =
      leftMs > 0 ? forUpkeep(world).timers.after(leftMs, () => this.#checkStale()) : undefined
    if (leftMs <= 0) this.#markStale()
  }

  #markStale(): void {
    const state = this.#states.latest
    if (state !== undefined && !state.stale) this.#states.set({ ...state, stale: true })
  }
}
