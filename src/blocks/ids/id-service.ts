import { kvsOf, putJson } from '../../core/block/key-operations.ts'
import { invalidArgument, refusal } from '../../core/contracts/errors.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import type { World } from '../../core/contracts/world.ts'
import type { Requirements } from '../../core/block/guarantees.ts'
import { leaseTtlMs, shortText } from '../../core/block/names.ts'
import { Service, serviceOptionNames, type ServiceOptions, withoutParts } from '../../core/block/service.ts'
import { defaultLayout, layoutOf, type SnowflakeLayout } from '../../protocols/snowflake/layout.ts'
import { explainIdIn, type IdExplanation, layoutConflict } from './explain-id.ts'
import { FixedWorker } from './fixed-worker.ts'
import { LeasedWorkers } from './leased-workers.ts'
import { SegmentIds, type SegmentOptions } from './segment-ids.ts'
import { timingOf } from './generator-timing.ts'
import { TenuredGenerator } from './snowflake-generator.ts'
import {
  type SnowflakeGenerator,
  snowflakeDefaults,
  type SnowflakeOptions,
  type SnowflakeTimeOptions,
} from './snowflake-types.ts'
import { Uuids } from './uuids.ts'
import { decodeLayout, WorkerKeys } from './worker-records.ts'
import { assertKnownOptions, callNames, callOptions } from '../../core/contracts/known-options.ts'

/** The engine guarantees that unique IDs need. Uniqueness does not depend on leases expiring on time. */
export const idRequirements: Requirements = { recipe: 'ids', needs: ['linearizable', 'durable', 'fencing'] }

/** Options for constructing an {@link IdService}. */
export interface IdServiceOptions extends ServiceOptions {
  /** A readable name for this process, recorded with its worker IDs. Default: `'unnamed'`. */
  readonly label?: string
  /** The maximum number of open generators and segments. Opening more throws `overloaded`. Default: 10,000. */
  readonly maxOpen?: number
}

const defaultMaxOpen = 10_000
const maxLayoutTries = 8

/** Generates Snowflake IDs, sequential numbers, UUIDs and ULIDs. Available as `althing.ids`. */
export class IdService extends Service {
  /**
   * A shared UUID and ULID generator. Use it throughout your application to keep IDs in increasing order.
   *
   * @example
   * ```ts
   * const id = althing.ids.uuids.v7()
   * ```
   */
  readonly uuids: Uuids
  readonly #label: string
  readonly #maxOpen: number
  #opening = 0

  constructor(options: IdServiceOptions) {
    super('ids', idRequirements, options)
    assertKnownOptions(withoutParts(options), [...serviceOptionNames, 'label', 'maxOpen'])
    this.#label = shortText('label', options.label, 256) ?? 'unnamed'
    this.#maxOpen = wholeNumber('maxOpen', options.maxOpen ?? defaultMaxOpen, 1, 1_000_000)
    this.uuids = new Uuids(options.world)
  }

