import { assert } from '../../base/assert.ts'
import { type LeaseId, storeLimits } from '../../contracts/store.ts'
import { localDeadlineMs, reconnectMs } from './local-deadline.ts'

/**
 * Decides which leases to renew, and when. Pure: time comes with each event, and what is to be done comes back as effects.
 *
 * - A lease is renewed one interval after its last acknowledged renewal was sent: a third of its ttl, unless it is given.
 * - Leases that are at least halfway there join that renewal, so a process's leases soon share one wake-up and one request.
 * - A failed renewal is tried again after a pause that starts at a sixtieth of the ttl and doubles, up to a third of the ttl or 3 s.
 * - A lease with a shorter interval has little time left after an outage. No pause or hanging call may use that time up.
 * - Past the local deadline a lease is given up for good, even if the store still has it: what has lapsed stays lapsed.
 * - While the application has been silent for more than `maxStallMs`, nothing is renewed: a program that hangs gives its rights up.
 */
export type RenewalEvent =
  | LeaseAdded
  | { readonly type: 'leaseRemoved'; readonly lease: LeaseId }
  /** Nothing but time: due at {@link LeaseRenewal.nextWakeMs}. */
  | { readonly type: 'timePassed' }
  | { readonly type: 'renewalAcknowledged'; readonly lease: LeaseId; readonly sentMs: number }
  /** `gone`: the store has no such lease any more. Otherwise the call failed and the lease may well live. */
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
  /** Call the store, and report the answer as an event. At most one call per lease is under way. */
  | { readonly type: 'renew'; readonly lease: LeaseId; readonly timeoutMs: number }
  /** The lease is held from `sentMs` anew. */
  | { readonly type: 'recordRenewal'; readonly lease: LeaseId; readonly sentMs: number }
  /** The machine has forgotten the lease: the store has it no more, or its local deadline is past. */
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
  /** Of the last acknowledged grant or renewal. */
  sentMs: number
  /** When to send the next renewal. Never later than the local deadline. */
  dueMs: number
  /** In a row. */
  failures: number
  underWay: boolean
}

/** How soon the machine looks again whether a silent application has come back. */
const silencePollMs = 250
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
    const effects = [events].flat().flatMap((event) => this.#take(event, moment))
    return [...effects, ...this.#advance(moment)]
  }

  /** When `timePassed` is to be reported at the latest; `undefined` when nothing waits for time. */
  nextWakeMs(moment: RenewalMoment): number | undefined {
    let wakeMs = Number.POSITIVE_INFINITY
    const earliestMs = this.#isSilent(moment) ? moment.nowMs + silencePollMs : 0
    for (const entry of this.#entries.values()) {
      const deadlineMs = localDeadlineMs(entry.sentMs, entry.ttlMs)
      const dueMs = entry.underWay ? deadlineMs : Math.max(entry.dueMs, earliestMs)
      wakeMs = Math.min(wakeMs, dueMs, deadlineMs)
    }
    return Number.isFinite(wakeMs) ? wakeMs : undefined
  }

  #take(event: RenewalEvent, moment: RenewalMoment): RenewalEffect[] {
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
    this.#entries.set(lease, { ttlMs, intervalMs, sentMs, dueMs, failures: 0, underWay: false })
  }

  #acknowledge(lease: LeaseId, sentMs: number, nowMs: number): RenewalEffect[] {
    const entry = this.#entries.get(lease)
    if (entry === undefined) return []
    entry.underWay = false
    // An answer that comes after the old deadline proves that the lease lives, but the application may have read in
    // the meantime that it has lost it. It must not hear the opposite now.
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
    entry.underWay = false
    const maxPauseMs = Math.max(minRetryPauseMs, untilLastChanceMs(entry, nowMs))
    entry.dueMs = nowMs + Math.min(maxPauseMs, retryPauseMs(entry.ttlMs, entry.failures))
    entry.failures += 1
    return []
  }

  #advance(moment: RenewalMoment): RenewalEffect[] {
    const effects: RenewalEffect[] = []
    const isSilent = this.#isSilent(moment)
    let hasRegularRenewal = false
    for (const [lease, entry] of this.#entries) {
      if (entry.dueMs <= moment.nowMs || entry.failures > 0)
        entry.sentMs = Math.max(entry.sentMs, this.#recordedSentMs(lease))
      const leftMs = localDeadlineMs(entry.sentMs, entry.ttlMs) - moment.nowMs
      if (leftMs <= 0) {
        this.#entries.delete(lease)
        effects.push({ type: 'giveUp', lease, reason: 'lapsed' })
      } else if (!entry.underWay && !isSilent && entry.dueMs <= moment.nowMs) {
        hasRegularRenewal ||= entry.failures === 0
        effects.push(this.#renew(lease, entry, moment.nowMs))
      }
    }
    if (hasRegularRenewal) this.#renewEarly(effects, moment.nowMs)
    return effects
  }

  #renewEarly(effects: RenewalEffect[], nowMs: number): void {
    for (const [lease, entry] of this.#entries) {
      if (effects.length >= storeLimits.renewalsMax) return
      if (!entry.underWay && entry.failures === 0 && nowMs >= entry.sentMs + entry.intervalMs / 2)
        effects.push(this.#renew(lease, entry, nowMs))
    }
  }

  #renew(lease: LeaseId, entry: Entry, nowMs: number): RenewalEffect {
    entry.underWay = true
    return { type: 'renew', lease, timeoutMs: attemptTimeoutMs(entry, nowMs) }
  }

  #isSilent(moment: RenewalMoment): boolean {
    return moment.nowMs - moment.applicationAliveMs > this.#maxStallMs
  }
}

/** `failures`: how many renewals in a row had failed before this one. */
export function retryPauseMs(ttlMs: number, failures: number): number {
  return Math.min(ttlMs / 3, maxRetryPauseMs, (ttlMs / 60) * 2 ** Math.min(failures, 16))
}

/** A try may take a quarter of the ttl, so that a lost request leaves time for others; never beyond the deadline. */
function attemptTimeoutMs(entry: Entry, nowMs: number): number {
  const leftMs = localDeadlineMs(entry.sentMs, entry.ttlMs) - nowMs
  const untilLastMs = untilLastChanceMs(entry, nowMs)
  return Math.max(1, Math.ceil(Math.min(entry.ttlMs / 4, leftMs, untilLastMs > 0 ? untilLastMs : leftMs)))
}

/** Until the end of the longest outage that the interval was chosen for. A new call must begin then. */
function untilLastChanceMs({ sentMs, ttlMs, intervalMs }: Entry, nowMs: number): number {
  return intervalMs < ttlMs / 3 ? localDeadlineMs(sentMs, ttlMs) - reconnectMs - nowMs : Infinity
}
