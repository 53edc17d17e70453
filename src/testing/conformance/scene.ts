import { type ByteString, prefixEnd } from '../../core/base/bytes.ts'
import { ifError } from '../../core/contracts/errors.ts'
import {
  type KeyRange,
  type KeyValue,
  type LeaseGrant,
  limitsOf,
  type Operation,
  type RangeRequest,
  type Store,
  type StoreCapabilities,
  type StoreLimits,
  type TxnReply,
  type WatchRequest,
} from '../../core/contracts/store.ts'
import type { ConformanceAbility, ConformanceBed, ConformanceOptions } from './bed.ts'
import { bytesOf, type PlainKeyValue, plainKeyValue } from './plain.ts'
import { Stage } from './stage.ts'
import { WatchedBatches } from './watched-batches.ts'

/** For leases that must not expire during their case. */
const longTtlMs = 600_000

/** What one store conformance case works with: a client, and a key prefix whose keys and leases are removed after. */
export class Scene extends Stage<Store> {
  readonly capabilities: StoreCapabilities
  readonly limits: StoreLimits
  /** All keys of the case begin with this. */
  readonly prefix: ByteString
  readonly #abilities: readonly ConformanceAbility[]
  readonly #leases: number[] = []

  constructor(
    bed: ConformanceBed,
    { capabilities, abilities = [] }: ConformanceOptions,
    usesLeases: boolean,
  ) {
    super(bed)
    this.capabilities = capabilities
    this.limits = limitsOf(capabilities)
    this.#abilities = abilities
    // A lease's keys are deleted shard by shard. A `{tag}` puts them on one shard, so they go at one revision.
    this.prefix = usesLeases && capabilities.sharded === true ? `{${this.name}}/` : `${this.name}/`
  }

  override play(body: (scene: this) => Promise<void>): Promise<void> {
    return super.play(async () => {
      // Earlier cases leave shards at different revisions. After an empty transaction, each change gets the next one.
      if (this.capabilities.sharded === true) await this.store.txn({})
      await body(this)
    })
  }

  /** The client opened last. */
  get store(): Store {
    return this.clientAt(-1)
  }

  has(ability: ConformanceAbility): boolean {
    return this.#abilities.includes(ability)
  }

  override restart(): Promise<void> {
    return super.restart(this.has('clients'))
  }

  key(name: string): ByteString {
    return this.prefix + name
  }

  /** All keys of the case. */
  get range(): KeyRange {
    return { key: this.prefix, end: prefixEnd(this.prefix) ?? null }
  }

  putting(name: string, value: string, lease: number | 'keep' = 0): Operation {
    return { op: 'put', key: this.key(name), value: bytesOf(value), ...(lease === 0 ? {} : { lease }) }
  }

  deleting(name: string): Operation {
    return { op: 'delete', key: this.key(name) }
  }

  txn(...then: readonly Operation[]): Promise<TxnReply> {
    return this.store.txn({ then })
  }

  /** Puts one key, and resolves with the revision. */
  async put(name: string, value: string, lease: number | 'keep' = 0): Promise<number> {
    return (await this.txn(this.putting(name, value, lease))).revision
  }

  async delete(name: string): Promise<number> {
    return (await this.txn(this.deleting(name))).revision
  }

  async get(name: string): Promise<PlainKeyValue | undefined> {
    const { kvs } = await this.store.range({ key: this.key(name) })
    return kvs[0] === undefined ? undefined : this.plain(kvs[0])
  }

  override async valueOf(name: string): Promise<string | undefined> {
    return (await this.get(name))?.value
  }

  /** The case's keys with their values, or some of them. */
  async list(request: Partial<RangeRequest> = {}): Promise<PlainKeyValue[]> {
    const { kvs } = await this.store.range({ ...this.range, ...request })
    return kvs.map((kv) => this.plain(kv))
  }

  /** The names of the case's keys. */
  async keys(): Promise<string[]> {
    return (await this.list()).map(({ key }) => key)
  }

  /** The current revision. On a sharded store, it covers only the keys that were read. */
  async revision(): Promise<number> {
    const range = this.capabilities.sharded === true ? this.range : { key: this.prefix }
    return (await this.store.range({ ...range, countOnly: true })).revision
  }

  /** Drops the case's prefix and decodes the value, for comparisons and messages. */
  plain(kv: KeyValue): PlainKeyValue {
    return plainKeyValue(kv, this.prefix)
  }

  /** Grants a lease that is revoked when the case ends. */
  async grant(ttlMs = longTtlMs): Promise<LeaseGrant> {
    const grant = await this.store.grantLease({ ttlMs })
    this.#leases.push(grant.lease)
    return grant
  }

  /** Watches the case's keys, and collects the batches from now on. */
  watch(request: Partial<WatchRequest> = {}, store = this.store): WatchedBatches {
    const watch = new WatchedBatches(this.world, store.watch({ ...this.range, ...request }), this.prefix)
    this.atEnd(() => watch.close())
    return watch
  }

  /** Like `watch`, but resolves once the watch is established. */
  async watching(request: Partial<WatchRequest> = {}): Promise<WatchedBatches> {
    const watch = this.watch(request)
    await watch.created()
    return watch
  }

  /** Removes the case's leases and keys, so that no lease expires during another case. */
  protected async tidy(store: Store): Promise<void> {
    for (const lease of this.#leases) {
      await store.revokeLease(lease).catch(ifError('lease-not-found'))
    }
    await store.txn({ then: [{ op: 'delete', ...this.range }] })
  }
}
