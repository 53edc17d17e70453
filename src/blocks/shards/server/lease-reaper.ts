import type { LeaseId } from '../../../core/contracts/store.ts'
import type { Timer, Timers } from '../../../core/contracts/world.ts'
import type { ShardKeys } from '../model/shard-keys.ts'
import type { StoreHost } from '../../../cluster/store/store-host.ts'

export interface LeaseReaperOptions {
  readonly timers: Timers
  /** This node's copy of group 1, where the leases live. */
  home(): StoreHost
  keys(): ShardKeys
  isLeading(): boolean
  /** Has the keys of the leases deleted through the log. */
  end(leases: readonly LeaseId[], done: () => void): void
}

/** A key outlives its lease by at most this and a write. */
const reapEveryMs = 50
const leasesAtOnce = 500

/** On the leader of a shard: deletes the keys whose lease has ended. An id is never used again, so a copy of group 1 that is behind can only be late. */
export class LeaseReaper {
  readonly #options: LeaseReaperOptions
  #timer: Timer | undefined
  #isEnding = false
  /** How many leases had ended at the last look that found nothing; -1 when the keys have changed since. */
  #endedSeen = -1

  constructor(options: LeaseReaperOptions) {
    this.#options = options
  }

  /** The keys may have changed, or this copy has come to lead. */
  wake(): void {
    this.#endedSeen = -1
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
      this.#look()
      this.#arm()
    })
  }

  #look(): void {
    const { model } = this.#options.home()
    const ended = model.nextLease - model.leaseCount
    if (this.#isEnding || ended === this.#endedSeen) return
    const keys = this.#options.keys()
    const due = [...keys.leases.keys()]
      .filter((lease) => lease < model.nextLease && !model.hasLease(lease) && keys.keysOf(lease).length > 0)
      .slice(0, leasesAtOnce)
    if (due.length === 0) {
      this.#endedSeen = ended
      return
    }
    this.#isEnding = true
    this.#options.end(due, () => (this.#isEnding = false))
  }
}
