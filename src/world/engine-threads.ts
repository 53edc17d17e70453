import { performance } from 'node:perf_hooks'
import { InOrder } from '../core/base/in-order.ts'
import type { FoundRecords } from '../core/contracts/world.ts'

export interface RecordReader {
  /** Reads on the event loop. */
  readonly now: (key: string) => Uint8Array | undefined
  /** Reads on a thread of the pool. */
  readonly later: (keys: readonly string[]) => Promise<FoundRecords>
}

/** A read from the page cache takes less than this. Handing it to a thread would cost more than it saves. */
const cachedReadMs = 0.06
/**
 * Once slow reads have blocked the loop for this long in total, threads take over for `threadsForMs`. One slow read
 * is not enough, since the process may just have been preempted.
 */
const maxOverrunMs = 4
const threadsForMs = 100
const slowForMs = 2_000
/** A read of this many keys is split between two threads. */
const minSplitKeys = 8

/**
 * Schedules the LevelDB reads and writes of one disk. They share Node's four pool threads with the log's syncs, so
 * they use at most three: one for writes and two for reads.
 */
export class EngineThreads {
  /** Writes have their own lane, because one can wait long for a compaction. */
  readonly writes = new InOrder()
  readonly #reads: [InOrder, InOrder] = [new InOrder(), new InOrder()]
  readonly #nowMs: () => number
  #overrunMs = 0
  #slowAtMs = Number.NEGATIVE_INFINITY

  constructor(nowMs: () => number = () => performance.now()) {
    this.#nowMs = nowMs
  }

  get isSlow(): boolean {
    return this.#nowMs() < this.#slowAtMs + slowForMs
  }

  /** Reads on the event loop, and adds up how much slower than the page cache the recent reads were. */
  readOne(key: string, reader: RecordReader): Uint8Array | undefined {
    const startMs = this.#nowMs()
    const record = reader.now(key)
    const endMs = this.#nowMs()
    this.#overrunMs = Math.max(
      0,
      this.#overrunMs + Math.min(maxOverrunMs / 3, endMs - startMs) - cachedReadMs,
    )
    if (this.#overrunMs > maxOverrunMs) {
      this.#overrunMs = 0
      this.#slowAtMs = endMs
    }
    return record
  }

  /** Reads on the event loop while reads are fast, and on threads while they wait for the disk. */
  read(keys: readonly string[], reader: RecordReader): FoundRecords | Promise<FoundRecords> {
    const records: (Uint8Array | undefined)[] = []
    for (const key of keys) {
      if (this.#nowMs() < this.#slowAtMs + threadsForMs)
        return this.#readRest(records, keys.slice(records.length), reader)
      records.push(this.readOne(key, reader))
    }
    return records
  }

  async #readRest(first: FoundRecords, keys: readonly string[], reader: RecordReader): Promise<FoundRecords> {
    const half = keys.length >> 1
    const parts = keys.length < minSplitKeys ? [keys] : [keys.slice(0, half), keys.slice(half)]
    const reads = parts.map((part) => {
      // The two lanes take turns.
      this.#reads.reverse()
      return this.#reads[0].run(() => reader.later(part))
    })
    return first.concat(...(await Promise.all(reads)))
  }
}
