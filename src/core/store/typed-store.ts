import { type Listing, pagedListing } from '../contracts/listing.ts'
import { assertKnownOptions, callOptions, readNames } from '../contracts/known-options.ts'
import { BurstTracker, type PendingCall } from '../admission/burst-tracker.ts'
import { withTurn } from '../block/with-turn.ts'
import { settledWithin, untilAborted } from '../contracts/waiting.ts'
import { writeTxn } from '../contracts/fenced-txn.ts'
import { prefixEnd } from '../base/bytes.ts'
import type { Duration } from '../base/duration.ts'
import { errorText } from '../base/error-text.ts'
import { durationArgument } from '../contracts/duration-argument.ts'
import { AlthingError, invalidArgument, isAlthingError, refusal } from '../contracts/errors.ts'
import { refuseOwn } from '../contracts/own-names.ts'
import { traceMethods } from '../contracts/tracing.ts'
import type {
  CallOptions,
  Compare,
  CompareOp,
  KeyRange,
  KeyValue,
  LeaseId,
  Operation,
  ReadOptions,
  ReplicaOptions,
  Siblings,
  Store,
  TxnReply,
  TxnRequest,
  WatchEvent,
  WriteOptions,
} from '../contracts/store.ts'
import type { Clock, Timers } from '../contracts/world.ts'
import { withArgumentName } from './argument-names.ts'
import { type Codec, plainCodec } from './codecs.ts'
import { keyFrom, storedKeyFrom, textOfKey } from './keys.ts'
import { sparingOwnKeys } from './own-keys.ts'
import { untilClosed } from './until-closed.ts'

const maxUpdateAttempts = 100
const updateTimeoutMs = 5_000

const writeOptionNames = ['fence', 'session', 'quorum', 'replaces', 'signal', 'timeoutMs']
const deleteOptionNames = ['ifRevision', ...writeOptionNames]
const putOptionNames = ['lease', ...deleteOptionNames]
const getOptionNames = ['revision', ...readNames]
const listOptionNames = ['limit', 'order', 'from', 'skipCount', ...getOptionNames]

type StoreWriteOptions = ReplicaOptions & WriteOptions

/** A key with its decoded value and revisions. */
export interface Item<Value> {
  readonly key: string
  readonly value: Value
  /** The revision at which the key was most recently created. */
  readonly createRevision: number
  /** The revision of the key's last change. */
  readonly modRevision: number
  /** The number of writes since the key was created, starting at 1. */
  readonly version: number
  /** The lease that the key is attached to, or 0 for none. */
  readonly lease: LeaseId
}

/** Options for `store.put`. */
export interface PutOptions extends StoreWriteOptions {
  /** Attaches the key to a lease. The key is deleted when the lease ends. */
  readonly lease?: LeaseId
  /**
   * Writes only if the key's `modRevision` equals this, and otherwise fails with `conflict`. Pass 0 to
   * require that the key does not exist.
   */
  readonly ifRevision?: number
}

/** Options for `store.delete`. */
export interface DeleteOptions extends StoreWriteOptions {
  /** Deletes only if the key's `modRevision` equals this, and otherwise fails with `conflict`. */
  readonly ifRevision?: number
}

/** Options for `store.list`. */
export interface ListOptions extends ReadOptions {
  /** The maximum number of items in a page. */
  readonly limit?: number
  /** The sort order of the keys. Default `'ascending'`. */
  readonly order?: 'ascending' | 'descending'
  /** Reads the keys as they were at this revision. Default: the latest. */
  readonly revision?: number
  /** The key to start at (inclusive), for pagination. In descending order, it is the greatest key. */
  readonly from?: string
  /**
   * Skips the total, which can cost far more than the page on PostgreSQL. `count` is then the number of
   * returned items. Default false.
   */
  readonly skipCount?: boolean
}

/** One page of items from `store.list`. */
export interface List<Value> {
  readonly items: readonly Item<Value>[]
  /** The number of matching keys, starting at `from` and ignoring `limit`, unless `skipCount` is set. */
  readonly count: number
  /** True if more keys match than were returned. */
  readonly more: boolean
  /** The store revision at which the items were read. */
  readonly revision: number
}

