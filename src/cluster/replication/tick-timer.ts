import type { Timer, World } from '../../core/contracts/world.ts'

/** A timer that fires this much too late tells of a stall. */
const lateTickMs = 20

/** Wakes a protocol's machine at its earliest deadline. */
export class TickTimer {
  readonly #world: World
  readonly #tick: () => void
  #tickTimer: Timer | undefined
  #tickAtMs = Number.POSITIVE_INFINITY

  constructor(world: World, tick: () => void) {
    this.#world = world
    this.#tick = tick
  }

  arm(dueMs: number): void {
    if (dueMs >= this.#tickAtMs) return
    this.#tickTimer?.cancel()
    this.#tickAtMs = dueMs
    // One ms more: a timer may fire a fraction early, and a tick before its deadline does nothing.
    const delayMs = Math.max(0, dueMs - this.#world.clock.monotonicMs()) + 1
    this.#tickTimer = this.#world.timers.after(delayMs, () => {
      this.#tickAtMs = Number.POSITIVE_INFINITY
      // The loop stood still, or the process did: the heartbeats of that time wait in the sockets, and are read before this node may doubt its leader.
      if (this.#world.clock.monotonicMs() - dueMs > lateTickMs)
        this.#world.timers.immediate(() => this.#tick())
      else this.#tick()
    })
  }

  cancel(): void {
    this.#tickTimer?.cancel()
  }
}
