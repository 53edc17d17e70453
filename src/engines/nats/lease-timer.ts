import type { LeaseId, LeaseStatus } from '../../core/contracts/store.ts'
import type { Timer, World } from '../../core/contracts/world.ts'
import { Lessor } from '../../core/model/lessor.ts'
import type { StoreChange } from '../../core/model/types.ts'
import { maxClockStepMs, type LogMachine } from './log-machine.ts'
import type { LogMessage } from './shared-log.ts'

/** While there are leases, a process sends a tick after once to twice this long without a message. */
const tickMs = 500
/** After a longer stall of the log, each lease gets its full TTL again, since its holder may have been cut off. */
const maxStallMs = 3_000
/** Each process waits a random time up to this before it expires a lease, so that usually only one does. */
const maxJitterMs = 200
/** The minimum time between two checks. An expiry that the log's timestamps refused is proposed again. */
const pauseMs = 50
const maxExpiriesPerItem = 500
const keysPerExpiry = 4
const maxGaps = 4_096

export interface LeaseTimerOptions {
  readonly world: World
  readonly machine: LogMachine
  /** Both methods write to the log, and call `done` once the message was applied or has failed. */
  expire(leases: readonly LeaseId[], done: () => void): void
  tick(done: () => void): void
}

/**
 * Times the leases of a NATS store on this process's clock, and proposes their expiry. Every process does this, so
 * that leases end whichever has died. {@link LogMachine} ensures that none ends early.
 */
export class LeaseTimer {
  readonly #options: LeaseTimerOptions
  readonly #world: World
  /** Keeps each lease's deadline on this process's clock. */
  readonly #lessor = new Lessor()
  /** The latest gaps between timestamps that the log's clock did not follow in full. */
  readonly #gaps: { readonly sequence: number; readonly skippedMs: number }[] = []
  /** When the last message arrived, and when this process last sent a tick. */
  #movedMs = 0
  #tickedMs = 0
  /** The next check and its time. There is none without leases, so an idle store costs nothing. */
  #timer: Timer | undefined
  #nextCheckMs = 0
  #isTicking = false
  #isExpiring = false
  #isClosed = false

  constructor(options: LeaseTimerOptions) {
    this.#options = options
    this.#world = options.world
    this.restart()
  }

  /** Gives every lease its full TTL. */
  restart(): void {
    this.#movedMs = this.#nowMs()
    const leases = this.#options.machine.terms().map(([lease, { ttlMs }]) => ({ lease, ttlMs }))
    this.#lessor.promote(leases, this.#movedMs)
    this.#arm()
  }

  /**
   * Returns the leases that have expired by the log's timestamps, for a client too short-lived to see a whole TTL
   * pass. The log's clock skips long gaps between messages, so this adds the gaps since each lease's renewal, newest
   * lease first. It leaves out the two longest, which may be jumps of the servers' clocks.
   */
  abandoned(): LeaseId[] {
    const { machine } = this.#options
    let skippedMs = 0
    let longestMs = 0
    let secondLongestMs = 0
    const uncounted = [...this.#gaps]
    const expired: LeaseId[] = []
    for (const [lease, term] of machine.terms().toSorted(([, a], [, b]) => b.sequence - a.sequence)) {
      for (let gap = uncounted.at(-1); gap && gap.sequence > term.sequence; gap = uncounted.at(-1)) {
        uncounted.pop()
        skippedMs += gap.skippedMs
        secondLongestMs = Math.max(secondLongestMs, Math.min(longestMs, gap.skippedMs))
        longestMs = Math.max(longestMs, gap.skippedMs)
      }
      const nowMs =
        machine.position.clockMs - 2 * maxClockStepMs + Math.max(0, skippedMs - longestMs - secondLongestMs)
      if (term.clockMs + term.ttlMs < nowMs) expired.push(lease)
    }
    return expired.slice(-maxExpiriesPerItem)
  }

  /** Call this for each message of the log, before it is applied. */
  moved({ sequence, timeMs }: LogMessage): void {
    const gapMs = timeMs - this.#options.machine.position.timeMs
    const skippedMs = gapMs < 0 ? gapMs : Math.max(0, gapMs - maxClockStepMs)
    if (skippedMs !== 0) this.#gaps.push({ sequence, skippedMs })
    if (this.#gaps.length > maxGaps) this.#gaps.shift()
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
    // The lease's expiry was in flight, and will now be skipped.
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

  /** Schedules the next check, for a tick or for the first expiry, unless an earlier one is already scheduled. */
  #arm(): void {
    if (this.#isClosed || !this.#hasLeases()) return
    const { random, timers } = this.#world
    const nowMs = this.#nowMs()
    const quietSinceMs = Math.max(this.#movedMs, this.#tickedMs)
    const tickAtMs = this.#isTicking ? Infinity : quietSinceMs + tickMs * (1 + random.float())
    const mayExpire = !this.#isExpiring && !this.#hasStalled()
    const expiresAtMs = mayExpire ? (this.#lessor.nextDeadlineMs() ?? Infinity) : Infinity
    const checkAtMs = Math.max(
      nowMs + pauseMs,
      Math.min(tickAtMs, expiresAtMs + random.float() * maxJitterMs),
    )
    if (checkAtMs === Infinity || (this.#timer !== undefined && checkAtMs >= this.#nextCheckMs)) return
    this.#timer?.cancel()
    this.#nextCheckMs = checkAtMs
    this.#timer = timers.after(checkAtMs - nowMs, () => {
      this.#timer = undefined
      this.#check()
      this.#arm()
    })
  }

  #check(): void {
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
      // Tick to see whether the log still moves. After a stall, that restarts the leases' TTLs.
      this.#isTicking = true
      this.#tickedMs = nowMs
      this.#options.tick(() => {
        this.#isTicking = false
        this.#arm()
      })
    }
  }

  /** The expired leases, up to a limit on the work of one message. A lease with many keys counts several times. */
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
