import type { Clock } from '../../../core/contracts/world.ts'

/** A write that a disk took long to make durable. Times are milliseconds since 1970. */
export interface DiskStall {
  readonly node: string
  readonly startMs: number
  readonly endMs: number
}

/** Writes that are faster than this are normal for any disk. */
const noticedMs = 10
const maxStalls = 1_000

/** Remembers a node's latest slow disk writes, so that traces can show which requests waited for them. */
export class DiskStalls {
  readonly #clock: Clock
  readonly #node: string
  readonly #stalls: DiskStall[] = []

  constructor(clock: Clock, node: string) {
    this.#clock = clock
    this.#node = node
  }

  /** Records the duration of a write that has just ended. */
  add(ms: number): void {
    if (ms < noticedMs) return
    const endMs = this.#clock.wallMs()
    this.#stalls.push({ node: this.#node, startMs: endMs - ms, endMs })
    if (this.#stalls.length > maxStalls) this.#stalls.shift()
  }

  between(fromMs: number, toMs: number): readonly DiskStall[] {
    return this.#stalls.filter(({ startMs, endMs }) => endMs > fromMs && startMs < toMs)
  }
}
