import { detached } from '../../../core/base/async-context.ts'
import { untilTickMs } from '../../../core/contracts/beat.ts'
import type { Timer, World } from '../../../core/contracts/world.ts'

const everyMs = 20
/** While nothing is traced, only a block that delays the next request matters. Up to this much of it is missed. */
const idleEveryMs = 250
const idleAfterMs = 500
/** Shorter delays are those of any busy process. */
const noticedMs = 10
const maxBlocks = 256
/** In the attributes of one span. */
const maxNamed = 20
/** What came during a block is begun so long after it at most. */
const backlogMs = 50
/** A request may have waited so long to be begun. */
const beforeMs = 60_000

interface Block {
  readonly startMs: number
  readonly endMs: number
}

/** When the event loop of this process was blocked lately: a timer that comes late tells. */
export class LoopBlocks {
  readonly #world: Pick<World, 'clock' | 'timers'>
  readonly #blocks: Block[] = []
  #dueMs: number
  #timer: Timer | undefined
  #operations = 0
  #idleFromMs = -Infinity

  constructor(world: Pick<World, 'clock' | 'timers'>) {
    this.#world = world
    this.#dueMs = Number.POSITIVE_INFINITY
  }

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

  /** A traced operation has begun. The loop is watched closely until it ends. */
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

  /** Those between the two moments, the latest first: `AT+FOR` in milliseconds, from the first moment on. Empty where there were none. */
  between(startMs: number, endMs: number): string {
    // The timer of a block that has just ended is still to come.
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
