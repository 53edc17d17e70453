import { sum } from '../../../core/base/sum.ts'
import { withDefaults } from '../../../core/base/with-defaults.ts'
import type {
  CopyStatus,
  NewShards,
  ShardAdmin,
  ShardSettings,
  ShardsStatus,
  ShardStatus,
  ShardTuning,
  SplitOptions,
} from '../../../core/contracts/shards.ts'
import type { CallOptions } from '../../../core/contracts/store.ts'
import { describeSpans } from '../model/layout.ts'
import { checkShardsName } from '../model/shard-settings.ts'
import type { Plain } from '../../../cluster/operating/operator-calls.ts'
import type { ShardPlace } from '../server/shard-calls.ts'
import type { ShardLink } from './shard-link.ts'

/** A replica that takes longer to report its status is shown without one. */
const reportTimeoutMs = 1_500
/** A shard with fewer calls per second is never hot, however idle the others are. */
const minHotCalls = 100

/** Implements {@link ShardAdmin} through a cluster's admin operations. */
export class ClusterShards implements ShardAdmin {
  readonly #link: ShardLink

  constructor(link: ShardLink) {
    this.#link = link
  }

  async create(shards: NewShards, options?: CallOptions): Promise<boolean> {
    checkShardsName(shards?.name)
    return (await this.#link.operate('shards.create', plain(shards), options, 'idempotent')) === true
  }

  list(options?: CallOptions): Promise<readonly ShardSettings[]> {
    return this.#link.list(options)
  }

  async describe(name: string, options: CallOptions = {}): Promise<ShardsStatus> {
    const { map, places } = await this.#link.newestMap(checkShardsName(name), options)
    const { settings, version } = map
    const copies = await Promise.all(places.map((place) => this.#copiesAt(place, options)))
    const shards = map.shards.flatMap(({ id, replication, spans }, i) => {
      // A shard that was merged away stays in the map for a while, and is not shown.
      const isInTransfer = map.transfers.some(({ from, to }) => from === id || to === id)
      if (spans.length === 0 && !isInTransfer) return []
      const holds = describeSpans(settings.by, spans)
      return { id, replication, holds, isMoving: places[i]?.isMoving === true, ...totalsOf(copies[i] ?? []) }
    })
    const transfers = map.transfers.map(({ reason, from, to, sinceMs }) => ({ reason, from, to, sinceMs }))
    return { settings, version, shards: withHeat(shards, settings), transfers }
  }

  async configure(name: string, tuning: ShardTuning, options?: CallOptions): Promise<void> {
    await this.#link.operate('shards.configure', { name, tuning: plain(tuning) }, options, 'idempotent')
  }

  async split(name: string, shard: number, options: SplitOptions = {}): Promise<number> {
    const { at, replication } = options
    return Number(await this.#link.operate('shards.split', plain({ name, shard, at, replication }), options))
  }

  async grow(name: string, options?: CallOptions): Promise<number> {
    return Number(await this.#link.operate('shards.grow', { name }, options))
  }

  async merge(name: string, shard: number, into: number, options?: CallOptions): Promise<void> {
    await this.#link.operate('shards.merge', { name, shard, into }, options)
  }

  async assign(name: string, directory: string, shard: number, options?: CallOptions): Promise<void> {
    await this.#link.operate('shards.assign', { name, directory, shard }, options)
  }

  async move(name: string, shard: number, nodes: readonly number[], options?: CallOptions): Promise<void> {
    await this.#link.operate('shards.move', { name, shard, nodes }, options, 'idempotent')
  }

  async remove(name: string, options?: CallOptions): Promise<void> {
    await this.#link.operate('shards.remove', { name }, options)
  }

  async close(): Promise<void> {
    this.#link.close()
  }

  #copiesAt({ id, copies }: ShardPlace, { signal }: CallOptions): Promise<CopyStatus[]> {
    return Promise.all(
      copies.map(async (copy) => {
        const call = { signal, timeoutMs: reportTimeoutMs }
        const report = await this.#link.report(id, copy.address, call).catch(() => undefined)
        return report === undefined ? copy : { ...copy, report }
      }),
    )
  }
}

/** Drops the fields that are `undefined`. */
function plain(fields: object): Plain {
  return typeof fields === 'object' && fields !== null ? withDefaults({}, fields) : fields
}

function totalsOf(
  copies: readonly CopyStatus[],
): Pick<ShardStatus, 'copies' | 'keys' | 'bytes' | 'callsPerSecond'> {
  const reports = copies.flatMap(({ report }) => report ?? [])
  return {
    copies,
    keys: Math.max(0, ...reports.map(({ keys }) => keys)),
    bytes: Math.max(0, ...reports.map(({ bytes }) => bytes)),
    callsPerSecond: sum(reports.map(({ callsPerSecond }) => callsPerSecond)),
  }
}

/** Marks the hot shards: those over the store's call limit, or with over twice the mean load of the others. */
function withHeat(shards: readonly Omit<ShardStatus, 'isHot'>[], settings: ShardSettings): ShardStatus[] {
  const total = sum(shards.map(({ callsPerSecond }) => callsPerSecond))
  return shards.map((shard) => {
    const calls = shard.callsPerSecond
    const meanOfOthers = (total - calls) / (shards.length - 1)
    const isOverOthers = shards.length > 1 && calls >= minHotCalls && calls > 2 * meanOfOthers
    const isOverBound = settings.splitCallsPerSecond > 0 && calls > settings.splitCallsPerSecond
    return { ...shard, isHot: isOverOthers || isOverBound }
  })
}
