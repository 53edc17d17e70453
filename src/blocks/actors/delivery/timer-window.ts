import { TransientSet } from '../../../core/base/transient.ts'
import type { WorkPort } from '../../../core/block/owned-work.ts'
import type { Clock } from '../../../core/contracts/world.ts'
import type { Letter } from './delivery-queue.ts'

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
  readonly #timers = new TransientSet<Letter>()
  readonly #effects = new TransientSet<Letter>()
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

  enter(letter: Letter): void {
    if (this.#ports.length > 0) (letter.type === 'timer' ? this.#timers : this.#effects).add(letter)
  }

  /** Idempotent. */
  leave(letter: Letter): void {
    if (this.#timers.delete(letter) || this.#effects.delete(letter)) this.#onRoom()
  }

  /** Call it every second. */
  tick(): void {
    const [last, atMs, idleMs] = [this.#lastTick, this.#clock.monotonicMs(), this.#clock.idleMs?.()]
    if (idleMs !== undefined) {
      this.#isSaturated = last !== undefined && idleMs - last.idleMs < minIdleShare * (atMs - last.atMs)
      this.#lastTick = { atMs, idleMs }
    }
    this.#timers.clear()
    this.#effects.clear()
    this.#onRoom()
  }
}
