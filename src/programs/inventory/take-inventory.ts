import { endingWith } from '../../core/base/ending-with.ts'
import { errorText } from '../../core/base/error-text.ts'
import type { BlobInfo, Blobs } from '../../core/contracts/blobs.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import type { Log, TopicSettings } from '../../core/contracts/log.ts'
import type { CallOptions, KeyRange, KeyValue, Store } from '../../core/contracts/store.ts'
import { keysIn } from '../../core/block/range-pages.ts'
import type { DataOwner } from './declared-data.ts'
import { clientKeys, familyOf, lifetimeOf, ownerOf } from './owners.ts'

/** The data that one block has in a store. */
export interface Holding {
  readonly owner: DataOwner
  keys: number
  /** The size of the keys and their values. */
  bytes: number
  /** How many of `keys` end with a running process. */
  processKeys: number
  readonly topics: string[]
  blobs: number
  blobBytes: number
}

export interface Inventory {
  /** The blocks that have data, the largest first. */
  readonly holdings: readonly Holding[]
  /** The cluster's further stores, here and in `groups`. Each needs an inventory of its own. */
  readonly shardedStores: readonly string[]
  readonly groups: readonly string[]
  /** Absent if the cluster has no users and no roles. */
  readonly access?: { readonly users: number; readonly roles: number; readonly tokens: number }
  /** Parts that could not be listed, each with the reason. */
  readonly unknown: readonly string[]
}

export interface InventoryRequest extends CallOptions {
  /** Default: every key. */
  readonly range?: KeyRange
  readonly without?: readonly ('keys' | 'topics' | 'blobs' | 'shards')[]
  /** Makes an operator's call to the cluster. Without it, groups and access data are not listed. */
  readonly operate?: ((name: 'group.list' | 'access.status') => Promise<unknown>) | undefined
  /** Callbacks for each item that is counted. */
  readonly visit?: {
    key?(kv: KeyValue): void
    topic?(topic: TopicSettings, log: Log): Promise<void>
    blob?(blob: BlobInfo, blobs: Blobs): Promise<void>
  }
}

/** Counts a live store's data by block, and changes nothing. It reads page by page, so it is no snapshot. */
export async function takeInventory(store: Store, request: InventoryRequest = {}): Promise<Inventory> {
  const { without = [], operate } = request
  const counter = new InventoryCounter(request)
  if (!without.includes('keys')) await counter.keys(store)
  if (!without.includes('topics'))
    await counter.part('topics', store.openLog?.(), (log) => counter.topics(log))
  if (!without.includes('blobs'))
    await counter.part('blobs', store.openBlobs?.(), (blobs) => counter.blobs(blobs))
  const shards = without.includes('shards') ? undefined : store.openShards?.()
  const sharded = await counter.part('sharded stores', shards, (admin) => admin.list(counter.call))
  const groups = (await counter.ask('groups', operate?.('group.list'))) as ListedGroup[] | undefined
  const access = (await counter.ask('users and roles', operate?.('access.status'))) as Inventory['access']
  const { users = 0, roles = 0, tokens = 0 } = access ?? {}
  return {
    holdings: [...counter.holdings.values()].sort((a, b) => b.bytes - a.bytes),
    shardedStores: sharded?.map(({ name }) => name) ?? [],
    groups: groups?.filter(({ model }) => model === undefined).map(({ name }) => name) ?? [],
    ...(users + roles > 0 && { access: { users, roles, tokens } }),
    unknown: counter.unknown,
  }
}

interface ListedGroup {
  readonly name: string
  readonly model?: string
}

class InventoryCounter {
  readonly holdings = new Map<DataOwner, Holding>()
  readonly unknown: string[] = []
  readonly call: CallOptions
  readonly #request: InventoryRequest

  constructor(request: InventoryRequest) {
    this.#request = request
    this.call = { signal: request.signal, timeoutMs: request.timeoutMs }
  }

  async keys(store: Store): Promise<void> {
    const { range = clientKeys, visit } = this.#request
    for await (const kv of keysIn(store, range, this.call)) {
      const family = familyOf(kv.key)
      const holding = this.#holdingOf(family.owner)
      holding.keys++
      holding.bytes += kv.key.length + kv.value.byteLength
      if (lifetimeOf(kv, family) === 'process') holding.processKeys++
      visit?.key?.(kv)
    }
  }

  async topics(log: Log): Promise<void> {
    for (const topic of await log.topics(this.call)) {
      this.#holdingOf(ownerOf('topics', topic.name)).topics.push(topic.name)
      await this.#request.visit?.topic?.(topic, log)
    }
  }

  async blobs(blobs: Blobs): Promise<void> {
    let after: string | undefined
    do {
      const page = await blobs.list({ after, ...this.call })
      for (const blob of page.blobs) {
        const holding = this.#holdingOf(ownerOf('blobs', blob.key))
        holding.blobs++
        holding.blobBytes += blob.size
        await this.#request.visit?.blob?.(blob, blobs)
      }
      after = page.next
    } while (after !== undefined)
  }

  part<Part extends { close(): Promise<void> }, T>(
    subject: string,
    opening: Promise<Part> | undefined,
    count: (part: Part) => Promise<T>,
  ): Promise<T | undefined> {
    return this.ask(
      subject,
      opening?.then((part) => endingWith(count(part), () => part.close())),
    )
  }

  /** Awaits one part's result. If that fails, the part is noted as `unknown`, and the inventory goes on. */
  async ask<T>(subject: string, answer: Promise<T> | undefined): Promise<T | undefined> {
    try {
      return await answer
    } catch (error) {
      if (!isAlthingError(error) || error.code === 'aborted') throw error
      this.unknown.push(`${subject}: ${errorText(error)}`)
      return undefined
    }
  }

  #holdingOf(owner: DataOwner): Holding {
    let holding = this.holdings.get(owner)
    if (holding === undefined) {
      holding = { owner, keys: 0, bytes: 0, processKeys: 0, topics: [], blobs: 0, blobBytes: 0 }
      this.holdings.set(owner, holding)
    }
    return holding
  }
}
