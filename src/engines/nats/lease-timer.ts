import type { LeaseId, LeaseStatus } from '../../core/contracts/store.ts'
import type { Timer, World } from '../../core/contracts/world.ts'
import { Lessor } from '../../core/model/lessor.ts'
import type { StoreChange } from '../../core/model/types.ts'
import { maxClockStepMs, type LogMachine } from './log-machine.ts'
import type { LogMessage } from './shared-log.ts'

/** While there are leases, the log must move: after so long without a message, or up to twice as long, a process sends a tick. */
const tickMs = 500
/** After a longer standstill, each lease gets its whole time anew: its holder may not have reached the log. */
const maxStallMs = 3_000
/** Each process waits a random time, up to this, before it ends a lease. So mostly one of them does. */
const maxJitterMs = 200
/** Between two looks, at least. An end that the log's stamps did not agree with is proposed again. */
const pauseMs = 50
const maxExpiriesPerItem = 500
const keysPerExpiry = 4
const maxGaps = 4_096

export interface LeaseTimerOptions {
  readonly world: World
  readonly machine: LogMachine
  /** Through the log. `done` is called once, when it was applied or has failed. */
  expire(leases: readonly LeaseId[], done: () => void): void
  tick(done: () => void): void
}

/**
 * Measures the leases by this process's clock, and proposes to end those whose time is over. Every process does this, so a lease ends whichever of them has died. {@link LogMachine} makes sure that
 * none ends early.
 */
export class LeaseTimer {
  readonly #options: LeaseTimerOptions
  readonly #world: World
  readonly #lessor = new Lessor()
  /** The latest gaps between stamps that the log's clock did not follow in full. */
  readonly #gaps: { readonly sequence: number; readonly skippedMs: number }[] = []
  /** When the log was last seen to move, and when it was last asked to. */
  #movedMs = 0
  #tickedMs = 0
  /** The next look, and when it is. None without leases: an idle store costs nothing. */
  #timer: Timer | undefined
  #lookMs = 0
  #isTicking = false
  #isExpiring = false
  #isClosed = false

  constructor(options: LeaseTimerOptions) {
    this.#options = options
    this.#world = options.world
    this.restart()
  }

  /** All leases have their whole time before them. */
  restart(): void {
    this.#movedMs = this.#nowMs()
    this.#lessor.promote(leasesOf(this.#options.machine), this.#movedMs)
    this.#arm()
  }

  /** A short-lived client never sees a whole TTL pass. It trusts the log's stamps, but the two longest gaps may be steps of the servers' clocks. */
  abandoned(): LeaseId[] {
    const { machine } = this.#options
    let sumMs = 0
    let longestMs = 0
    let secondMs = 0
    let at = this.#gaps.length
    const over: LeaseId[] = []
    for (const [lease, term] of machine.terms().toSorted(([, a], [, b]) => b.sequence - a.sequence)) {
      for (let gap; (gap = this.#gaps[at - 1]) !== undefined && gap.sequence > term.sequence; at--) {
        sumMs += gap.skippedMs
        secondMs = Math.max(secondMs, Math.min(longestMs, gap.skippedMs))
        longestMs = Math.max(longestMs, gap.skippedMs)
      }
      const nowMs = machine.position.clockMs - 2 * maxClockStepMs + Math.max(0, sumMs - longestMs - secondMs)
      if (term.clockMs + term.ttlMs < nowMs) over.push(lease)
    }
    return over.slice(-maxExpiriesPerItem)
  }

  /** A message of the log has come. To be called before it is applied. */
  moved({ sequence, timeMs }: LogMessage): void {
    const gapMs = timeMs - this.#options.machine.position.timeMs
    const skippedMs = gapMs < 0 ? gapMs : Math.max(0, gapMs - maxClockStepMs)
    if (skippedMs !== 0 && this.#gaps.push({ sequence, skippedMs }) > maxGaps) this.#gaps.shift()
    const hasStalled = this.#hasStalled()
    this.#movedMs = this.#nowMs()
    if (hasStalled) this.restart()
  }

  follow(change: StoreChange): void {
    const nowMs = this.#nowMs()
    for (const { lease, ttlMs } of change.leasesGranted) this.#lessor.granted(lease, ttlMs, nowMs)
    for (const lease of change.leasesEnded) this.#lessor.ended(lease)
    if (change.leasesGranted.length > 0) this.#arm()
  }

  renewed(lease: LeaseId): void {
    const nowMs = this.#nowMs()
    if (this.#lessor.renewed(lease, nowMs) !== undefined) return
    // Its end was on the way, and will be passed over.
    this.#lessor.expiryFailed([lease])
    this.#lessor.renewed(lease, nowMs)
  }

  withRemaining(status: LeaseStatus): LeaseStatus {
    const remainingMs = this.#lessor.remainingMs(status.lease, this.#nowMs())
    return remainingMs === undefined ? status : { ...status, remainingMs }
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
    this.#lessor.demote()
  }

  #arm(): void {
    if (this.#isClosed || !this.#hasLeases()) return
    const { random, timers } = this.#world
    const nowMs = this.#nowMs()
    const quietSinceMs = Math.max(this.#movedMs, this.#tickedMs)
    const tickAtMs = this.#isTicking ? Infinity : quietSinceMs + tickMs * (1 + random.float())
    const mayExpire = !this.#isExpiring && !this.#hasStalled()
    const overAtMs = mayExpire ? (this.#lessor.nextDeadlineMs() ?? Infinity) : Infinity
    const lookMs = Math.max(nowMs + pauseMs, Math.min(tickAtMs, overAtMs + random.float() * maxJitterMs))
    if (lookMs === Infinity || (this.#timer !== undefined && lookMs >= this.#lookMs)) return
    this.#timer?.cancel()
    this.#lookMs = lookMs
    this.#timer = timers.after(lookMs - nowMs, () => {
      this.#timer = undefined
      this.#look()
      this.#arm()
    })
  }

  #look(): void {
    const nowMs = this.#nowMs()
    const leases = this.#isExpiring || this.#hasStalled() ? [] : this.#due(nowMs)
    if (leases.length > 0) {
      this.#isExpiring = true
      this.#options.expire(leases, () => {
        this.#isExpiring = false
        if (this.#isClosed) return
        this.#lessor.expiryFailed(leases)
        this.#arm()
      })
    } else if (!this.#isTicking && nowMs - this.#movedMs >= tickMs && this.#hasLeases()) {
      // A log that has stalled is asked whether it moves at all; if it does, the time of the leases begins anew.
      this.#isTicking = true
      this.#tickedMs = nowMs
      this.#options.tick(() => {
        this.#isTicking = false
        this.#arm()
      })
    }
  }

  #due(nowMs: number): readonly LeaseId[] {
    let weight = 0
    return this.#lessor.due(nowMs, (lease) => {
      if (weight >= maxExpiriesPerItem) return false
      weight += 1 + Math.floor(this.#options.machine.model.leaseKeyCount(lease) / keysPerExpiry)
      return true
    })
  }

  #hasLeases(): boolean {
    return this.#options.machine.model.leaseCount > 0
  }

  #hasStalled(): boolean {
    return this.#nowMs() - this.#movedMs > maxStallMs
  }

  #nowMs(): number {
    return this.#world.clock.monotonicMs()
  }
}

function* leasesOf(machine: LogMachine): Generator<{ readonly lease: LeaseId; readonly ttlMs: number }> {
  for (const [lease, { ttlMs }] of machine.terms()) yield { lease, ttlMs }
}
