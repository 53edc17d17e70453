// Limits the timers in flight for an actor type that starts workflows or jobs, so that work already begun goes first.
// When timers fall due faster than their work is done, the rest wait in the store. A slow method or effect leaves the
// window after a second, and so holds nothing up.
import { TransientMap } from '../../../core/base/transient.ts'
import type { WorkPort } from '../../../core/block/owned-work.ts'
import type { Clock } from '../../../core/contracts/world.ts'
import type { Tray } from '../actor-keys.ts'

/** Bounds on the timers and effects in flight. `min` timers may always run, so that none waits for ever. */
const sizes = { min: 16, max: 512 }
/** A process that is idle for less than this share of its time is saturated. */
const minIdleShare = 0.1

export class TimerWindow {
  readonly #ports: readonly Pick<WorkPort, 'isBusy'>[]
  readonly #clock: Clock
  readonly #onRoom: () => void
  /** The keys of the timers and effects in the window, each with the tick at which it entered. */
  readonly #timers = new TransientMap<string, number>()
  readonly #effects = new TransientMap<string, number>()
  #ticks = 0
  #lastTick: { readonly atMs: number; readonly idleMs: number } | undefined
  #isSaturated = false

  constructor(ports: readonly Pick<WorkPort, 'isBusy'>[], clock: Clock, onRoom: () => void) {
    this.#ports = ports
    this.#clock = clock
    this.#onRoom = onRoom
  }

  /** How many more timers may start. Busy workers slow them down only if the CPU is saturated too. */
  get room(): number {
    if (this.#ports.length === 0) return Infinity
    const isBehind = this.#isSaturated && this.#ports.some((port) => port.isBusy())
    return Math.max(sizes.min, isBehind ? 0 : sizes.max - this.#effects.size) - this.#timers.size
  }

  enter(tray: Tray, key: string): void {
    if (this.#ports.length > 0) (tray === 'due' ? this.#timers : this.#effects).set(key, this.#ticks)
  }

  leave(key: string): void {
    if (this.#timers.delete(key) || this.#effects.delete(key)) this.#onRoom()
  }

  /** Call it every second. Keys that have been in the window for a whole second leave it. */
  tick(): void {
    const last = this.#lastTick
    const atMs = this.#clock.monotonicMs()
    const idleMs = this.#clock.idleMs?.()
    if (idleMs !== undefined) {
      this.#isSaturated = last !== undefined && idleMs - last.idleMs < minIdleShare * (atMs - last.atMs)
      this.#lastTick = { atMs, idleMs }
    }
    for (const letters of [this.#timers, this.#effects])
      for (const [key, tick] of letters.entries()) if (tick < this.#ticks) letters.delete(key)
    this.#ticks++
    this.#onRoom()
  }
}
