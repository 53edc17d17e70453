import { Heap } from '../base/heap.ts'
import type { LeaseId } from '../contracts/store.ts'

interface TimedLease {
  readonly lease: LeaseId
  readonly ttlMs: number
  deadlineMs: number
  /** True once `due` has returned the lease. A renewal would come too late. */
  isExpiring: boolean
}

/** A lease's entry in the heap. It is outdated if the lease's deadline has moved since. */
interface Alarm {
  readonly timed: TimedLease
  readonly atMs: number
}

/** This many alarms of ended leases may always stay in the heap. */
const maxStrayAlarms = 1_024

/**
 * Times the leases, on the leader or the only node. It reads no clock, and decides nothing: a lease ends when the log
 * says so, and `due` only returns the leases whose expiry to propose.
 *
 * A new leader gives every lease its full TTL again, so that no change of leader ends one early.
 */
export class Lessor {
  readonly #leases = new Map<LeaseId, TimedLease>()
  readonly #alarms = new Heap<Alarm>(
    (a, b) => a.atMs < b.atMs || (a.atMs === b.atMs && a.timed.lease < b.timed.lease),
  )
  #isMeasuring = false

  /** Starts timing. Every lease gets its full TTL from `nowMs`. */
  promote(leases: Iterable<{ readonly lease: LeaseId; readonly ttlMs: number }>, nowMs: number): void {
    this.demote()
    this.#isMeasuring = true
    for (const { lease, ttlMs } of leases) this.granted(lease, ttlMs, nowMs)
  }

  demote(): void {
    this.#isMeasuring = false
    this.#leases.clear()
    this.#alarms.clear()
  }

  /** Records a grant from the log. A lease that `promote` already brought is renewed. */
  granted(lease: LeaseId, ttlMs: number, nowMs: number): void {
    if (!this.#isMeasuring) return
    if (this.renewed(lease, nowMs) !== undefined) return
    const timed = { lease, ttlMs, deadlineMs: nowMs + ttlMs, isExpiring: false }
    this.#leases.set(lease, timed)
    this.#alarms.push({ timed, atMs: timed.deadlineMs })
  }

  /** Restarts a lease's TTL, and returns it. Returns `undefined` if the lease is unknown or already expiring. */
  renewed(lease: LeaseId, nowMs: number): number | undefined {
    const timed = this.#leases.get(lease)
    if (timed === undefined || timed.isExpiring) return undefined
    timed.deadlineMs = Math.max(timed.deadlineMs, nowMs + timed.ttlMs)
    return timed.ttlMs
  }

  /** Records that the log has ended the lease. */
  ended(lease: LeaseId): void {
    this.#leases.delete(lease)
    if (this.#alarms.size > 2 * this.#leases.size + maxStrayAlarms) this.#dropStrayAlarms()
  }

  /** Returns expired leases, oldest first, while `takes` agrees. They stay expiring until `ended` or `expiryFailed`. */
  due(nowMs: number, takes: (lease: LeaseId) => boolean): LeaseId[] {
    const due: LeaseId[] = []
    for (;;) {
      const alarm = this.#nextAlarm()
      if (alarm === undefined || alarm.atMs > nowMs || !takes(alarm.timed.lease)) break
      this.#alarms.pop()
      alarm.timed.isExpiring = true
      due.push(alarm.timed.lease)
    }
    return due
  }

  /** Makes the leases due again, because the proposal to expire them was dropped. */
  expiryFailed(leases: Iterable<LeaseId>): void {
    for (const lease of leases) {
      const timed = this.#leases.get(lease)
      if (timed === undefined || !timed.isExpiring) continue
      timed.isExpiring = false
      this.#alarms.push({ timed, atMs: timed.deadlineMs })
    }
  }

  /** Returns the time left, at least 0, or `undefined` for a lease that is not timed here. */
  remainingMs(lease: LeaseId, nowMs: number): number | undefined {
    const timed = this.#leases.get(lease)
    return timed === undefined ? undefined : Math.max(0, timed.deadlineMs - nowMs)
  }

  /** Returns when to call `due` next, or `undefined` if no lease is running. */
  nextDeadlineMs(): number | undefined {
    return this.#nextAlarm()?.atMs
  }

  #dropStrayAlarms(): void {
    this.#alarms.clear()
    for (const timed of this.#leases.values()) {
      if (!timed.isExpiring) this.#alarms.push({ timed, atMs: timed.deadlineMs })
    }
  }

  /** Returns the first valid alarm. Renewals do not touch the heap, so an outdated alarm is moved here instead. */
  #nextAlarm(): Alarm | undefined {
    for (;;) {
      const alarm = this.#alarms.peek()
      if (alarm === undefined) return undefined
      const { timed, atMs } = alarm
      const isCurrent = this.#leases.get(timed.lease) === timed
      if (isCurrent && timed.deadlineMs === atMs) return alarm
      this.#alarms.pop()
      if (isCurrent) this.#alarms.push({ timed, atMs: timed.deadlineMs })
    }
  }
}
