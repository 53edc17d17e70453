import { detached } from '../../core/base/async-context.ts'
import { bytesFromText, textFromBytes } from '../../core/base/bytes.ts'
import { deleteKey, hasDeleted } from '../../core/block/key-operations.ts'
import { AlthingError, asAlthingError, invalidArgument, refusal } from '../../core/contracts/errors.ts'
import { writeTxn } from '../../core/contracts/fenced-txn.ts'
import type { KeyValue, Operation, ReadOptions } from '../../core/contracts/store.ts'
import { abortedError, untilAborted } from '../../core/contracts/waiting.ts'
import type { Requirements } from '../../core/block/guarantees.ts'
import { keySegment } from '../../core/block/names.ts'
import { Service, type ServiceOptions } from '../../core/block/service.ts'
import { compareAndWrite, type WriteOptions } from '../../core/block/compare-and-write.ts'
import { assertKnownOptions, callOptions, readNames, writeNames } from '../../core/contracts/known-options.ts'

/** The engine guarantees that counters need. */
export const counterRequirements: Requirements = { recipe: 'counter', needs: ['linearizable', 'fencing'] }

/** The smallest value of a counter, which is a signed 64-bit integer. */
export const counterMin = -(2n ** 63n)
/** The largest value of a counter, which is a signed 64-bit integer. */
export const counterMax = 2n ** 63n - 1n

/** How many additions to one counter may wait for the write in flight. More are refused as `overloaded`. */
const maxWaiting = 10_000

interface Addition {
  readonly delta: bigint
  readonly done: PromiseWithResolvers<bigint>
}

/** This process's additions to one counter. Those that arrive during a write are batched into the next write. */
interface AdditionQueue {
  waiting: Addition[]
  isWriting: boolean
  lastWritten: KeyValue | undefined
}

/**
 * Named, linearizable 64-bit counters that start at 0. Available as `althing.counters`. Concurrent additions
 * from one process are batched into one write.
 */
export class Counters extends Service {
  readonly #queues = new Map<string, AdditionQueue>()

  constructor(options: ServiceOptions) {
    super('counters', counterRequirements, options)
  }

  /** Returns the counter's value, or 0 if it was never written. */
  async get(name: string, options?: ReadOptions): Promise<bigint> {
    options = callOptions(options, readNames)
    const key = counterKey(name)
    this.assertOpen()
    return valueOf((await this.store.range({ key }, options)).kvs[0])
  }

  /**
   * Atomically adds `delta` (default 1), and returns the new value. After an error with outcome `'unknown'`,
   * the addition may have happened.
   * @throws `invalid-argument` on overflow, `conflict` after 100 contended attempts, or `stale-token` if the
   * `fence` is no longer valid.
   *
   * @example
   * ```ts
   * const views = await althing.counters.add('views')
   * ```
   */
  async add(name: string, delta: bigint | number = 1n, options: WriteOptions = {}): Promise<bigint> {
    options = callOptions(options, writeNames)
    const key = counterKey(name)
    const by = integer('delta', delta)
    this.assertOpen()
    // An addition with a fence or its own timeout cannot share a write with others.
    if (options.fence !== undefined || options.timeoutMs !== undefined) {
      return (await compareAndWrite(this.store, key, (found) => added(key, found, by), options)).result
    }
    if (options.signal?.aborted === true) throw abortedError(options.signal)
    return await untilAborted(this.#enqueue(key, by), options.signal, unknownOutcome)
  }

  /** Sets the counter and returns its previous value. Throws `invalid-argument` unless it is a 64-bit integer. */
  async set(name: string, value: bigint | number, options: WriteOptions = {}): Promise<bigint> {
    options = callOptions(options, writeNames)
    const key = counterKey(name)
    const next = int64('value', value)
    this.assertOpen()
    const change = (found: KeyValue | undefined) => ({ write: put(key, next), result: valueOf(found) })
    return (await compareAndWrite(this.store, key, change, options)).result
  }

  /** Sets the counter to `next` if it equals `expected`, and returns whether it did. */
  async compareAndSet(
    name: string,
    expected: bigint | number,
    next: bigint | number,
    options: WriteOptions = {},
  ): Promise<boolean> {
    options = callOptions(options, writeNames)
    const key = counterKey(name)
    const from = int64('expected', expected)
    const to = int64('next', next)
    this.assertOpen()
    const change = (found: KeyValue | undefined) =>
      valueOf(found) === from ? { write: put(key, to), result: true } : { result: false }
    return (await compareAndWrite(this.store, key, change, options)).result
  }

  /** Deletes the counter, which resets it to 0. Returns `false` if it did not exist. */
  async delete(name: string, options?: WriteOptions): Promise<boolean> {
    options = callOptions(options, writeNames)
    const key = counterKey(name)
    this.assertOpen()
    return hasDeleted(await writeTxn(this.store, { then: [deleteKey(key)] }, options))
  }

  /**
   * Yields the current value, then each change, until `signal` fires or the service closes. A slow reader
   * skips to the latest.
   */
  changes(name: string, options: { readonly signal?: AbortSignal } = {}): AsyncIterable<bigint> {
    assertKnownOptions(options, ['signal'])
    return this.follow(counterKey(name), valueOf, options.signal)
  }

  #enqueue(key: string, delta: bigint): Promise<bigint> {
    let queue = this.#queues.get(key)
    if (queue === undefined) {
      queue = { waiting: [], isWriting: false, lastWritten: undefined }
      this.#queues.set(key, queue)
    }
    if (queue.waiting.length >= maxWaiting)
      throw refusal(
        'overloaded',
        `${maxWaiting} additions to ${key} are already queued; await some before adding more`,
      )
    const done = Promise.withResolvers<bigint>()
    queue.waiting.push({ delta, done })
    if (!queue.isWriting) void detached(() => this.#drain(key, queue))
    return done.promise
  }

  async #drain(key: string, queue: AdditionQueue): Promise<void> {
    queue.isWriting = true
    while (queue.waiting.length > 0) {
      const batch = queue.waiting
      queue.waiting = []
      try {
        await this.#writeBatch(key, queue, batch)
      } catch (error) {
        queue.lastWritten = undefined
        for (const { done } of batch) done.reject(asAlthingError(error))
      }
    }
    queue.isWriting = false
    // Forget the counter: other processes outdate the cached value, and there may be many counters.
    this.#queues.delete(key)
  }

