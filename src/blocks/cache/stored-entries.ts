import { type KeySpan, textFromBytes } from '../../core/base/bytes.ts'
import { pagesIn } from '../../core/block/range-pages.ts'
import { writeTxn } from '../../core/contracts/fenced-txn.ts'
import type { CallOptions, KeyValue, Operation, Store, WriteOptions } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { deleteKey, putJson } from '../../core/block/key-operations.ts'
import { jsonCodec } from '../../core/store/codecs.ts'
import { type CacheChange, CacheKeys, changesKey } from './cache-keys.ts'

/** A cache entry as it is in the store, where other applications may read it too. */
export interface StoredEntry {
  /** Absent if the entry records that no value exists. */
  readonly value?: unknown
  readonly writtenAtMs: number
  readonly ttlMs: number
  /** The write-behind job that will save the value to the source. Until then, the entry does not expire. */
  readonly job?: string
  /** Identifies the wrapped function that computed the value. */
  readonly stamp?: string | undefined
}

export interface FoundEntry<Value> {
  readonly value: Value | undefined
  readonly revision: number
  readonly ageMs: number
  readonly ttlMs: number
  readonly stamp?: string | undefined
  readonly isUnsaved?: boolean
}

export interface Reading<Value> {
  readonly found: FoundEntry<Value> | undefined
  /** The store's revision at which the entry was read. */
  readonly revision: number
  /** True if another process is loading or writing the value. */
  readonly isTaken: boolean
}

/** How many tagged entries one transaction deletes, each with its key in the tag's index. */
const taggedPerStep = 40
const keysPerStep = 1_000

/** Reads and deletes a cache's entries in the store. Each change also notifies all processes, in one transaction. */
export class StoredEntries<Value> {
  protected readonly keys: CacheKeys
  readonly #store: Store
  readonly #world: World
  readonly #name: string

  constructor({ store, world }: { readonly store: Store; readonly world: World }, name: string) {
    this.keys = new CacheKeys(name)
    this.#store = store
    this.#world = world
    this.#name = name
  }

  async read(key: string, call?: CallOptions): Promise<Reading<Value>> {
    const { kvs, revision } = await this.#store.range({ key: this.keys.entry(key) }, call)
    return { found: this.found(kvs[0]), revision, isTaken: false }
  }

  async delete(
    key: string,
    call?: WriteOptions,
  ): Promise<{ readonly revision: number; readonly deleted: number }> {
    const { keys } = this
    const then = [deleteKey(keys.entry(key)), deleteKey(keys.load(key)), this.changed({ keys: [key] })]
    const { revision, replies } = await writeTxn(this.#store, { then }, call)
    return { revision, deleted: deletedBy(replies[0]) }
  }

  /** Returns how many entries were deleted. */
  async deleteTagged(tag: string, call?: WriteOptions): Promise<number> {
    const range = this.keys.tag(tag)
    await this.#outdateLoads(call)
    for (let deleted = 0; ;) {
      const { kvs, more } = await this.#store.range({ ...range, limit: taggedPerStep, skipCount: true }, call)
      if (kvs.length === 0) return deleted
      const keys = kvs.map(({ value }) => textFromBytes(value))
      const then: Operation[] = keys.map((key) => ({ op: 'delete', key: this.keys.entry(key) }))
      for (const { key } of kvs) then.push({ op: 'delete', key })
      then.push(this.changed({ keys }))
      const { replies } = await writeTxn(this.#store, { then }, call)
      for (const reply of replies.slice(0, keys.length)) deleted += deletedBy(reply)
      if (!more) return deleted
    }
  }

  /** Returns how many entries were deleted. */
  async clear(call?: WriteOptions): Promise<number> {
    await this.#outdateLoads(call)
    const deleted = await this.#deleteAll(this.keys.entries, call)
    await this.#deleteAll(this.keys.tags, call)
    await writeTxn(this.#store, { then: [this.changed({ all: true })] }, call)
    return deleted
  }

  /** Ends all claims, so that any value stored from now on was loaded after this call. */
  async #outdateLoads(call?: WriteOptions): Promise<void> {
    const then: Operation[] = [{ op: 'delete', ...this.keys.loads }, this.changed({ loads: true })]
    await writeTxn(this.#store, { then }, call)
  }

  async #deleteAll({ key, end }: KeySpan, call?: WriteOptions): Promise<number> {
    let deleted = 0
    for await (const kvs of pagesIn(this.#store, { key, end, limit: keysPerStep, keysOnly: true }, call)) {
      await writeTxn(this.#store, { then: [{ op: 'delete', key, end: `${kvs.at(-1)?.key}\u0000` }] }, call)
      deleted += kvs.length
    }
    return deleted
  }

  protected changed(change: Omit<CacheChange, 'cache'>): Operation {
    return putJson(changesKey, { cache: this.#name, ...change })
  }

  /** Decodes an entry. A malformed one counts as long expired, so that a load replaces it. */
  protected found(kv: KeyValue | undefined): FoundEntry<Value> | undefined {
    if (kv === undefined) return undefined
    const { value, writtenAtMs, ttlMs, stamp, job } = storedEntry(kv.value)
    const ageMs = Math.max(0, this.#world.clock.wallMs() - writtenAtMs)
    const revision = kv.modRevision
    return { value: value as Value | undefined, revision, ageMs, ttlMs, stamp, isUnsaved: !!job }
  }
}

export function storedEntry(bytes: Uint8Array): StoredEntry {
  try {
    const stored = jsonCodec.decode(bytes) as StoredEntry
    if (Number.isFinite(stored.writtenAtMs) && Number.isFinite(stored.ttlMs)) return stored
  } catch {
    // Another application has written this key.
  }
  return { writtenAtMs: 0, ttlMs: 0 }
}

function deletedBy(reply: { readonly op: string; readonly deleted?: number } | undefined): number {
  return reply?.deleted ?? 0
}
