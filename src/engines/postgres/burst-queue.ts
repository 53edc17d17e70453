import type { World } from '../../core/contracts/world.ts'

/** Enough for a write to the store, a call of a queue and a read. */
const lanes = 3
/** The limit is lifted while more statements than this, on average, would be waiting. */
const toleratedExcess = 0.5
const pressureMs = { lifts: 250, max: 500 }
/** A statement waits at most this long, and at most this share of its timeout. */
const wait = { maxMs: 125, share: 1 / 20 }

/**
 * Lets a short burst of statements share three connections. Otherwise each process fills its pool whenever a few timers
 * coincide, though a turn usually comes sooner than a new connection. Steady demand and slow statements get the whole pool.
 */
export class BurstQueue {
  readonly #world: Pick<World, 'clock' | 'timers'>
  readonly #waiting = new Set<() => void>()
  #running = 0
  /** A leaky bucket of the time that statements beyond the lanes have spent. */
  #pressureMs = 0
  #measuredMs = 0
  #isLifted = false

  constructor(world: Pick<World, 'clock' | 'timers'>) {
    this.#world = world
  }

  /** Returns a promise if the statement must wait. Call `leave` once it has ended. */
  enter(timeoutMs: number): Promise<void> | undefined {
    this.#measure()
    this.#admit()
    if (this.#hasRoom) return void this.#running++
    return new Promise((resolve) => {
      const start = (): void => {
        timer.cancel()
        this.#waiting.delete(start)
        this.#running++
        resolve()
      }
      const timer = this.#world.timers.after(Math.min(wait.maxMs, timeoutMs * wait.share), start)
      this.#waiting.add(start)
    })
  }

  leave(): void {
    this.#measure()
    this.#running--
    this.#admit()
  }

  get #hasRoom(): boolean {
    return this.#isLifted || this.#running < lanes
  }

  #admit(): void {
    for (const start of this.#waiting) {
      if (!this.#hasRoom) return
      start()
    }
  }

  #measure(): void {
    const nowMs = this.#world.clock.monotonicMs()
    const excess = Math.max(0, this.#running + this.#waiting.size - lanes)
    const addedMs = (excess - toleratedExcess) * (nowMs - this.#measuredMs)
    this.#measuredMs = nowMs
    this.#pressureMs = Math.min(pressureMs.max, Math.max(0, this.#pressureMs + addedMs))
    this.#isLifted = this.#pressureMs > (this.#isLifted ? 0 : pressureMs.lifts)
  }
}
