import { forUpkeep } from '../../core/contracts/beat.ts'
import type { Timer, World } from '../../core/contracts/world.ts'

/** A timer that fires this much too late indicates an event loop stall. */
const lateTickMs = 20
/**
 * A distant deadline, such as an election timeout, has usually moved by the time it is due. It is checked at the
 * last multiple of this before it, so that all groups of a node share one wake-up.
 */
const sharedTickMs = 500

interface Alarm {
  /** When the alarm fires, or `Infinity` while it is not set. */
  atMs: number
  timer?: Timer
}

/**
 * Wakes a protocol's state machine at its next deadline, which moves at nearly every step. To avoid a new timer each
 * time, the main alarm stays where it is, and a second alarm serves deadlines that come before it.
 */
export class TickTimer {
  readonly #world: World
  readonly #tick: () => void
  readonly #stalled: (ms: number) => void
  /** Once set, it is never moved, so that ticks keep coming however often the deadline is postponed. */
  readonly #main: Alarm = { atMs: Infinity }
  /** For a deadline before the main alarm. It is cancelled if that deadline is withdrawn. */
  readonly #early: Alarm = { atMs: Infinity }

  constructor(world: World, tick: () => void, stalled: (ms: number) => void) {
    this.#stalled = stalled
    this.#world = forUpkeep(world)
    this.#tick = tick
  }

  /** Makes sure that a tick comes by `dueMs`. It is called after every step of the state machine. */
  arm(dueMs: number): void {
    if (firesBy(this.#main, dueMs)) return clear(this.#early)
    if (firesBy(this.#early, dueMs)) return
    this.#set(isSet(this.#main) ? this.#early : this.#main, dueMs)
  }

  cancel(): void {
    clear(this.#main)
    clear(this.#early)
  }

  #set(alarm: Alarm, dueMs: number): void {
    const { clock, timers } = this.#world
    const nowMs = clock.monotonicMs()
    const atMs = dueMs - nowMs > sharedTickMs ? Math.floor(dueMs / sharedTickMs) * sharedTickMs : dueMs
    clear(alarm)
    alarm.atMs = atMs
    // Add 1 ms, since a timer may fire slightly early, and an early tick does nothing.
    alarm.timer = timers.after(Math.max(0, atMs - nowMs) + 1, () => {
      alarm.atMs = Infinity
      const lateMs = clock.monotonicMs() - atMs
      if (lateMs <= lateTickMs) return this.#tick()
      this.#stalled(lateMs)
      // After a stall, first read the heartbeats waiting in the sockets, so that a live leader is not suspected.
      timers.immediate(() => this.#tick())
    })
  }
}

const isSet = (alarm: Alarm): boolean => alarm.atMs !== Infinity
const firesBy = (alarm: Alarm, dueMs: number): boolean => alarm.atMs <= dueMs

function clear(alarm: Alarm): void {
  if (isSet(alarm)) alarm.timer?.cancel()
  alarm.atMs = Infinity
}
