import { assert } from '../../base/assert.ts'
import { type LeaseId, storeLimits } from '../../contracts/store.ts'
import { localDeadlineMs, reconnectMs } from './local-deadline.ts'

/**
 * Decides which leases to renew, and when. It is pure: it takes events with their time, and returns effects.
 *
 * - A lease is renewed one interval (by default a third of its TTL) after its last acknowledged renewal was sent.
 * - Leases that are at least halfway there join that renewal, so they soon share one wake-up and one request.
 * - A failed renewal is retried after a sixtieth of the TTL. The pause doubles, up to a third of the TTL or 3 s.
 * - A lease with a shorter interval has little time left after an outage. No pause or hanging call may use that up.
 * - Past its local deadline a lease is given up for good, even if the store still has it.
 * - Nothing is renewed while the application is stalled beyond `maxStallMs`, so a hung process loses its locks.
 */
export type RenewalEvent =
  | LeaseAdded
  | { readonly type: 'leaseRemoved'; readonly lease: LeaseId }
  /** Send this at {@link LeaseRenewal.nextWakeMs}. */
  | { readonly type: 'timePassed' }
  | { readonly type: 'renewalAcknowledged'; readonly lease: LeaseId; readonly sentMs: number }
  /** With `gone`, the store no longer has the lease. Otherwise only the call failed. */
  | { readonly type: 'renewalFailed'; readonly lease: LeaseId; readonly gone: boolean }

interface LeaseAdded {
  readonly type: 'leaseAdded'
  readonly lease: LeaseId
  readonly ttlMs: number
  /** When the grant, now acknowledged, was sent. */
  readonly sentMs: number
  readonly intervalMs?: number
}

export type RenewalEffect =
  /** Call the store, and report the answer as an event. At most one call per lease is in flight. */
  | { readonly type: 'renew'; readonly lease: LeaseId; readonly timeoutMs: number }
  /** The lease's TTL now counts from `sentMs`. */
  | { readonly type: 'recordRenewal'; readonly lease: LeaseId; readonly sentMs: number }
  /** The lease is dropped, because the store no longer has it, or its local deadline has passed. */
  | { readonly type: 'giveUp'; readonly lease: LeaseId; readonly reason: 'gone' | 'lapsed' }

/** The moment of an event. */
export interface RenewalMoment {
  readonly nowMs: number
  /** When the application's event loop last showed that it runs. */
  readonly applicationAliveMs: number
}

interface Entry {
  readonly ttlMs: number
  readonly intervalMs: number
  /** When the last acknowledged grant or renewal was sent. */
  sentMs: number
  /** When to send the next renewal. Never later than the local deadline. */
  dueMs: number
  /** The failed renewals in a row. */
  failures: number
  isInFlight: boolean
}

/** How often to check whether a stalled application is running again. */
const stallPollMs = 250
/** A long lease must not sleep through the end of an outage. */
const maxRetryPauseMs = 3_000
const minRetryPauseMs = 250

export class LeaseRenewal {
  readonly #entries = new Map<LeaseId, Entry>()
  readonly #maxStallMs: number
  readonly #recordedSentMs: (lease: LeaseId) => number

  constructor(options: {
    readonly maxStallMs: number
    /** The last acknowledged renewal by anyone: the application renews leases that are overdue. */
    readonly recordedSentMs?: (lease: LeaseId) => number
  }) {
    assert(options.maxStallMs > 0, 'the maximum stall must be positive', options)
    this.#maxStallMs = options.maxStallMs
    this.#recordedSentMs = options.recordedSentMs ?? (() => -Infinity)
  }

  get size(): number {
    return this.#entries.size
  }

  /** Events that are given together share one pass over the leases. */
  step(events: RenewalEvent | RenewalEvent[], moment: RenewalMoment): RenewalEffect[] {
    const effects = [events].flat().flatMap((event) => this.#handle(event, moment))
    return [...effects, ...this.#advance(moment)]
  }

  /** The latest time at which to send `timePassed`, or `undefined` if nothing is due. */
  nextWakeMs(moment: RenewalMoment): number | undefined {
    let wakeMs = Number.POSITIVE_INFINITY
    const earliestMs = this.#isApplicationStalled(moment) ? moment.nowMs + stallPollMs : 0
    for (const entry of this.#entries.values()) {
      const deadlineMs = localDeadlineMs(entry.sentMs, entry.ttlMs)
      const dueMs = entry.isInFlight ? deadlineMs : Math.max(entry.dueMs, earliestMs)
      wakeMs = Math.min(wakeMs, dueMs, deadlineMs)
    }
    return Number.isFinite(wakeMs) ? wakeMs : undefined
  }

  #handle(event: RenewalEvent, moment: RenewalMoment): RenewalEffect[] {
    switch (event.type) {
      case 'leaseAdded':
        this.#add(event)
        return []
      case 'leaseRemoved':
        this.#entries.delete(event.lease)
        return []
      case 'timePassed':
        return []
      case 'renewalAcknowledged':
        return this.#acknowledge(event.lease, event.sentMs, moment.nowMs)
      case 'renewalFailed':
        return this.#fail(event.lease, event.gone, moment.nowMs)
    }
  }

  #add({ lease, ttlMs, sentMs, intervalMs = ttlMs / 3 }: LeaseAdded): void {
    assert(!this.#entries.has(lease), 'a lease is added once', { lease })
    const dueMs = sentMs + intervalMs
    this.#entries.set(lease, { ttlMs, intervalMs, sentMs, dueMs, failures: 0, isInFlight: false })
  }

  #acknowledge(lease: LeaseId, sentMs: number, nowMs: number): RenewalEffect[] {
    const entry = this.#entries.get(lease)
    if (entry === undefined) return []
    entry.isInFlight = false
    // An answer after the deadline proves that the lease is alive. But the application may already have seen it as
    // lost, and that must not be undone.
    if (nowMs >= localDeadlineMs(entry.sentMs, entry.ttlMs)) return []
    entry.failures = 0
    entry.sentMs = Math.max(entry.sentMs, sentMs)
    entry.dueMs = entry.sentMs + entry.intervalMs
    return [{ type: 'recordRenewal', lease, sentMs: entry.sentMs }]
  }

