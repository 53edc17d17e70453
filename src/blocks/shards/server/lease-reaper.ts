import type { LeaseId } from '../../../core/contracts/store.ts'
import type { Timer, Timers } from '../../../core/contracts/world.ts'
import type { ShardKeys } from '../model/shard-keys.ts'
import type { StoreHost } from '../../../cluster/store/store-host.ts'

export interface LeaseReaperOptions {
  readonly timers: Timers
  /** Returns this node's replica of group 1, where the leases live. */
  defaultStore(): StoreHost
  keys(): ShardKeys
  isLeading(): boolean
  /** Deletes the leases' keys through the log. */
  end(leases: readonly LeaseId[], done: () => void): void
}

/** A key outlives its lease by at most this interval, plus one write. */
const reapEveryMs = 50
const leasesAtOnce = 500

/** Deletes the keys of ended leases on a shard's leader. Lease ids are never reused, so stale data only delays it. */
export class LeaseReaper {
  readonly #options: LeaseReaperOptions
  #timer: Timer | undefined
  #isEnding = false
  /**
   * The number of ended leases at the last check that found nothing to delete, or -1 if the keys have changed since.
   */
  #checkedEndedCount = -1

  constructor(options: LeaseReaperOptions) {
    this.#options = options
  }

  /** Called when the keys may have changed, or this replica has become the leader. */
  wake(): void {
    this.#checkedEndedCount = -1
    this.#arm()
  }

  stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }

  #arm(): void {
    const { timers, keys, isLeading } = this.#options
    if (this.#timer !== undefined || keys().leases.size === 0 || !isLeading()) return
    this.#timer = timers.after(reapEveryMs, () => {
      this.#timer = undefined
      this.#reap()
      this.#arm()
    })
  }

  #reap(): void {
    const { model } = this.#options.defaultStore()
    const endedCount = model.nextLease - model.leaseCount
    if (this.#isEnding || endedCount === this.#checkedEndedCount) return
    const keys = this.#options.keys()
    // An id from `nextLease` on is not ended, but granted after what this replica of group 1 has applied.
    const due = [...keys.leases.keys()]
      .filter((lease) => lease < model.nextLease && !model.hasLease(lease) && keys.keysOf(lease).length > 0)
      .slice(0, leasesAtOnce)
    if (due.length === 0) {
      this.#checkedEndedCount = endedCount
      return
    }
    this.#isEnding = true
    this.#options.end(due, () => (this.#isEnding = false))
  }
}
