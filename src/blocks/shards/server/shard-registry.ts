import { oneOf } from '../../../core/contracts/one-of.ts'
import { byteStringFromText } from '../../../core/base/bytes.ts'
import { InOrder } from '../../../core/base/in-order.ts'
import { invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import {
  isConvergent,
  type NewShards,
  orderedReplications,
  type Replication,
  type ShardSettings,
  type ShardTuning,
} from '../../../core/contracts/shards.ts'
import type { World } from '../../../core/contracts/world.ts'
import { directoryPosition } from '../model/division.ts'
import { firstSpans, ringSpans } from '../model/layout.ts'
import { type MappedShard, ShardFinder, shardIn, type ShardMap, type Transfer } from '../model/shard-map.ts'
import {
  assertSameShards,
  boundaryAt,
  checkNewShards,
  checkShardsName,
  maxShards,
  tuned,
} from '../model/shard-settings.ts'
import { common, type Position, type Spans } from '../model/spans.ts'
import { caughtUp, type ReplicatedGroup } from '../../../cluster/replication/replicated-group.ts'
import { groupKeys } from '../../../cluster/groups/group-descriptor.ts'
import type { GroupRegistry } from '../../../cluster/groups/group-registry.ts'
import {
  conflict,
  contended,
  type Fields,
  fieldsOf,
  requiredText,
  requiredWhole,
} from '../../../cluster/operating/call-fields.ts'
import type { OperatorCall, Plain } from '../../../cluster/operating/operator-calls.ts'
import type { SystemStore } from '../../../cluster/node/system-store.ts'
import { protocolOf, shardGroupName } from './shard-calls.ts'
import type { ShardCatalog } from './shard-catalog.ts'
import { convergentModel, shardModel } from './shard-copy.ts'

export interface ShardRegistryOptions {
  readonly world: World
  /** This node's replica of group 1. */
  readonly group: ReplicatedGroup
  readonly system: SystemStore
  readonly catalog: ShardCatalog
  readonly registry: GroupRegistry
  /** Asks the shard's leader where to split it. Resolves with `null` if it cannot be split. */
  middleOf(map: ShardMap, shard: number): Promise<Position | null>
  /** Called when a change has created work for the shard keeper. */
  planned(): void
}

type TransferPlan = Pick<Transfer, 'from' | 'to' | 'spans'>

const writeAttempts = 8
/** The most groups to remove in one transaction. */
const maxRemoved = 100

/** The only writer of shard maps, on the leader of group 1. A map and its new shards' groups change atomically. */
export class ShardRegistry {
  readonly #options: ShardRegistryOptions
  readonly #changes = new InOrder()

  constructor(options: ShardRegistryOptions) {
    this.#options = options
  }

  /** The operator's calls that change a sharded store, by name. */
  get calls(): Readonly<Record<string, OperatorCall>> {
    const storeCall =
      (names: readonly string[], call: (name: string, fields: Fields) => Promise<Plain>): OperatorCall =>
      async (argument) => {
        const fields = fieldsOf(argument, ['name', ...names])
        return await call(checkShardsName(fields['name']), fields)
      }
    return {
      'shards.create': (argument) => this.#withRetries(() => this.#create(argument as unknown as NewShards)),
      'shards.configure': storeCall(['tuning'], (name, { tuning }) =>
        this.rewrite(name, (map) => ({ ...map, settings: tuned(map.settings, tuning as ShardTuning) })),
      ),
      'shards.split': storeCall(['shard', 'at', 'replication'], (name, fields) => this.#split(name, fields)),
      'shards.grow': storeCall([], (name) => this.#withRetries(() => this.#grow(name))),
      'shards.merge': storeCall(['shard', 'into'], (name, fields) =>
        this.rewrite(name, (map) => this.#merge(map, fields)),
      ),
      'shards.assign': storeCall(['directory', 'shard'], (name, fields) =>
        this.rewrite(name, (map) => this.#assign(map, fields)),
      ),
      'shards.move': storeCall(['shard', 'nodes'], async (name, fields) => {
        const { id } = shardOf(this.#options.catalog.named(name), fields, 'shard')
        await this.#options.registry.move(id, fields['nodes'] as number[])
        return null
      }),
      'shards.remove': storeCall([], (name) => this.#withRetries(() => this.#remove(name))),
    }
  }

  /** Applies `change` to the current map, and removes the groups of any shards that it drops. */
  rewrite(name: string, change: (map: ShardMap) => ShardMap): Promise<null> {
    const { catalog, system, planned } = this.#options
    return this.#withRetries(async () => {
      const current = catalog.named(name)
      const map = change(current)
      if (map === current) return null
      const gone = current.shards.filter(({ id }) => shardIn(map, id) === undefined)
      if (!(await system.change([catalog.change(name, map), ...gone.map(removal)]))) return undefined
      planned()
      return null
    })
  }

  /** Splits a shard, giving the positions from `cut` on to a new one. Resolves with the new shard's id. */
  splitAt(name: string, shard: number, cut: Position, replication?: Replication): Promise<number> {
    return this.#withRetries(() => {
      const map = repartitionable(this.#options.catalog.named(name))
      const source = shardOf(map, { shard }, 'shard')
      const spans = common(source.spans, [cut])
      const keptSpans = common(source.spans, ['', cut])
      if (spans.length === 0 || keptSpans.length === 0)
        throw refusal(
          'invalid-argument',
          `the split key (at) must leave keys of shard ${shard} on both sides`,
          { field: 'at' },
        )
      return this.#addShard(map, 'split', replication ?? source.replication, (to) => [
        { from: shard, to, spans },
      ])
    })
  }

  /** Runs changes one at a time. `attempt` returns `undefined` to be retried after a conflicting write. */
  #withRetries<T>(attempt: () => Promise<T | undefined>): Promise<T> {
    return this.#changes.run(async () => {
      for (let i = 0; i < writeAttempts; i++) {
        // Confirm leadership first, so that a rejection is not based on stale state.
        await caughtUp(this.#options.group)
        const result = await attempt()
        if (result !== undefined) return result
      }
      throw contended('shards')
    })
  }

  async #create(given: NewShards): Promise<boolean | undefined> {
    const { catalog } = this.#options
    const existing = catalog.find(checkShardsName(given?.name))
    if (existing !== undefined) {
      assertSameShards(existing.settings, given)
      return false
    }
    const { settings, count, boundaries } = checkNewShards(given)
    const { by, replication } = settings
    const ids = await this.#addGroups(settings, replication, count, (added) => {
      const spans = firstSpans(by, added, boundaries)
      const shards = added.map((id, i) => ({ id, replication, spans: spans[i] as Spans, epoch: 0, since: 0 }))
      const counters = { version: 0, handovers: 0, forgottenRevision: 0 }
      return { settings, id: added[0] as number, shards, transfers: [], ...counters }
    })
    return ids === undefined ? undefined : true
  }

  async #split(name: string, fields: Fields): Promise<number> {
    const map = repartitionable(this.#options.catalog.named(name))
    const { id } = shardOf(map, fields, 'shard')
    const { at, replication } = fields
    if (at !== undefined && map.settings.by !== 'range')
      throw invalidArgument('at', at, 'left out unless the store is partitioned by range')
    const newReplication =
      replication === undefined ? undefined : oneOf('replication', replication, orderedReplications)
    const cut = at === undefined ? await this.#options.middleOf(map, id) : boundaryAt('at', at)
    if (cut === null)
      throw conflict(`cannot split: shard ${id} has too few keys, or only keys that must stay together`)
    return await this.splitAt(name, id, cut, newReplication)
  }

  #grow(name: string): Promise<number | undefined> {
    const map = repartitionable(this.#options.catalog.named(name), 'consistent-hash')
    const serving = map.shards.filter(({ spans }) => spans.length > 0)
    return this.#addShard(map, 'grow', map.settings.replication, (to) => {
      const arcs = ringSpans([...serving.map(({ id }) => id), to]).at(-1) as Spans
      const plans = serving.map(({ id, spans }) => ({ from: id, to, spans: common(spans, arcs) }))
      return plans.filter(({ spans }) => spans.length > 0)
    })
  }

  #merge(map: ShardMap, fields: Fields): ShardMap {
    const { id: from, spans } = shardOf(repartitionable(map), fields, 'shard')
    const { id: to } = shardOf(map, fields, 'into')
    if (from === to) throw invalidArgument('into', to, 'different from the shard being merged')
    return this.#withTransfers(map, 'merge', [{ from, to, spans }])
  }

  #assign(map: ShardMap, fields: Fields): ShardMap {
    const { id: to } = shardOf(repartitionable(map, 'directory'), fields, 'shard')
    const directory = requiredText(fields, 'directory')
    if (!/^\/?[^/]{1,255}\/?$/.test(directory))
      throw invalidArgument(
        'directory',
        directory,
        'the first segment of keys, such as acme for acme/users/1',
      )
    const position = directoryPosition(byteStringFromText(directory.replace(/\/$/, '')))
    const { id: from } = new ShardFinder(map).at(position)
    return from === to
      ? map
      : this.#withTransfers(map, 'assign', [{ from, to, spans: [position, `${position}\0`] }])
  }

  /** Removes a store. Many groups take several transactions, so the map goes last and a removal can be repeated. */
  async #remove(name: string): Promise<null | undefined> {
    const { catalog, system } = this.#options
    const removals = catalog.named(name).shards.map(removal)
    while (removals.length > maxRemoved) await system.change(removals.splice(0, maxRemoved))
    return (await system.change([catalog.change(name, undefined), ...removals])) ? null : undefined
  }

  async #addShard(
    map: ShardMap,
    reason: Transfer['reason'],
    replication: Replication,
    plan: (shard: number) => readonly TransferPlan[],
  ): Promise<number | undefined> {
    if (map.shards.length >= maxShards) throw conflict(`a store has at most ${maxShards} shards`)
    const ids = await this.#addGroups(map.settings, replication, 1, ([id = 0]) => {
      const shards = [...map.shards, { id, replication, spans: [], epoch: 0, since: 0 }]
      return this.#withTransfers({ ...map, shards }, reason, plan(id))
    })
    this.#options.planned()
    return ids?.[0]
  }

  /**
   * Creates `count` replication groups and saves `mapWith(ids)` in one transaction. Returns `undefined` on a conflict.
   */
  async #addGroups(
    { name, replicas, minInSync = Math.min(2, replicas), leaderRegion }: ShardSettings,
    replication: Replication,
    count: number,
    mapWith: (ids: readonly number[]) => ShardMap,
  ): Promise<number[] | undefined> {
    const { registry, catalog } = this.#options
    const groups = {
      names: Array.from({ length: count }, (_, i) => shardGroupName(name, registry.nextId + i)),
      replicas,
      model: isConvergent(replication) ? convergentModel : shardModel,
      protocol: protocolOf(replication),
      ...((replication === 'primary-backup' || replication === 'chain') && { minInSync }),
      leaderRegion: leaderRegion === 'writers' ? undefined : leaderRegion,
    }
    const added = await registry.add(groups, (ids) => [catalog.change(name, mapWith(ids))])
    return added?.map(({ id }) => id)
  }

  #withTransfers(map: ShardMap, reason: Transfer['reason'], plans: readonly TransferPlan[]): ShardMap {
    const sinceMs = this.#options.world.clock.wallMs()
    return {
      ...map,
      transfers: plans.map((plan, i) => ({ ...plan, id: map.handovers + 1 + i, reason, sinceMs })),
    }
  }
}