  /**
   * Opens a Snowflake generator with its own leased worker ID. IDs are unique within the namespace.
   * @throws `overloaded` if all worker IDs are taken, `conflict` if the namespace has a different layout,
   * `unavailable` if the clock is behind the last use of every free worker ID, or `missing-guarantee` if the
   * engine cannot ensure uniqueness.
   *
   * @example
   * ```ts
   * await using orders = await althing.ids.snowflake('orders')
   * const id = await orders.nextAsync()
   * ```
   */
  async snowflake(namespace = 'default', options: SnowflakeOptions = {}): Promise<SnowflakeGenerator> {
    assertKnownOptions(options, [
      'datacentre',
      'layout',
      'label',
      'signal',
      ...Object.keys(snowflakeDefaults),
    ])
    const layout = givenLayout(options.layout)
    const timing = timingOf(options)
    const datacentre = wholeNumber('datacentre', options.datacentre ?? 0, 0, 2 ** layout.datacentreBits - 1)
    const ttlMs = leaseTtlMs('ttl', options.ttl ?? snowflakeDefaults.ttl)
    const label = shortText('label', options.label, 256) ?? this.#label
    const keys = new WorkerKeys(namespace)
    return await this.#opened(async () => {
      const call = { signal: options.signal }
      await this.#agreeOnLayout(namespace, keys, layout, call)
      const workers = 2 ** layout.workerBits
      const { store, world, keeper } = this
      const source = new LeasedWorkers({ store, world, keeper, keys, datacentre, workers, ttlMs, label })
      const onClose = (generator: SnowflakeGenerator): void => void this.held.delete(generator)
      return await TenuredGenerator.open({ world, source, layout, datacentre, timing, onClose }, call)
    })
  }

  /**
   * Opens the number sequence named `tag`. Each process reserves numbers in blocks, starting at first use.
   *
   * @example
   * ```ts
   * const invoices = althing.ids.segment('invoices')
   * const number = await invoices.nextAsync()
   * ```
   */
  segment(tag: string, options: SegmentOptions = {}): SegmentIds {
    this.#admit()
    const { store, world } = this
    const onClose = (): void => void this.held.delete(segment)
    const segment: SegmentIds = new SegmentIds({ store, world, onClose }, tag, options)
    this.held.set(segment, () => segment.close())
    return segment
  }

  /**
   * Decodes an ID and, for a Snowflake ID, looks up which process generated it. `namespace` defaults to
   * `'default'`. Throws `invalid-argument` unless it is a Snowflake ID, UUID or ULID.
   */
  async explain(
    id: bigint | string,
    options: CallOptions & { readonly namespace?: string } = {},
  ): Promise<IdExplanation> {
    options = callOptions(options, ['namespace', ...callNames])
    this.assertOpen()
    const { namespace = 'default', ...call } = options
    return await explainIdIn(this.store, namespace, id, call)
  }

  #admit(): void {
    this.assertOpen()
    if (this.held.size + this.#opening >= this.#maxOpen) {
      throw refusal(
        'overloaded',
        `the limit of ${this.#maxOpen} open ID generators (maxOpen) is reached; close some first`,
      )
    }
  }

  async #opened(open: () => Promise<SnowflakeGenerator>): Promise<SnowflakeGenerator> {
    this.#admit()
    this.#opening++
    try {
      const generator = await open()
      this.held.set(generator, () => generator.close())
      if (this.closing.aborted) {
        await generator.close()
        this.assertOpen()
      }
      return generator
    } finally {
      this.#opening--
    }
  }

  async #agreeOnLayout(
    namespace: string,
    keys: WorkerKeys,
    layout: SnowflakeLayout,
    options: CallOptions,
  ): Promise<void> {
    for (let tries = 0; tries < maxLayoutTries; tries++) {
      const reply = await this.store.txn(
        {
          compare: [{ target: 'createRevision', key: keys.layout, op: '=', value: 0 }],
          then: [putJson(keys.layout, layout)],
          else: [{ op: 'range', key: keys.layout }],
        },
        options,
      )
      if (reply.succeeded) return
      const [kv] = kvsOf(reply)
      if (kv === undefined) continue
      const kept = decodeLayout(kv)
      if (JSON.stringify(kept) !== JSON.stringify(layout)) throw layoutConflict(namespace, kept, layout)
      return
    }
    throw refusal(
      'unavailable',
      "the namespace's ID layout was repeatedly deleted from the store while it was being read",
    )
  }
}

/** Options for {@link openFixedSnowflake}. */
export interface FixedSnowflakeOptions extends SnowflakeTimeOptions {
  /** The runtime environment, such as `althing.world` or the result of `createNodeWorld`. */
  readonly world: World
  /** The worker ID, from 0 to 31 in the default layout. You must keep it unique among running generators. */
  readonly worker: number
  /** The number that you assign to this data center, from 0 to 31 in the default layout. Default: 0. */
  readonly datacentre?: number
  /** Overrides the default bit widths and epoch. */
  readonly layout?: Partial<SnowflakeLayout>
  /**
   * A directory on the world's disk in which this worker saves its highest timestamp. Only one process can
   * use it at a time. Without it, IDs can repeat if the clock moves back across a restart.
   */
  readonly directory?: string
}

/**
 * Opens a Snowflake generator with a worker ID that you assign. It needs no store.
 * @throws `conflict` if the directory is in use, `unavailable` if the clock is behind the saved timestamp, or
 * `corrupt` if that timestamp cannot be read.
 */
export async function openFixedSnowflake(options: FixedSnowflakeOptions): Promise<SnowflakeGenerator> {
  assertKnownOptions(options, [
    'world',
    'worker',
    'datacentre',
    'layout',
    'directory',
    ...Object.keys(snowflakeDefaults),
  ])
  const { world, directory } = options
  const layout = givenLayout(options.layout)
  const datacentre = wholeNumber('datacentre', options.datacentre ?? 0, 0, 2 ** layout.datacentreBits - 1)
  const worker = wholeNumber('worker', options.worker, 0, 2 ** layout.workerBits - 1)
  if (directory === '') throw invalidArgument('directory', directory, 'the path of a folder')
  const source = new FixedWorker(world, worker, directory)
  return await TenuredGenerator.open({ world, source, layout, datacentre, timing: timingOf(options) })
}

function givenLayout(layout: Partial<SnowflakeLayout> = {}): SnowflakeLayout {
  assertKnownOptions(layout, Object.keys(defaultLayout))
  return layoutOf(layout)
}