/** A change reported by a watch. A `resync` replaces missed changes with all current items. */
export type Change<Value> =
  | { readonly type: 'put'; readonly item: Item<Value>; readonly previous?: Item<Value> }
  | {
      readonly type: 'delete'
      readonly key: string
      readonly revision: number
      readonly previous?: Item<Value>
    }
  /** Changes since `fromRevision` were compacted. Replace your state with `items`, read at `revision`. */
  | {
      readonly type: 'resync'
      readonly items: readonly Item<Value>[]
      readonly fromRevision: number
      readonly revision: number
    }

/** Options for `store.watch` and `store.watchPrefix`. */
export interface WatchOptions {
  /** The first revision to report. Default: only changes made after the watch starts. */
  readonly fromRevision?: number
  /** Includes the previous value with each change. Default false. */
  readonly previous?: boolean
  /** Ends the watch. */
  readonly signal?: AbortSignal
}

/** What a condition of a {@link Transaction} compares. */
export interface Condition {
  readonly key: string
  readonly target: 'value' | 'version' | 'createRevision' | 'modRevision' | 'lease'
  readonly op: CompareOp
  readonly value: unknown
}

/**
 * A key-value store with string keys and typed values. Reads and writes are linearizable by default. Calls
 * reject with an `AlthingError`, whose code is `corrupt` if a value cannot be decoded. Keys under `/althing/` belong
 * to the blocks, and are read-only here.
 */
export class TypedStore<Value = unknown> {
  /** The low-level store, whose keys and values are bytes. */
  readonly raw: Store
  readonly #codec: Codec<Value>
  readonly #clock: Clock | undefined
  readonly #timers: Timers | undefined
  readonly #beforePut: (() => void) | undefined
  #updates: BurstTracker | undefined

  /**
   * Wraps a raw store. With `clock`, the timeout of {@link update} covers all its attempts rather than each
   * request. With `timers`, the timeout also ends the wait for this client's earlier updates of the key.
   * `beforePut` can refuse a write by throwing.
   */
  constructor(
    raw: Store,
    codec: Codec<Value> = plainCodec as Codec<Value>,
    clock?: Clock,
    timers?: Timers,
    beforePut?: () => void,
  ) {
    this.#beforePut = beforePut
    this.raw = raw
    this.#codec = codec
    this.#clock = clock
    this.#timers = timers
    traceMethods('store', TypedStore)
  }