  /** Writes a batch at once. Each caller gets its own running sum, and only overflowing additions are refused. */
  async #writeBatch(key: string, queue: AdditionQueue, batch: readonly Addition[]): Promise<void> {
    const change = (found: KeyValue | undefined) => {
      let value = valueOf(found)
      const sums = batch.map(({ delta }) => {
        if (!isInRange(value + delta)) return undefined
        value += delta
        return value
      })
      return { write: put(key, value), result: { sums, value } }
    }
    const { result, revision } = await compareAndWrite(this.store, key, change, {}, queue.lastWritten)
    const { sums, value } = result
    queue.lastWritten = { ...unusedFields, key, value: encode(value), modRevision: revision }
    for (const [index, { delta, done }] of batch.entries()) {
      const sum = sums[index]
      if (sum === undefined) done.reject(outOfRange(delta))
      else done.resolve(sum)
    }
  }
}

/** Fills the fields of a cached `KeyValue` that a compare-and-write does not look at. */
const unusedFields = { createRevision: 0, version: 0, lease: 0 }

function counterKey(name: string): string {
  return `/althing/counters/${keySegment('name', name)}`
}

function added(key: string, kv: KeyValue | undefined, delta: bigint): { write: Operation; result: bigint } {
  const result = valueOf(kv) + delta
  if (!isInRange(result)) throw outOfRange(delta)
  return { write: put(key, result), result }
}

function put(key: string, value: bigint): Operation {
  return { op: 'put', key, value: encode(value) }
}

function encode(value: bigint): Uint8Array {
  return bytesFromText(value.toString())
}

function valueOf(kv: KeyValue | undefined): bigint {
  if (kv === undefined) return 0n
  const text = textFromBytes(kv.value)
  if (/^-?\d{1,19}$/.test(text)) return BigInt(text)
  throw refusal('corrupt', `the counter at ${kv.key} does not hold an integer`, { key: kv.key })
}

function integer(field: string, value: bigint | number): bigint {
  if (typeof value === 'bigint') return value
  if (Number.isSafeInteger(value)) return BigInt(value)
  throw invalidArgument(field, value, 'a whole number: a bigint, or a number within 2^53')
}

function isInRange(value: bigint): boolean {
  return value >= counterMin && value <= counterMax
}

function int64(field: string, given: bigint | number): bigint {
  const value = integer(field, given)
  if (isInRange(value)) return value
  throw invalidArgument(field, value, 'a signed 64-bit integer')
}

function outOfRange(delta: bigint): AlthingError {
  return invalidArgument('delta', delta, 'an amount that keeps the counter within 64 bits')
}

/** The error for an aborted addition, which may still be written with its batch. */
function unknownOutcome(signal: AbortSignal): AlthingError {
  return new AlthingError('aborted', 'the call was aborted by its signal', {
    outcome: 'unknown',
    cause: signal.reason,
  })
}
