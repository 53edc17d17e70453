import type { Duration } from '../../core/base/duration.ts'
import { withDefaults } from '../../core/base/with-defaults.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { healthOf } from '../../core/contracts/store-health.ts'
import type { Requirements } from '../../core/block/guarantees.ts'
import { leaseTtlMs, randomId } from '../../core/block/names.ts'
import { ProcessReporter } from '../../core/block/process-reporter.ts'
import { Service, type ServiceOptions } from '../../core/block/service.ts'
import { QueueService } from '../queues/queue-service.ts'
import type { Cache, CacheOptions } from './cache-types.ts'
import { CacheOverview } from './cache-overview.ts'
import { reportsPrefix } from './cache-keys.ts'
import { shortened } from './cache-report.ts'
import { ChangeFeed } from './change-feed.ts'
import { EntryLeases } from '../../core/leases/entry-leases.ts'
import { PlainChanges, storeChanges } from './change-sources.ts'
import { PlainEntries } from './plain-entries.ts'
import { SharedEntries, type SharedLevel } from './shared-entries.ts'
import { TwoLevelCache } from './two-level-cache.ts'
import { UnsavedWrites } from './unsaved-writes.ts'
import { WriteBehind } from './write-behind.ts'

/** The guarantees that this block requires of the engine. */
export const cacheRequirements: Requirements = { recipe: 'cache', needs: ['linearizable'] }

export interface CacheServiceOptions extends ServiceOptions {
  /** The name under which operators see this process. */
  readonly program?: string
  /**
   * The TTL of the lease under which a process loads missing values. If the process dies, others take over
   * its loads within this time. Default `'10s'`.
   */
  readonly ttl?: Duration
}

/** Two-level caches: a memory level in each process, and a shared level in the store. */
export class CacheService extends Service {
  readonly #options: CacheServiceOptions
  #queues: QueueService | undefined
  readonly #program: string
  readonly #claimTtlMs: number
  readonly #leases: EntryLeases
  readonly #open = new Set<TwoLevelCache<unknown>>()
  #feed: ChangeFeed | undefined

  constructor(options: CacheServiceOptions) {
    super('caches', cacheRequirements, options, [TwoLevelCache])
    this.#options = options
    const { program, ttl } = withDefaults({ program: '', ttl: '10s' }, options)
    this.#program = program
    this.#claimTtlMs = leaseTtlMs('ttl', ttl)
    this.#leases = new EntryLeases(this.store, this.world)
  }

  /**
   * Opens a cache. Open it once per process, with the same options in every process.
   * @throws `invalid-argument` if the name or an option is invalid.
   *
   * @example
   * ```ts
   * declare function findPrice(sku: string): Promise<number | undefined>
   * const prices = althing.caches.open<number>('prices', { ttl: '1m', load: findPrice })
   * console.log(await prices.get('book'))
   * ```
   */
  open<Value = unknown>(name: string, options: CacheOptions<Value> = {}): Cache<Value> {
    this.assertOpen()
    const { store, world, keeper } = this
    const parts = { store, world, keeper, leases: this.#leases, claimTtlMs: this.#claimTtlMs }
    const shared = store.plainKeys
      ? new PlainEntries<Value>(parts, store.plainKeys, name)
      : new SharedEntries<Value>(parts, name)
    this.#feed ??= this.#startFeed()
    const leave = (closed: object): void => {
      this.#open.delete(closed as TwoLevelCache<unknown>)
      this.held.delete(closed)
    }
    const openBehind = () => this.#writeBehind(name, options, shared)
    const wrapsOtherFunction = (call: object) => (other: TwoLevelCache<unknown>) =>
      other.name === name && (other.wrapped.call ?? call) !== call
    // A wrapped function's results are stamped with its code. Two bound methods have the same code, so they need a
    // salt.
    const saltFor = (call: object) => ([...this.#open].some(wrapsOtherFunction(call)) ? randomId(world) : '')
    const unsaved = new UnsavedWrites(parts, name)
    const cache = new TwoLevelCache<Value>(
      name,
      { world, health: healthOf(store), feed: this.#feed, shared, unsaved, openBehind, leave, saltFor },
      options,
    )
    this.#open.add(cache as unknown as TwoLevelCache<unknown>)
    this.held.set(cache, () => cache.close())
    return cache
  }

  /** Inspects and invalidates all caches, for operators and custom dashboards. */
  get overview(): CacheOverview {
    this.assertOpen()
    return new CacheOverview(this.store, this.world)
  }

  #writeBehind<Value>(
    name: string,
    { behind, save }: CacheOptions<Value>,
    shared: SharedLevel<Value>,
  ): WriteBehind<Value> | undefined {
    if (behind !== true) return undefined
    if (save === undefined)
      throw invalidArgument('save', save, 'a function when the write-behind option (`behind`) is set')
    if (this.#queues === undefined) {
      this.#queues = new QueueService({ ...this.#options, keeper: this.keeper })
      this.held.set(this.#queues, () => this.#queues?.close())
    }
    return new WriteBehind<Value>({ name, queues: this.#queues, shared, save })
  }

  /** Starts the change feed and the statistics reports, when the first cache is opened. */
  #startFeed(): ChangeFeed {
    const { store, world, keeper } = this
    const report = () =>
      shortened({
        program: this.#program,
        caches: [...this.#open].map(({ name, statistics }) => ({ name, ...statistics })),
      })
    const what = 'cache statistics'
    const reporter = new ProcessReporter({ store, world, keeper, prefix: reportsPrefix, what, report })
    this.held.set(reporter, () => reporter.close())
    return new ChangeFeed({
      source: store.plainKeys ? new PlainChanges(store.plainKeys, store, world) : storeChanges(store),
      world,
      signal: this.closing,
      hear: (change, revision) => {
        for (const cache of this.#open) if (cache.name === change.cache) cache.hear(change, revision)
      },
    })
  }
}
