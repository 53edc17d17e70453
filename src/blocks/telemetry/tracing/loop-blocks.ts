import { detached } from '../../../core/base/async-context.ts'
import { untilTickMs } from '../../../core/contracts/beat.ts'
import type { Timer, World } from '../../../core/contracts/world.ts'

/** How often the loop is checked while operations are traced, and for `idleAfterMs` after the last one. */
const everyMs = 20
/** The slower check while nothing is traced. It may miss this much of a block that delays the next request. */
const idleEveryMs = 250
const idleAfterMs = 500
/** Shorter delays are normal in any busy process. */
const noticedMs = 10
const maxBlocks = 256
/** The most blocks that one span's attribute lists. */
const maxNamed = 20
/** A request that arrived during a block starts at most this long after the block. */
const backlogMs = 50
/** How far before a span's start a block is counted, since the request may have waited that long. */
const beforeMs = 60_000

interface Block {
  readonly startMs: number
  readonly endMs: number
}

/** Records when this process's event loop was recently blocked, by measuring how late a timer fires. */
export class LoopBlocks {
  readonly #world: Pick<World, 'clock' | 'timers'>
  readonly #blocks: Block[] = []
  /** When the timer should fire. */
  #dueMs = Number.POSITIVE_INFINITY
  #timer: Timer | undefined
  #operations = 0
  #idleFromMs = -Infinity

  constructor(world: Pick<World, 'clock' | 'timers'>) {
    this.#world = world
  }

  /** Checks the loop now, and then regularly. */
  start(): void {
    const { clock, timers } = this.#world
    const nowMs = clock.monotonicMs()
    if (nowMs - this.#dueMs >= noticedMs) this.#blocks.push({ startMs: this.#dueMs, endMs: nowMs })
    if (this.#blocks.length > maxBlocks) this.#blocks.shift()
    const isIdle = this.#operations === 0 && nowMs >= this.#idleFromMs
    const delayMs = isIdle ? untilTickMs(clock, idleEveryMs) : everyMs
    this.#dueMs = nowMs + delayMs
    this.#timer = timers.after(delayMs, () => this.start())
  }

  /** Notes that a traced operation has begun. The loop is checked frequently until it ends. */
  began(nowMs: number): void {
    this.#operations++
    if (this.#timer === undefined || this.#dueMs <= nowMs + everyMs) return
    this.#timer.cancel()
    detached(() => this.start())
  }

  ended(nowMs: number): void {
    this.#operations--
    this.#idleFromMs = nowMs + idleAfterMs
  }

  stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    this.#dueMs = Number.POSITIVE_INFINITY
  }

  /** Lists the blocks that delayed a span, latest first, as `START+LENGTH` in milliseconds from `startMs`. */
  between(startMs: number, endMs: number): string {
    // Include a block that has only just ended, whose timer has not fired yet.
    const latest = { startMs: this.#dueMs, endMs: this.#world.clock.monotonicMs() }
    const found: string[] = []
    const add = (block: Block): void => {
      const fromMs = Math.max(block.startMs, startMs - beforeMs)
      const forMs = Math.min(block.endMs, endMs) - fromMs
      if (forMs >= 1) found.push(`${Math.round(fromMs - startMs)}+${Math.round(forMs)}`)
    }
    if (latest.endMs - latest.startMs >= noticedMs) add(latest)
    for (let at = this.#blocks.length - 1; at >= 0 && found.length < maxNamed; at--) {
      const block = this.#blocks[at] as Block
      if (block.endMs <= startMs - backlogMs) break
      add(block)
    }
    return found.join(' ')
  }
}
