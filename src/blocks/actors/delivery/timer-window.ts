import { TransientMap } from '../../../core/base/transient.ts'
import type { WorkPort } from '../../../core/block/owned-work.ts'
import type { Clock } from '../../../core/contracts/world.ts'
import type { Tray } from '../actor-keys.ts'

/** Timers and effects in flight. `min` timers may always be, so that none waits for ever. */
const sizes = { min: 16, max: 512 }
/** A process with less idle time is saturated. */
const minIdleShare = 0.1

/**
 * Puts begun work first, for an actor type that starts workflows or jobs. When timers fall due faster than their work
 * is done, the rest wait in the store. A slow method or effect leaves the window, and so holds nothing up.
 */
export class TimerWindow {
  readonly #ports: readonly Pick<WorkPort, 'isBusy'>[]
  readonly #clock: Clock
  readonly #onRoom: () => void
  /** The keys of letters, each with the tick at which it entered. */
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

  /** How many more timers may start. A worker that is only full of waits slows no timer down. */
  get room(): number {
    if (this.#ports.length === 0) return Infinity
    const isBehind = this.#isSaturated && this.#ports.some((port) => port.isBusy())
    return Math.max(sizes.min, isBehind ? 0 : sizes.max - this.#effects.size) - this.#timers.size
  }

  enter(tray: Tray, key: string): void {
    if (this.#ports.length > 0) (tray === 'due' ? this.#timers : this.#effects).set(key, this.#ticks)
  }

  /** Idempotent. */
  leave(key: string): void {
    if (this.#timers.delete(key) || this.#effects.delete(key)) this.#onRoom()
  }

  /** Call it every second. Letters that have been here for a whole one leave. */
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