/** Returns the map, or throws if the store's keys cannot be repartitioned now. */
function repartitionable(map: ShardMap, neededDivision = map.settings.by): ShardMap {
  const { name, replication, by } = map.settings
  if (isConvergent(replication))
    throw refusal(
      'invalid-argument',
      `${name} has a fixed number of shards, because its replication is ${replication}, which cannot split or merge shards`,
    )
  if (by !== neededDivision)
    throw refusal(
      'invalid-argument',
      `this operation needs a store partitioned by ${neededDivision}, but ${name} is partitioned by ${by}`,
    )
  const [transfer] = map.transfers
  if (transfer === undefined) return map
  throw conflict(
    `keys of ${name} are moving from shard ${transfer.from} to ${transfer.to}; wait for that transfer to finish`,
  )
}

function shardOf(map: ShardMap, fields: Fields, field: string): MappedShard {
  const id = requiredWhole(fields, field)
  const serving = map.shards.filter(({ spans }) => spans.length > 0)
  const shard = serving.find((each) => each.id === id)
  if (shard !== undefined) return shard
  throw invalidArgument(
    field,
    id,
    `a shard of ${map.settings.name}: ${serving.map((each) => each.id).join(', ')}`,
  )
}

function removal({ id }: MappedShard): { readonly key: string; readonly value: undefined } {
  return { key: groupKeys.descriptor(id), value: undefined }
}
