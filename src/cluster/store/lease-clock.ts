import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import type { LeaseGrant, LeaseId, LeaseStatus } from '../../core/contracts/store.ts'
import type { Timer, World } from '../../core/contracts/world.ts'
import { Lessor } from '../../core/model/lessor.ts'
import type { StoreModel } from '../../core/model/store-model.ts'
import type { StoreChange } from '../../core/model/types.ts'

// The most leases that one command expires, so that a backlog does not block the event loop. Four keys count as one.
const maxExpiriesPerCommand = 500
const keysPerExpiry = 4
/** The pause after a full command. At most 25,000 leases expire per second, which leaves time for other work. */
const pauseAfterFullMs = 20
const retryMs = 100

export interface LeaseClockOptions {
  readonly world: World
  readonly model: StoreModel
  /** Expires the leases through the log. `done` is called once, with whether that failed. */
  expire(leases: readonly LeaseId[], done: (failed: boolean) => void): void
  isLeading(): boolean
}

/** Times a store's leases while this member leads, and expires those that have run out. */
export class LeaseClock {
  readonly #world: World
  readonly #options: LeaseClockOptions
  /** Holds each lease's deadline. It is empty unless this member leads. */
  readonly #lessor = new Lessor()
  #timer: Timer | undefined
  #dueMs = Number.POSITIVE_INFINITY
  #isExpiring = false

  constructor(options: LeaseClockOptions) {
    this.#options = options
    this.#world = options.world
  }

  /** Gives every lease its full TTL again, so that a change of leader never ends one early. */
  start(): void {
    this.#lessor.promote(this.#options.model.leaseTtls(), this.#world.clock.monotonicMs())
    this.#isExpiring = false
    this.#wakeAtNextDeadline()
  }

  stop(): void {
    this.#timer?.cancel()
    this.#dueMs = Number.POSITIVE_INFINITY
    this.#lessor.demote()
  }

  follow(change: StoreChange): void {
    if (change.leasesGranted.length === 0 && change.leasesEnded.length === 0) return
    const nowMs = this.#world.clock.monotonicMs()
    for (const { lease, ttlMs } of change.leasesGranted) this.#lessor.granted(lease, ttlMs, nowMs)
    for (const lease of change.leasesEnded) this.#lessor.ended(lease)
    if (change.leasesGranted.length > 0) this.#wakeAtNextDeadline()
  }

  /** Restarts a lease's TTL, or returns the reason why it cannot. */
  renew(lease: LeaseId): LeaseGrant | AlthingError {
    const nowMs = this.#world.clock.monotonicMs()
    const ttlMs = this.#lessor.renewed(lease, nowMs)
    if (ttlMs !== undefined) return { lease, ttlMs }
    return this.#lessor.remainingMs(lease, nowMs) === undefined
      ? refusal('lease-not-found', `lease ${lease} has ended, or was never granted`)
      : refusal('unavailable', `lease ${lease} cannot be renewed while it is expiring`)
  }

  /** Gives a lease its TTL plus `extraMs`. It registers the lease again, since a renewal can never shorten one. */
  extend(lease: LeaseId, extraMs: number): boolean {
    const nowMs = this.#world.clock.monotonicMs()
    const ttlMs = this.#lessor.renewed(lease, nowMs)
    if (ttlMs === undefined) return false
    this.#lessor.ended(lease)
    this.#lessor.granted(lease, ttlMs, nowMs + extraMs)
    this.#timer?.cancel()
    this.#dueMs = Number.POSITIVE_INFINITY
    this.#wakeAtNextDeadline()
    return true
  }

  withRemaining(status: LeaseStatus): LeaseStatus {
    const remainingMs = this.#lessor.remainingMs(status.lease, this.#world.clock.monotonicMs())
    if (remainingMs === undefined) return status
    return { ...status, remainingMs: remainingMs === Infinity ? status.ttlMs : remainingMs }
  }

  #wakeAtNextDeadline(): void {
    const dueMs = this.#lessor.nextDeadlineMs()
    if (dueMs !== undefined && dueMs < this.#dueMs) this.#wakeAt(dueMs)
  }

  #wakeAt(dueMs: number): void {
    this.#timer?.cancel()
    this.#dueMs = dueMs
    const delayMs = Math.max(0, dueMs - this.#world.clock.monotonicMs())
    this.#timer = this.#world.timers.after(delayMs, () => {
      this.#dueMs = Number.POSITIVE_INFINITY
      this.#expireDue()
    })
  }

  #expireDue(): void {
    if (this.#isExpiring || !this.#options.isLeading()) return
    const nowMs = this.#world.clock.monotonicMs()
    let weight = 0
    const leases = this.#lessor.due(nowMs, (lease) => {
      if (weight >= maxExpiriesPerCommand) return false
      weight += 1 + Math.floor(this.#options.model.leaseKeyCount(lease) / keysPerExpiry)
      return true
    })
    if (leases.length === 0) {
      this.#wakeAtNextDeadline()
      return
    }
    this.#isExpiring = true
    this.#options.expire(leases, (failed) => {
      this.#isExpiring = false
      if (failed) this.#lessor.expiryFailed(leases)
      if (!this.#options.isLeading()) return
      if (failed) this.#wakeIn(retryMs)
      else if (weight >= maxExpiriesPerCommand) this.#wakeIn(pauseAfterFullMs)
      else this.#expireDue()
    })
  }

  #wakeIn(delayMs: number): void {
    this.#wakeAt(this.#world.clock.monotonicMs() + delayMs)
  }
}