  /**
   * Returns a view of this store that uses another codec.
   *
   * @example
   * ```ts
   * import { textCodec } from 'althing'
   * await althing.store.as(textCodec).put('greeting', 'hello')
   * ```
   */
  as<Other>(codec: Codec<Other>): TypedStore<Other> {
    return new TypedStore(this.raw, codec, this.#clock, this.#timers, this.#beforePut)
  }

  /**
   * Reads a key. Returns its value and revisions, or `undefined` if it does not exist. Pass `revision` to
   * read a past value.
   *
   * @example
   * ```ts
   * const item = await althing.store.get<{ name: string }>('users/1')
   * console.log(item?.value.name)
   * ```
   */
  get(key: string, options?: ReadOptions & { readonly revision?: number }): Promise<Item<Value> | undefined>
  /** Reads a key whose value you know to be a `T`, or returns `undefined`. The type is not checked at run time. */
  get<T extends Value>(
    key: string,
    options?: ReadOptions & { readonly revision?: number },
  ): Promise<Item<T> | undefined>
  async get(
    key: string,
    options: ReadOptions & { readonly revision?: number } = {},
  ): Promise<Item<Value> | undefined> {
    const { revision, ...read } = callOptions(options, getOptionNames)
    try {
      const reply = await this.raw.range({ key: storedKeyFrom(key), revision }, read)
      const [kv] = reply.kvs
      return kv === undefined ? undefined : this.#item(kv)
    } catch (error) {
      throw withArgumentName(error)
    }
  }

  /** Returns a key's conflicting versions, with `keep-siblings`. Write their merge with `{ replaces: context }`. */
  async siblings(key: string, options: ReadOptions = {}): Promise<Siblings<Value>> {
    options = callOptions(options, readNames)
    if (this.raw.siblings === undefined)
      throw refusal(
        'missing-guarantee',
        'this store never keeps conflicting versions (siblings) of a key: use get()',
      )
    const bytes = storedKeyFrom(key)
    const found = await this.raw.siblings(bytes, options)
    const blank = { key: bytes, createRevision: 0, modRevision: 0, version: 0, lease: 0 }
    return { ...found, values: found.values.map((value) => this.#item({ ...blank, value }).value) }
  }

  /**
   * Lists the items whose keys start with `prefix`, in byte order. `await` gives one page, and `for await` every item.
   *
   * @example
   * ```ts
   * for await (const { key, value } of althing.store.list('users/')) console.log(key, value)
   * ```
   */
  list(prefix: string, options: ListOptions = {}): Listing<Item<Value>, List<Value>> {
    return pagedListing(
      () => this.#page(prefix, options),
      ({ items }) => items,
      ({ items, more }) => {
        const last = more ? items.at(-1) : undefined
        return last && this.#page(prefix, { ...options, skipCount: true }, last.key)
      },
    )
  }

  async #page(prefix: string, given: ListOptions, after?: string): Promise<List<Value>> {
    const options = callOptions(given, listOptionNames)
    const { limit, order, revision, from, skipCount = false, ...read } = options
    const range = after === undefined ? listRange(prefix, order, from) : rangeAfter(prefix, order, after)
    try {
      const reply = await this.raw.range({ ...range, limit, order, revision, skipCount }, read)
      return {
        items: reply.kvs.map((kv) => this.#item(kv)),
        count: skipCount ? reply.kvs.length : reply.count,
        more: reply.more,
        revision: reply.revision,
      }
    } catch (error) {
      throw withArgumentName(error, 'prefix')
    }
  }

  /**
   * Writes a value, and returns the key's new `modRevision`.
   * @throws `conflict` if `ifRevision` does not match, `too-large` if the key or value exceeds the limit, or
   * `missing-guarantee` if the server can lose the write and you have not accepted that.
   *
   * @example
   * ```ts
   * const revision = await althing.store.put('users/1', { name: 'Ada' })
   * await althing.store.put('users/1', { name: 'Ada L.' }, { ifRevision: revision })
   * ```
   */
  put(key: string, value: Value, options: PutOptions = {}): Promise<number> {
    return this.#put(key, value, options)
  }

  async #put(
    key: string,
    value: Value,
    options: Omit<PutOptions, 'lease'> & { readonly lease?: LeaseId | 'keep' },
  ): Promise<number> {
    const { lease, ifRevision, ...call } = callOptions(options, putOptionNames)
    const put = putOf(key, value, this.#codec, this.#beforePut, lease)
    try {
      const reply = await writeTxn(this.raw, { compare: revisionIs(key, ifRevision), then: [put] }, call)
      assertTaken(reply, key, ifRevision)
      return reply.revision
    } catch (error) {
      throw withArgumentName(error)
    }
  }

  /**
   * Deletes a key, and returns whether it existed.
   * @throws `conflict` if `ifRevision` does not match.
   *
   * @example
   * ```ts
   * await althing.store.delete('users/1')
   * ```
   */
  async delete(key: string, options: DeleteOptions = {}): Promise<boolean> {
    const { ifRevision, ...call } = callOptions(options, deleteOptionNames)
    try {
      const compare = revisionIs(key, ifRevision)
      const then = [{ op: 'delete', key: keyToDelete(key) } as const]
      const reply = await writeTxn(this.raw, { compare, then }, call)
      assertTaken(reply, key, ifRevision)
      return deletedBy(reply) > 0
    } catch (error) {
      throw withArgumentName(error)
    }
  }

  /** Deletes all keys with the prefix in one revision, except Althing's own. Returns their number. */
  async deletePrefix(prefix: string, options: StoreWriteOptions = {}): Promise<number> {
    options = callOptions(options, writeOptionNames)
    try {
      const then = [{ op: 'delete', ...prefixRange(prefix) } as const]
      return deletedBy(await sparingOwnKeys({ then }, (request) => writeTxn(this.raw, request, options)))
    } catch (error) {
      throw withArgumentName(error, 'prefix')
    }
  }

  /**
   * Atomically replaces a value with the result of `change`; `undefined` deletes the key. If another write
   * comes first, `change` runs again. The key keeps its lease. One client's updates of a key take turns.
   * @throws `conflict` after 100 attempts, or `timeout` once the attempts have used up `timeout` (default
   * `'5s'`).
   *
   * @example
   * ```ts
   * await althing.store.update('visits', (count) => Number(count ?? 0) + 1)
   * ```
   */
  async update(
    key: string,
    change: (current: Value | undefined) => Value | undefined,
    options: StoreWriteOptions = {},
  ): Promise<Value | undefined> {
    options = callOptions(options, writeOptionNames)
    const clock = this.#clock
    const timers = this.#timers
    this.#updates ??= clock && timers && new BurstTracker({ clock, timers })
    const update = (pending?: PendingCall): Promise<Value | undefined> => {
      const remaining = this.#withinTime(key, options, pending)
      return withTurn(this.raw, (turn) => {
        const untilTurn = (): Promise<void> => {
          const { signal, timeoutMs = updateTimeoutMs } = remaining()
          const reached = turn(`update ${key}`)
          if (pending === undefined || timeoutMs === Infinity) return untilAborted(reached, signal)
          // The wait outlasts the timeout, so that the next call of `remaining` throws.
          return untilAborted(settledWithin({ timers: pending }, reached, timeoutMs + 1), signal)
        }
        return this.#update(key, change, remaining, untilTurn, pending)
      })
    }
    return await (this.#updates?.run(options, update) ?? update())
  }

  /** Reads, changes and writes the key, until no other write comes in between. `turn` waits for earlier updates. */
  async #update(
    key: string,
    change: (current: Value | undefined) => Value | undefined,
    remaining: () => StoreWriteOptions,
    turn: () => Promise<void>,
    pending: PendingCall | undefined,
  ): Promise<Value | undefined> {
    for (let attempt = 0; attempt < maxUpdateAttempts; attempt++) {
      await turn()
      const item = await this.get(key, withoutFence(remaining()))
      pending?.answered()
      const next = change(item?.value)
      const ifRevision = item?.modRevision ?? 0
      // Use `keep` instead of the id: other clients of etcd have lease ids that a number cannot hold.
      const lease = item === undefined || item.lease === 0 ? undefined : 'keep'
      try {
        if (next === undefined) await this.delete(key, { ...remaining(), ifRevision })
        else await this.#put(key, next, { ...remaining(), ifRevision, lease })
        return next
      } catch (error) {
        if (!isAlthingError(error, 'conflict')) throw error
      }
    }
    throw refusal(
      'conflict',
      `could not update ${key}: all ${maxUpdateAttempts} attempts conflicted with other writes`,
    )
  }

  /** Returns a function that gives each call the rest of one shared timeout, or throws `timeout`. */
  #withinTime(key: string, options: StoreWriteOptions, pending?: PendingCall): () => StoreWriteOptions {
    const clock = this.#clock
    if (clock === undefined) return () => options
    const limitMs = options.timeoutMs ?? updateTimeoutMs
    const endMs = clock.monotonicMs() + limitMs
    return () => {
      const timeoutMs = (pending?.deadlineMs(endMs, limitMs) ?? endMs) - clock.monotonicMs()
      // While the burst moves, the engine's default timeout lets this call wait in its queue too.
      if (pending?.waitsInBurst === true && timeoutMs > limitMs / 2) return options
      if (timeoutMs > 0) return { ...options, timeoutMs }
      const problem = `could not update ${key} within ${limitMs} ms: other writes to this key came first; raise timeoutMs, or use a counter`
      throw refusal('timeout', problem, { isContended: true })
    }
  }

  /**
   * Builds an atomic transaction from conditions and operations. Call `commit()` to run it.
   *
   * @example
   * ```ts
   * const { succeeded } = await althing.store.transaction().ifAbsent('owner').thenPut('owner', 'ada').commit()
   * console.log(succeeded)
   * ```
   */
  transaction(): Transaction<Value> {
    return new Transaction(this.raw, this.#codec, this.#beforePut)
  }

  /**
   * Yields each change of a key, in order. The watch starts when iteration begins. It ends when the signal
   * fires, the store closes or you leave the loop.
   *
   * @example
   * ```ts
   * for await (const change of althing.store.watch('mode', { signal })) {
   *   if (change.type === 'put') console.log(change.item.value)
   * }
   * ```
   */
  watch(key: string, options: WatchOptions = {}): AsyncIterable<Change<Value>> {
    return this.#watch({ key: storedKeyFrom(key) }, options)
  }

  /**
   * Like {@link watch}, for all keys that start with `prefix`.
   *
   * @example
   * ```ts
   * for await (const change of althing.store.watchPrefix('users/', { signal })) console.log(change.type)
   * ```
   */
  watchPrefix(prefix: string, options: WatchOptions = {}): AsyncIterable<Change<Value>> {
    return this.#watch(prefixRange(prefix), options)
  }

  /**
   * Creates a lease that expires after `ttl` and then deletes its keys. It is not renewed automatically.
   *
   * @example
   * ```ts
   * const lease = await althing.store.grantLease('10m')
   * await althing.store.put('codes/ada', 4711, { lease })
   * ```
   */
  async grantLease(ttl: Duration, options: CallOptions = {}): Promise<LeaseId> {
    const ttlMs = durationArgument('ttl', ttl)
    return (await this.raw.grantLease({ ttlMs }, callOptions(options))).lease
  }

  async *#watch(range: KeyRange, options: WatchOptions): AsyncIterable<Change<Value>> {
    assertKnownOptions(options, ['fromRevision', 'previous', 'signal'])
    try {
      for await (const batch of untilClosed(this.raw.watch({ ...range, ...options }))) {
        if (batch.kind === 'events') for (const event of batch.events) yield this.#change(event)
        if (batch.kind === 'resync') {
          const { fromRevision, revision } = batch
          yield { type: 'resync', items: batch.kvs.map((kv) => this.#item(kv)), fromRevision, revision }
        }
      }
    } catch (error) {
      throw withArgumentName(error, range.end === undefined ? 'key' : 'prefix')
    }
  }

  #change(event: WatchEvent): Change<Value> {
    const previous = event.previous === undefined ? undefined : this.#item(event.previous)
    if (event.type === 'put') return { type: 'put', item: this.#item(event.kv), previous }
    return { type: 'delete', key: textOfKey(event.key), revision: event.modRevision, previous }
  }

  #item(kv: KeyValue): Item<Value> {
    return itemFrom(kv, this.#codec)
  }
}

/**
 * A builder for an atomic transaction. Nothing runs until {@link commit}. You can also pass it wherever a
 * `TxnRequest` is accepted.
 */
export class Transaction<Value> {
  readonly #store: Store
  readonly #codec: Codec<Value>
  readonly #beforePut: (() => void) | undefined
  readonly compare: Compare[] = []
  readonly then: Operation[] = []
  readonly else: Operation[] = []

  constructor(store: Store, codec: Codec<Value>, beforePut?: () => void) {
    this.#beforePut = beforePut
    this.#store = store
    this.#codec = codec
  }

  /** The store that the transaction was made for. */
  static storeOf(transaction: Transaction<unknown>): Store {
    return transaction.#store
  }

  /** Adds a condition. The `then` operations run if all conditions hold, and the `else` operations otherwise. */
  if(key: string, target: 'value', op: CompareOp, value: Value): this
  /** Adds a condition. The `then` operations run if all conditions hold, and the `else` operations otherwise. */
  if(
    key: string,
    target: 'version' | 'createRevision' | 'modRevision' | 'lease',
    op: CompareOp,
    value: number,
  ): this
  if(key: string, target: Condition['target'], op: CompareOp, value: unknown): this {
    const stored = storedKeyFrom(key)
    const compared = target === 'value' ? encodeValue(this.#codec, key, value as Value) : value
    this.compare.push({ target, key: stored, op, value: compared } as Compare)
    return this
  }

  /** Adds the condition that the key does not exist. */
  ifAbsent(key: string): this {
    return this.if(key, 'createRevision', '=', 0)
  }

  /** Adds the condition that the key exists. */
  ifExists(key: string): this {
    return this.if(key, 'createRevision', '>', 0)
  }

  /** Writes a value if all conditions hold. */
  thenPut(key: string, value: Value, lease: LeaseId = 0): this {
    this.then.push(putOf(key, value, this.#codec, this.#beforePut, lease))
    return this
  }

  /** Deletes a key if all conditions hold. */
  thenDelete(key: string): this {
    this.then.push({ op: 'delete', key: keyToDelete(key) })
    return this
  }

  /** Reads a key if all conditions hold. */
  thenGet(key: string): this {
    this.then.push({ op: 'range', key: storedKeyFrom(key) })
    return this
  }

  /** Writes a value if a condition fails. */
  elsePut(key: string, value: Value): this {
    this.else.push(putOf(key, value, this.#codec, this.#beforePut))
    return this
  }

  /** Reads a key if a condition fails. */
  elseGet(key: string): this {
    this.else.push({ op: 'range', key: storedKeyFrom(key) })
    return this
  }

  /** Adds another block's conditions and writes, such as `queue.writes()`. All commit together, or none. */
  include(writes: { readonly compare: readonly Compare[]; readonly then: readonly Operation[] }): this {
    if (!Array.isArray(writes?.compare) || !Array.isArray(writes.then))
      throw invalidArgument(
        'writes',
        writes,
        'an object with the lists compare and then, as `await queue.writes(data)` returns',
      )
    this.compare.push(...writes.compare)
    this.then.push(...writes.then)
    return this
  }

  /** The transaction as `althing.raw.txn` takes it. */
  get request(): TxnRequest {
    return { compare: this.compare, then: this.then, else: this.else }
  }

  /** Runs the transaction. `succeeded` says whether all conditions held; `items` has each read's result. */
  async commit(options: StoreWriteOptions = {}): Promise<{
    readonly succeeded: boolean
    readonly revision: number
    readonly items: readonly (Item<Value> | undefined)[]
  }> {
    const reply = await writeTxn(this.#store, this.request, callOptions(options, writeOptionNames))
    const items = reply.replies.flatMap((each) => {
      if (each.op !== 'range') return []
      const [kv] = each.kvs
      return [kv === undefined ? undefined : itemFrom(kv, this.#codec)]
    })
    return { succeeded: reply.succeeded, revision: reply.revision, items }
  }
}

export function itemFrom<Value>(kv: KeyValue, codec: Codec<Value>): Item<Value> {
  const key = textOfKey(kv.key)
  let value: Value
  try {
    value = codec.decode(kv.value)
  } catch (cause) {
    throw new AlthingError('corrupt', `the value of ${key} cannot be decoded with this codec`, {
      cause,
      details: { key },
    })
  }
  const { createRevision, modRevision, version, lease } = kv
  return { key, value, createRevision, modRevision, version, lease }
}

export function encodeValue<Value>(codec: Codec<Value>, key: string, value: Value): Uint8Array {
  try {
    return codec.encode(value)
  } catch (cause) {
    if (isAlthingError(cause)) throw cause
    const reason = errorText(cause)
    throw new AlthingError('invalid-argument', `the value for ${key} cannot be encoded: ${reason}`, {
      cause,
      outcome: 'none',
    })
  }
}

function putOf<Value>(
  key: string,
  value: Value,
  codec: Codec<Value>,
  beforePut: (() => void) | undefined,
  lease?: LeaseId | 'keep',
): Operation {
  const stored = keyFrom(key)
  refuseOwn('key', key, 'write')
  beforePut?.()
  return { op: 'put', key: stored, value: encodeValue(codec, key, value), lease }
}

function keyToDelete(key: string): string {
  const stored = storedKeyFrom(key)
  refuseOwn('key', key, 'delete')
  return stored
}

function withoutFence({ fence: _fence, ...read }: StoreWriteOptions): ReadOptions {
  return read
}

function prefixRange(prefix: string): KeyRange {
  const start = keyFrom(prefix)
  return { key: start, end: prefixEnd(start) ?? null }
}

function listRange(prefix: string, order: ListOptions['order'], from: string | undefined): KeyRange {
  const { key, end = null } = prefixRange(prefix)
  if (from === undefined) return { key, end }
  const first = storedKeyFrom(from)
  if (order !== 'descending') return { key: first > key ? first : key, end }
  const after = `${first}\0`
  return { key, end: end === null || after < end ? after : end }
}

function rangeAfter(prefix: string, order: ListOptions['order'], after: string): KeyRange {
  const last = storedKeyFrom(after)
  return { ...prefixRange(prefix), ...(order === 'descending' ? { end: last } : { key: `${last}\0` }) }
}

function revisionIs(key: string, revision: number | undefined): readonly Compare[] {
  return revision === undefined
    ? []
    : [{ target: 'modRevision', key: storedKeyFrom(key), op: '=', value: revision }]
}

function assertTaken(reply: TxnReply, key: string, ifRevision: number | undefined): void {
  if (reply.succeeded) return
  const expected =
    ifRevision === 0 ? 'that it did not exist yet' : `that its revision was still ${ifRevision}`
  throw refusal('conflict', `${key} was not changed: the write required ${expected}`, { key })
}

export function deletedBy(reply: TxnReply): number {
  const [first] = reply.replies
  return first?.op === 'delete' ? first.deleted : 0
}
