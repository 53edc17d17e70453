import { textHash } from '../../../core/base/text-hash.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import { type Chunk, type Pairs, taskJson } from './chunk-format.ts'
import type { ChunkWriter, Segment } from './chunks.ts'
import { type Column, copyItems, itemAt, lengthOf, textsOf } from './column.ts'
import type { AnyJob, Key } from './job-definition.ts'
import { keyOrder } from './key-order.ts'
import { snapshot } from '../../../core/base/snapshot.ts'

/** The estimated heap cost of a key or a value, in addition to its text. */
const overheadBytes = 40
const samples = 16
/** This many pairs are still in the CPU cache when they are distributed to partitions. */
const maxFresh = 8_192

/** Buffers the pairs that `map` emits, until they are partitioned, sorted and written. */
export class SortBuffer {
  readonly emit: (key: Key, value: unknown) => void
  readonly #job: AnyJob
  /** Pairs not yet distributed to partitions. With `combine`, all pairs stay here until they are written. */
  readonly #fresh: Pairs = { keys: [], values: [] }
  readonly #indexByKey = new Map<Key, number>()
  readonly #partitioned: Chunk[][]
  #partitionedBytes = 0
  #pairsAtLastEstimate = 0

  constructor(job: AnyJob, partitions: number) {
    this.#job = job
    this.#partitioned = Array.from({ length: partitions }, () => [])
    const { keys, values } = this.#fresh
    const places = this.#indexByKey
    const combine = job.combine?.bind(job)
    const append = (key: Key, value: unknown): number => {
      if (typeof key !== 'string' && !Number.isFinite(key))
        throw invalidArgument('key', key, 'a string or a finite number')
      values.push(snapshot(value))
      return keys.push(key) - 1
    }
    this.emit =
      combine === undefined
        ? append
        : (key, value) => {
            const place = places.get(key)
            if (place === undefined) places.set(key, append(key, value))
            else values[place] = combine(values[place], snapshot(value))
          }
  }

  /** True if the buffer has grown by a quarter since its size was last estimated. */
  get hasGrown(): boolean {
    return this.#fresh.keys.length > 1.25 * this.#pairsAtLastEstimate
  }

  /** Compacts the buffer and estimates its size by sampling. Measuring each pair would cost as much as the job. */
  compactAndMeasure(): number {
    const { keys, values } = this.#fresh
    this.#pairsAtLastEstimate = keys.length
    const freshBytes = bytesOf(keys) + bytesOf(values)
    if (this.#job.combine !== undefined || keys.length < maxFresh) return this.#partitionedBytes + freshBytes
    this.#partition(true)
    return this.#partitionedBytes
  }

  /** Adds one sorted segment to each partition that has pairs, and empties the buffer. */
  async spill(writer: ChunkWriter, partitions: readonly Segment[][]): Promise<void> {
    this.#indexByKey.clear()
    this.#partition(false)
    for (const [index, chunks] of this.#partitioned.entries()) {
      const pairs: Pairs = { keys: [], values: [] }
      for (const { keys, values } of chunks.splice(0)) {
        copyItems(keys, pairs.keys)
        copyItems(values, pairs.values)
      }
      const order = keyOrder(pairs.keys)
      for (let at = 0; at < order.length; await writer.flush()) at = fill(writer, pairs, order, at)
      partitions[index]?.push(...(await writer.cut()))
    }
    this.#partitionedBytes = 0
    this.#pairsAtLastEstimate = 0
  }

  /** Moves the fresh pairs into their partitions. If they stay in memory (`isKept`), their strings are joined. */
  #partition(isKept: boolean): void {
    const { keys, values } = this.#fresh
    const shares = this.#partitioned.map((): Pairs => ({ keys: [], values: [] }))
    const count = shares.length
    for (let at = 0; at < keys.length; at++) {
      const key = keys[at] as Key
      const index =
        this.#job.partition === undefined
          ? (textHash(String(key)) >>> 0) % count
          : this.#job.partition(key, count)
      const share = shares[index]
      if (share === undefined)
        throw invalidArgument('the result of partition', index, `a whole number from 0 to ${count - 1}`)
      share.keys.push(key)
      share.values.push(values[at])
    }
    keys.length = 0
    values.length = 0
    for (const [index, share] of shares.entries()) {
      const chunk = isKept ? { keys: compact(share.keys), values: compact(share.values) } : share
      this.#partitioned[index]?.push(chunk)
      if (isKept) this.#partitionedBytes += bytesOf(chunk.keys) + bytesOf(chunk.values)
    }
  }
}

/** Adds pairs in sorted order until the writer is full. Returns the position at which it stopped. */
function fill(writer: ChunkWriter, { keys, values }: Pairs, order: Uint32Array, from: number): number {
  let place = from
  for (; place < order.length && !writer.isFull; place++) {
    const at = order[place] as number
    writer.add(keys[at] as Key, values[at])
  }
  return place
}

function compact<T>(items: readonly T[]): Column<T> {
  return textsOf(items) ?? items
}

/** Estimates a column's heap size. Joined strings count as separate ones, since they are sliced later. */
function bytesOf(column: Column): number {
  const length = lengthOf(column)
  if ('text' in column) return length * overheadBytes + 2 * column.text.length
  const step = Math.ceil(length / samples)
  let chars = 0
  for (let at = 0; at < length; at += step) {
    const item = itemAt(column, at)
    chars += typeof item === 'string' ? item.length : taskJson('a value', [item]).length
  }
  return length * overheadBytes + 2 * chars * step
}
