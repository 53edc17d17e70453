import { withTurn } from '../../core/block/with-turn.ts'
import { untilAborted } from '../../core/contracts/waiting.ts'
import { equalBytes, bytesFromText, textFromBytes } from '../../core/base/bytes.ts'
import { AlthingError, isAlthingError, refusal, retryableConflict } from '../../core/contracts/errors.ts'
import type { KeyValue, Operation, ReadOptions, Store } from '../../core/contracts/store.ts'
import { type Codec, jsonCodec } from '../../core/store/codecs.ts'
import { type Change, compareAndWrite, type WriteOptions } from '../../core/block/compare-and-write.ts'
import { assertKnownOptions, callOptions, readNames, writeNames } from '../../core/contracts/known-options.ts'

/** A validator that implements Standard Schema 1 (https://standardschema.dev), such as Zod, Valibot or ArkType. */
export interface ValueSchema<T> {
  readonly '~standard': {
    readonly validate: (value: unknown) => SchemaResult<T> | Promise<SchemaResult<T>>
  }
}

type SchemaResult<T> =
  | { readonly value: T; readonly issues?: undefined }
  | { readonly issues: readonly { readonly message: string }[] }

/** Options for `atomics.value`. */
export interface AtomicOptions<T> {
  /** Converts values to and from bytes. Default: JSON. */
  readonly codec?: Codec<T>
  /** Validates the value. An invalid write throws `invalid-argument`, and an invalid read throws `corrupt`. */
  readonly schema?: ValueSchema<T>
}

/** An atomic value together with its revision. */
export interface AtomicState<T> {
  readonly value: T
  /** The store revision at which the value was written. */
  readonly revision: number
}

/** What an {@link AtomicValue} needs from the service that created it. */
export interface AtomicContext {
  readonly store: Store
  readonly name: string
  readonly key: string
  /** Throws `closed` if the service has been closed. */
  assertOpen(): void
  /** Watches the key and yields its values, decoded by `read`. */
  follow<S>(read: (kv: KeyValue | undefined) => S, signal: AbortSignal | undefined): AsyncIterable<S>
}

/** A named value shared between processes, with linearizable updates. It is `undefined` until set. */
export class AtomicValue<T> {
  readonly name: string
  readonly #context: AtomicContext
  readonly #codec: Codec<T>
  readonly #comparable: (bytes: Uint8Array) => Uint8Array
  readonly #schema: ValueSchema<T> | undefined

  constructor(context: AtomicContext, options: AtomicOptions<T>) {
    this.name = context.name
    this.#context = context
    this.#codec = options.codec ?? (jsonCodec as Codec<T>)
    this.#comparable = options.codec === undefined ? withoutDateMarks : (bytes) => bytes
    this.#schema = options.schema
  }

  /** Returns the value, or `undefined` if it is not set. Throws `corrupt` if it cannot be decoded or validated. */
  async get(options?: ReadOptions): Promise<T | undefined> {
    return (await this.state(options))?.value
  }

  /** Like {@link get}, but also returns the revision, for {@link setIfRevision}. */
  async state(options?: ReadOptions): Promise<AtomicState<T> | undefined> {
    options = callOptions(options, readNames)
    const { store, key } = this.#context
    this.#context.assertOpen()
    const kv = (await store.range({ key }, options)).kvs[0]
    return kv === undefined ? undefined : { value: await this.#decode(kv), revision: kv.modRevision }
  }

  /** Writes the value and returns its revision. Throws `invalid-argument` if it cannot be validated or encoded. */
  async set(value: T, options?: WriteOptions): Promise<number> {
    const write = await this.#putOperation(value)
    return (await this.#change(() => ({ write, result: undefined }), options)).revision
  }

  /**
   * Writes `next` if the stored bytes equal those of `expected`, and returns whether it did. Pass `undefined`
   * to expect an unset value.
   */
  async compareAndSet(expected: T | undefined, next: T, options?: WriteOptions): Promise<boolean> {
    const expectedBytes = expected === undefined ? undefined : this.#codec.encode(expected)
    const write = await this.#putOperation(next)
    const { result } = await this.#change((found) => {
      const isExpected =
        found === undefined || expectedBytes === undefined
          ? found === expectedBytes
          : equalBytes(this.#comparable(found.value), this.#comparable(expectedBytes))
      return isExpected ? { write, result: true } : { result: false }
    }, options)
    return result
  }

  /**
   * Writes `next` if the value is still at `revision` (0 for unset), and returns whether it did. Unlike
   * {@link compareAndSet}, this detects a change that was later undone.
   */
  async setIfRevision(revision: number, next: T, options?: WriteOptions): Promise<boolean> {
    const write = await this.#putOperation(next)
    const { result } = await this.#change(
      (found) => ((found?.modRevision ?? 0) === revision ? { write, result: true } : { result: false }),
      options,
    )
    return result
  }

