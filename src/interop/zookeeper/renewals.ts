// Renews the leases of a node's ZooKeeper sessions. One call is in flight at a time, and the next call takes all the
// renewals that were requested meanwhile.
import { isAlthingError } from '../../core/contracts/errors.ts'
import { type LeaseId, type Store, storeLimits } from '../../core/contracts/store.ts'
import type { Timer, World } from '../../core/contracts/world.ts'

export interface Renewable {
  readonly lease: LeaseId
  /** Called after a renewal. The lease's time counts from `sentMs` or later. */
  renewed(sentMs: number): void
  end(): void
}

/** Short, so that a call to a leader that has died does not outlast the election. */
const callTimeoutMs = 1_000
const retryMs = 50

export class Renewals {
  readonly #world: World
  readonly #store: Store
  readonly #requested = new Set<Renewable>()
  #isBusy = false
  #retry: Timer | undefined

  constructor(world: World, store: Store) {
    this.#world = world
    this.#store = store
  }

  /** Requests a renewal, which is retried until it succeeds, the lease is gone, or {@link forget} is called. */
  want(session: Renewable): void {
    this.#requested.add(session)
    if (!this.#isBusy) void this.#renew()
  }

  forget(session: Renewable): void {
    this.#requested.delete(session)
  }

  close(): void {
    this.#requested.clear()
    this.#retry?.cancel()
  }

  async #renew(): Promise<void> {
    this.#isBusy = this.#requested.size > 0
    if (!this.#isBusy) return
    const batch = [...this.#requested].slice(0, storeLimits.renewalsMax)
    const sentMs = this.#world.clock.monotonicMs()
    const leases = batch.map(({ lease }) => lease)
    // Each result is a renewal or an error. If the whole call fails, there are none.
    const results = await this.#store
      .keepLeasesAlive?.(leases, { timeoutMs: callTimeoutMs })
      .catch(() => undefined)
    let hasFailed = false
    for (const [index, session] of batch.entries()) {
      if (!this.#requested.delete(session)) continue
      const result = results?.[index]
      if (isAlthingError(result, 'lease-not-found')) session.end()
      else if (result !== undefined && !isAlthingError(result)) session.renewed(sentMs)
      else {
        this.#requested.add(session)
        hasFailed = true
      }
    }
    if (hasFailed) this.#retry = this.#world.timers.after(retryMs, () => void this.#renew())
    else void this.#renew()
  }
}