  #fail(lease: LeaseId, gone: boolean, nowMs: number): RenewalEffect[] {
    const entry = this.#entries.get(lease)
    if (entry === undefined) return []
    if (gone) {
      this.#entries.delete(lease)
      return [{ type: 'giveUp', lease, reason: 'gone' }]
    }
    entry.isInFlight = false
    const maxPauseMs = Math.max(minRetryPauseMs, untilLastChanceMs(entry, nowMs))
    entry.dueMs = nowMs + Math.min(maxPauseMs, retryPauseMs(entry.ttlMs, entry.failures))
    entry.failures += 1
    return []
  }

  /** Gives up the leases that are past their deadline, and renews those that are due. */
  #advance(moment: RenewalMoment): RenewalEffect[] {
    const effects: RenewalEffect[] = []
    const isStalled = this.#isApplicationStalled(moment)
    let hasRegularRenewal = false
    for (const [lease, entry] of this.#entries) {
      if (entry.dueMs <= moment.nowMs || entry.failures > 0)
        entry.sentMs = Math.max(entry.sentMs, this.#recordedSentMs(lease))
      const leftMs = localDeadlineMs(entry.sentMs, entry.ttlMs) - moment.nowMs
      if (leftMs <= 0) {
        this.#entries.delete(lease)
        effects.push({ type: 'giveUp', lease, reason: 'lapsed' })
      } else if (!entry.isInFlight && !isStalled && entry.dueMs <= moment.nowMs) {
        hasRegularRenewal ||= entry.failures === 0
        effects.push(this.#renew(lease, entry, moment.nowMs))
      }
    }
    if (hasRegularRenewal) this.#renewEarly(effects, moment.nowMs)
    return effects
  }

  /** Adds the leases that are halfway to their renewal, while the request has room. */
  #renewEarly(effects: RenewalEffect[], nowMs: number): void {
    for (const [lease, entry] of this.#entries) {
      if (effects.length >= storeLimits.renewalsMax) return
      if (!entry.isInFlight && entry.failures === 0 && nowMs >= entry.sentMs + entry.intervalMs / 2)
        effects.push(this.#renew(lease, entry, nowMs))
    }
  }

  #renew(lease: LeaseId, entry: Entry, nowMs: number): RenewalEffect {
    entry.isInFlight = true
    return { type: 'renew', lease, timeoutMs: attemptTimeoutMs(entry, nowMs) }
  }

  #isApplicationStalled(moment: RenewalMoment): boolean {
    return moment.nowMs - moment.applicationAliveMs > this.#maxStallMs
  }
}

/** `failures`: how many renewals in a row had failed before this one. */
export function retryPauseMs(ttlMs: number, failures: number): number {
  return Math.min(ttlMs / 3, maxRetryPauseMs, (ttlMs / 60) * 2 ** Math.min(failures, 16))
}

/** An attempt may take a quarter of the TTL, so that a lost request leaves time for others. */
function attemptTimeoutMs(entry: Entry, nowMs: number): number {
  const leftMs = localDeadlineMs(entry.sentMs, entry.ttlMs) - nowMs
  const untilLastMs = untilLastChanceMs(entry, nowMs)
  return Math.max(1, Math.ceil(Math.min(entry.ttlMs / 4, leftMs, untilLastMs > 0 ? untilLastMs : leftMs)))
}

/** The time until the end of the longest outage that the interval was chosen for. A new call must begin then. */
function untilLastChanceMs({ sentMs, ttlMs, intervalMs }: Entry, nowMs: number): number {
  return intervalMs < ttlMs / 3 ? localDeadlineMs(sentMs, ttlMs) - reconnectMs - nowMs : Infinity
}
