import { untilBeatMs } from '../../core/contracts/beat.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import type { Timer, World } from '../../core/contracts/world.ts'
import { ExpectedWriters } from './expected-writers.ts'

/** Without a period, a round waits at most this long for the writers that it expects. */
const gatherMs = 2
const maxLingerMs = 50
/** Clients send batches at each multiple of the period. Rounds start this share of a period later, to include them. */
const lagShare = 0.15
/** A batch of this size gains nothing by waiting. */
export const fullBatchBytes = 128 * 1024

/** Validates `lingerMs`, which defaults to 0. Throws `invalid-argument`. */
export function checkedLingerMs(field: string, ms: number | undefined, given: unknown = ms): number {
  if (ms === undefined) return 0
  if (typeof ms === 'number' && ms >= 0 && ms <= maxLingerMs) return ms
  throw invalidArgument(field, given, `from 0 to ${maxLingerMs}ms`)
}

/**
 * Decides when a group starts its next consensus round, to batch writes. With a period, a busy group starts one round
 * per period; 0 means at the end of the event loop turn. Without a period, a round waits briefly until as many writes
 * have arrived as `ExpectedWriters` predicts.
 */
export class Linger {
  readonly #world: Pick<World, 'clock' | 'timers'>
  readonly #periodMs: number
  readonly #expected: ExpectedWriters | undefined
  readonly #startRound: () => void
  #isStartScheduled = false
  #timer: Timer | undefined
  #startedMs = -Infinity

  constructor(world: Pick<World, 'clock' | 'timers'>, periodMs: number | undefined, start: () => void) {
    this.#world = world
    this.#periodMs = periodMs ?? 0
    this.#expected = periodMs === undefined ? new ExpectedWriters() : undefined
    this.#startRound = start
  }

  /** Schedules a round for a new call. `writes` is absent for a read. */
  arm(mayWait: boolean, writes?: { readonly waiting: number; readonly inFlight: number }): void {
    const { clock, timers } = this.#world
    if (writes !== undefined) this.#expected?.arrived(writes.inFlight, clock.monotonicMs())
    if (this.#isStartScheduled) return
    const waitMs = mayWait && !clock.isFake ? this.#waitMs(writes?.waiting) : 0
    if (waitMs > 0) this.#timer ??= timers.after(waitMs, () => this.#endWait(true))
    else this.#endWait(false)
  }

  #waitMs(waitingWrites: number | undefined): number {
    if (this.#expected !== undefined)
      return waitingWrites !== undefined && waitingWrites < this.#expected.count ? gatherMs : 0
    const { clock } = this.#world
    const periodMs = this.#periodMs
    const isBusy = periodMs > 0 && clock.monotonicMs() - this.#startedMs < 2 * periodMs
    return isBusy ? untilBeatMs(clock, periodMs, lagShare * periodMs) : 0
  }

  #endWait(hasTimedOut: boolean): void {
    if (this.#timer !== undefined) this.#expected?.waited(hasTimedOut)
    this.#timer?.cancel()
    this.#timer = undefined
    this.#isStartScheduled = true
    this.#world.timers.immediate(() => {
      this.#isStartScheduled = false
      if (this.#periodMs > 0) this.#startedMs = this.#world.clock.monotonicMs()
      this.#expected?.roundStarted()
      this.#startRound()
    })
  }
}
