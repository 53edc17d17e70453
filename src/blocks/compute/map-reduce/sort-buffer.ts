import { textHash } from '../../../core/base/text-hash.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import { dataText } from '../../../core/messages/message.ts'
import type { ChunkWriter, Segment } from './chunks.ts'
import type { AnyJob, Key } from './job-definition.ts'
import { keyOrder } from './key-order.ts'
import { snapshot } from './snapshot.ts'

/** Of a pair in the heap, beside its text. */
const overheadBytes = 80
const samples = 16

/** What `map` has emitted and is not written yet. */
export class SortBuffer {
  readonly emit: (key: Key, value: unknown) => void
  readonly #job: AnyJob
  readonly #keys: Key[] = []
  readonly #values: unknown[] = []
  readonly #places = new Map<Key, number>()
  #estimated = 0

  constructor(job: AnyJob) {
    this.#job = job
    const [keys, values, places] = [this.#keys, this.#values, this.#places]
    const combine = job.combine?.bind(job)
    const append = (key: Key, value: unknown): number => {
      if (typeof key !== 'string' && !Number.isFinite(key))
        throw invalidArgument('key', key, 'a text or a finite number')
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

  /** By a quarter since the last estimate, so a new one is due. */
  get hasGrown(): boolean {
    return this.#keys.length > 1.25 * this.#estimated
  }

  /** Estimated from a few pairs, since measuring each would cost as much as the job. */
  estimateBytes(): number {
    const { length } = this.#keys
    this.#estimated = length
    const step = Math.ceil(length / samples)
    let chars = 0
    for (let at = 0; at < length; at += step)
      chars += dataText([this.#keys[at], this.#values[at]], 'a value').length
    return length * overheadBytes + 2 * chars * step
  }

  /** Adds one sorted segment to each partition that has pairs, and empties the buffer. */
  async spill(writer: ChunkWriter, partitions: readonly Segment[][]): Promise<void> {
    const [keys, values] = [this.#keys, this.#values]
    this.#places.clear()
    const places = partitions.map(() => ({ keys: [] as Key[], values: [] as unknown[] }))
    const count = partitions.length
    for (let at = 0; at < keys.length; at++) {
      const key = keys[at] as Key
      const index =
        this.#job.partition === undefined
          ? (textHash(String(key)) >>> 0) % count
          : this.#job.partition(key, count)
      const partition = places[index]
      if (partition === undefined)
        throw invalidArgument('the result of partition', index, `a whole number from 0 to ${count - 1}`)
      partition.keys.push(key)
      partition.values.push(values[at])
    }
    for (const [index, partition] of places.entries()) {
      for (const at of keyOrder(partition.keys)) {
        writer.add(partition.keys[at], partition.values[at])
        if (writer.isFull) await writer.flush()
      }
      partitions[index]?.push(...(await writer.cut()))
    }
    keys.length = 0
    values.length = 0
    this.#estimated = 0
  }
}
