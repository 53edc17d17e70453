import type { Clock } from '../contracts/world.ts'
import { Slots } from './slots.ts'

/** After a quicker failure, each waiter can afford its own try. */
const slowFailureMs = 100

/** Limits how many callers enter a wait with a fixed timeout, such as a pool's checkout or a new lease's TTL. */
export class EntryGate {
  readonly #slots: Slots
  #served = 0
  /** The error of a wait during which nobody was served. Callers that arrived by `arrivedByMs` fail with it too. */
  #failure: { readonly error: unknown; readonly arrivedByMs: number } | undefined

  constructor(width: number) {
    this.#slots = new Slots(width)
  }

  /**
   * Runs `work` in a free slot, which it holds until it calls `served` or ends. If it fails slowly while nobody is
   * served, the callers that waited behind it fail too, without their own try. Not so if its `signal` fired.
   */
  async pass<T>(
    clock: Clock,
    signal: AbortSignal | undefined,
    work: (served: () => void) => Promise<T>,
  ): Promise<T> {
    const arrivedMs = clock.monotonicMs()
    const turn = this.#slots.enter()
    if (turn !== undefined) await turn
    const askedMs = clock.monotonicMs()
    const servedBefore = this.#served
    const failure = turn === undefined ? undefined : this.#failure
    let isServed = false
    try {
      if (failure !== undefined && arrivedMs <= failure.arrivedByMs) throw failure.error
      return await work(() => {
        if (!isServed) this.#slots.leave()
        isServed = true
        this.#served++
      })
    } catch (error) {
      const tookMs = clock.monotonicMs() - askedMs
      const isStuck = this.#served === servedBefore && tookMs >= slowFailureMs
      // Callers that arrived early in this wait (its first tenth) have already waited about as long.
      if (isStuck && signal?.aborted !== true) this.#failure = { error, arrivedByMs: askedMs + tookMs / 10 }
      throw error
    } finally {
      if (!isServed) this.#slots.leave()
    }
  }
}
