// Groups sorted pairs by key, and passes each key's values to `reduce` as an array or to `reduceStream` one by one.
import type { Pairs } from './chunk-format.ts'
import type { ChunkWriter } from './chunks.ts'
import type { AnyJob, Key } from './job-definition.ts'
import { notEmitted, shown, thrownAt } from './job-errors.ts'
import { snapshot } from '../../../core/base/snapshot.ts'

export interface ReducingParts {
  readonly job: AnyJob
  readonly params: unknown
  readonly writer: ChunkWriter
  readonly signal: AbortSignal
}

/** Runs one merge pass. Only the last pass calls `reduce`; earlier ones only call `combine`. */
export async function reduceAll(
  batches: AsyncIterable<Pairs>,
  { job, params, writer, signal }: ReducingParts,
  isLast: boolean,
): Promise<void> {
  const reduce = isLast ? job.reduce?.bind(job) : undefined
  const combine = job.combine?.bind(job)
  const isGrouped = reduce !== undefined || combine !== undefined
  // A `reduce` that declares only (key, values) and returns a value has misunderstood the API.
  const lacksEmit = reduce?.length === 2
  let key: Key = ''
  let values: unknown[] | undefined
  const emit = (result: unknown): void => writer.add(key, snapshot(result))
  const endKey = (): void => {
    if (values === undefined) return
    if (reduce === undefined) writer.add(key, values[0])
    else if (reduce(key, values, emit, params) !== undefined && lacksEmit) throw notEmitted('reduce')
  }
  /** Consumes pairs until the writer is full. Returns the index at which it stopped. */
  const take = (pairs: Pairs, from: number): number => {
    let at = from
    for (; at < pairs.keys.length && !writer.isFull; at++) {
      if (values === undefined || !isGrouped || pairs.keys[at] !== key) {
        endKey()
        key = pairs.keys[at] as Key
        values = [pairs.values[at]]
      } else if (combine === undefined) values.push(pairs.values[at])
      else values[0] = combine(values[0], pairs.values[at])
    }
    return at
  }
  const withKeyInErrors = <T>(work: () => T): T => {
    try {
      return work()
    } catch (error) {
      throw thrownAt(`key ${shown(key)}`, error)
    }
  }
  for await (const pairs of batches) {
    signal.throwIfAborted()
    for (let at = 0; at < pairs.keys.length;) {
      at = withKeyInErrors(() => take(pairs, at))
      if (writer.isFull) await writer.flush()
    }
  }
  withKeyInErrors(endKey)
}

/** Calls `reduceStream` for each key, with an iterable that fetches the key's values on demand. */
export async function streamAll(batches: AsyncIterator<Pairs>, parts: ReducingParts): Promise<void> {
  const { job, params, writer } = parts
  const cursor = new PairCursor(batches, parts)
  for (await cursor.settle(); cursor.key !== undefined;) {
    const { key } = cursor
    let isOver = false
    const emit = (result: unknown): void => {
      if (isOver) throw new Error('emit was called after reduceStream had ended')
      writer.add(key, snapshot(result))
    }
    async function* values(): AsyncGenerator {
      for (;;) {
        if (cursor.isUnsettled) await cursor.settle()
        if (isOver || cursor.key !== key) return
        yield cursor.take()
      }
    }
    try {
      const returned: unknown = await job.reduceStream?.(key, values(), emit, params)
      if (returned !== undefined && job.reduceStream?.length === 2) throw notEmitted('reduceStream')
    } catch (error) {
      // If a fetch failed, throw that error, whatever the function turned it into.
      await cursor.settle()
      throw thrownAt(`key ${shown(key)}`, error)
    }
    isOver = true
    // Skip the key's remaining values, since the function may have left its loop early.
    for (await cursor.settle(); cursor.key === key;) {
      cursor.take()
      if (cursor.isUnsettled) await cursor.settle()
    }
  }
}

/** Steps through batches of pairs. It is "unsettled" when it must flush the writer or fetch a batch to go on. */
class PairCursor {
  readonly #batches: AsyncIterator<Pairs>
  readonly #parts: ReducingParts
  #pairs: Pairs | undefined = { keys: [], values: [] }
  #at = 0
  #settling: Promise<void> | undefined

  constructor(batches: AsyncIterator<Pairs>, parts: ReducingParts) {
    this.#batches = batches
    this.#parts = parts
  }

  /** The key of the next pair, valid after `settle`. Undefined at the end. */
  get key(): Key | undefined {
    return this.#pairs?.keys[this.#at]
  }

  get isUnsettled(): boolean {
    return this.#settling !== undefined || this.#at === this.#pairs?.keys.length || this.#parts.writer.isFull
  }

  take(): unknown {
    return this.#pairs?.values[this.#at++]
  }

  /** Flushes a full writer, and fetches the next batch if this one is used up. Keeps rejecting after a failure. */
  async settle(): Promise<void> {
    if (!this.isUnsettled) return
    await (this.#settling ??= this.#advance())
    this.#settling = undefined
  }

  async #advance(): Promise<void> {
    const { writer, signal } = this.#parts
    signal.throwIfAborted()
    if (writer.isFull) await writer.flush()
    if (this.#at !== this.#pairs?.keys.length) return
    const next = await this.#batches.next()
    this.#pairs = next.done === true ? undefined : next.value
    this.#at = 0
  }
}