  /**
   * Atomically replaces the value with the result of `change`, and returns it. Under contention `change` runs
   * again, so it must have no side effects.
   * @throws `conflict` after 100 attempts.
   */
  async update(change: (current: T | undefined) => T | Promise<T>, options: WriteOptions = {}): Promise<T> {
    options = callOptions(options, writeNames)
    const { store, key } = this.#context
    return await withTurn(store, async (turn) => {
      for (let attempt = 0; attempt < maxUpdates; attempt++) {
        const state = await this.state({ signal: options.signal, timeoutMs: options.timeoutMs })
        const next = await change(state?.value)
        if (await this.setIfRevision(state?.revision ?? 0, next, options)) return next
        await untilAborted(turn(`update ${key}`), options.signal)
      }
      throw retryableConflict(
        `could not update atomic value "${this.name}" in ${maxUpdates} attempts because of concurrent writes`,
        { name: this.name },
      )
    })
  }

  /** Deletes the value. Returns `false` if it was not set. */
  async delete(options?: WriteOptions): Promise<boolean> {
    const { key } = this.#context
    const { result } = await this.#change(
      (found) => (found === undefined ? { result: false } : { write: { op: 'delete', key }, result: true }),
      options,
    )
    return result
  }

  /**
   * Yields the current state, then each change. A slow reader skips to the latest. Throws `corrupt` if a
   * value cannot be decoded or validated.
   */
  async *changes(options: { readonly signal?: AbortSignal } = {}): AsyncIterable<AtomicState<T> | undefined> {
    assertKnownOptions(options, ['signal'])
    for await (const { kv } of this.#context.follow((kv) => ({ kv }), options.signal))
      yield kv && { value: await this.#decode(kv), revision: kv.modRevision }
  }

  async #change<R>(
    change: Change<R>,
    options: WriteOptions = {},
  ): Promise<{ readonly result: R; readonly revision: number }> {
    options = callOptions(options, writeNames)
    const { store, key } = this.#context
    this.#context.assertOpen()
    return await compareAndWrite(store, key, change, options)
  }

  async #putOperation(value: T): Promise<Operation> {
    const checked = await this.#validate(value, (why) =>
      refusal('invalid-argument', `the value for "${this.name}" does not fit its schema: ${why}`, {
        field: 'value',
      }),
    )
    try {
      return { op: 'put', key: this.#context.key, value: this.#codec.encode(checked) }
    } catch (cause) {
      if (isAlthingError(cause)) throw cause
      throw new AlthingError(
        'invalid-argument',
        `the value for "${this.name}" cannot be encoded: ${String(cause)}`,
        { outcome: 'none', cause, details: { field: 'value' } },
      )
    }
  }

  async #decode(kv: KeyValue): Promise<T> {
    const corrupt = (why: string, cause?: unknown): AlthingError =>
      new AlthingError('corrupt', `the stored atomic value "${this.name}" is invalid: ${why}`, {
        outcome: 'none',
        cause,
        details: { key: kv.key },
      })
    let value: T
    try {
      value = this.#codec.decode(kv.value)
    } catch (cause) {
      throw corrupt(String(cause), cause)
    }
    return await this.#validate(value, corrupt)
  }

  async #validate(value: T, errorFor: (why: string) => AlthingError): Promise<T> {
    if (this.#schema === undefined) return value
    const result = await this.#schema['~standard'].validate(value)
    if (result.issues === undefined) return result.value
    throw errorFor(result.issues.map((issue) => issue.message).join('; '))
  }
}

const maxUpdates = 100

/** Drops the whitespace with which our JSON codec marks a `Date`, so that it equals the same date stored as text. */
function withoutDateMarks(json: Uint8Array): Uint8Array {
  return bytesFromText(textFromBytes(json).replaceAll('" \t', '"'))
}
