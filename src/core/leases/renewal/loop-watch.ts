import { untilTickMs } from '../../contracts/beat.ts'
import type { Timer, World } from '../../contracts/world.ts'

/** A period in which an event loop did not run. */
export interface LoopStall {
  readonly lengthMs: number
  readonly endMs: number
}

/** Shorter delays are normal for an event loop. */
const minStallMs = 100
const stallsKept = 16
/** A stall is measured to within one interval. That must be a small part of the shortest TTL. */
const intervalsMs = { long: 1_000, short: 250 }
const longTtlMs = 10_000

/** Detects stalls of its event loop, by a timer that fires late. It keeps the most recent ones. */
export class LoopWatch {
  readonly #world: World
  #intervalMs: number
  readonly #onTick: (nowMs: number) => void
  readonly #onStall: (stall: LoopStall) => void
  #stalls: LoopStall[] = []
  #tickedMs = 0
  #dueMs = 0
  #timer: Timer | undefined

  constructor(
    world: World,
    options: {
      readonly maxIntervalMs?: number
      /** Called at each tick, which shows that the loop is alive. */
      readonly onTick: (nowMs: number) => void
      readonly onStall?: (stall: LoopStall) => void
    },
  ) {
    this.#world = world
    this.#intervalMs = Math.min(intervalsMs.long, options.maxIntervalMs ?? Infinity)
    this.#onTick = options.onTick
    this.#onStall = options.onStall ?? (() => {})
  }

  /** Starts watching, closely enough for a lease with this TTL. */
  start(ttlMs = Infinity): void {
    if (ttlMs < longTtlMs && this.#intervalMs > intervalsMs.short) {
      this.#intervalMs = intervalsMs.short
      this.#timer?.cancel()
      if (this.#timer !== undefined) this.#tick()
    }
    if (this.#timer !== undefined) return
    this.#tickedMs = this.#world.clock.monotonicMs()
    this.#onTick(this.#tickedMs)
    this.#arm()
  }

  stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }

  /** The longest stall that ended after `sinceMs`, including one that the timer has not noticed yet. */
  longestSince(sinceMs: number): LoopStall | undefined {
    const nowMs = this.#world.clock.monotonicMs()
    const present = this.#timer === undefined ? undefined : this.#stallUntil(nowMs)
    let longest: LoopStall | undefined
    for (const stall of [...this.#stalls, present])
      if (stall && stall.endMs > sinceMs && stall.lengthMs > (longest?.lengthMs ?? 0)) longest = stall
    return longest
  }

  #arm(): void {
    const delayMs = untilTickMs(this.#world.clock, this.#intervalMs)
    this.#dueMs = this.#tickedMs + delayMs
    this.#timer = this.#world.timers.after(delayMs, () => this.#tick())
  }

  #tick(): void {
    const nowMs = this.#world.clock.monotonicMs()
    const stall = this.#stallUntil(nowMs)
    this.#tickedMs = nowMs
    if (stall !== undefined) {
      this.#stalls = [...this.#stalls.slice(1 - stallsKept), stall]
      this.#onStall(stall)
    }
    this.#onTick(nowMs)
    this.#arm()
  }

  #stallUntil(nowMs: number): LoopStall | undefined {
    return nowMs - this.#dueMs < minStallMs ? undefined : { lengthMs: nowMs - this.#tickedMs, endMs: nowMs }
  }
}
