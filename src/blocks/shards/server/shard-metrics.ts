import type { CopyReport, ShardsStatus, ShardStatus } from '../../../core/contracts/shards.ts'
import { type MetricTable, seconds, type Series } from '../../../core/metrics/metric-table.ts'
import { sharedAbortController } from '../../../core/base/shared-abort.ts'
import { blockMetrics, type Scrape } from '../../../server/metrics/block-metrics.ts'
import { describeStores } from '../operating/describe-stores.ts'
import { shardsPrefix } from './shard-catalog.ts'

const table: MetricTable<readonly ShardsStatus[]> = {
  'shard_keys{shard,store}': ['Number of keys in a shard', byShard(({ keys }) => [[keys]])],
  'shard_bytes{shard,store}': ['Size of one replica of a shard', byShard(({ bytes }) => [[bytes]])],
  'shard_hot{shard,store}': [
    '1 if the shard is hot: over its call limit, or much busier than the others',
    byShard(({ isHot }) => [[isHot]]),
  ],
  'shard_moving{shard,store}': [
    "1 while the shard's replicas are moving to other nodes",
    byShard(({ isMoving }) => [[isMoving]]),
  ],
  'shard_copies{shard,store,serves}': [
    'Replicas of a shard, by what they serve: everything, reads, nothing, or unknown if unreachable',
    byShard(({ copies }) =>
      ['everything', 'reads', 'nothing', 'unknown'].map((serves) => [
        serves,
        copies.filter(({ report }) => (report?.serves ?? 'unknown') === serves).length,
      ]),
    ),
  ],
  'shard_transfer_timestamp_seconds{shard,store,to,reason}': [
    'Start time of each running transfer of a key range between shards',
    (shards) =>
      shards.flatMap(({ settings: { name }, transfers }) =>
        transfers.map(
          ({ from, to, reason, sinceMs }): Series => [`${from}`, name, `${to}`, reason, seconds(sinceMs)],
        ),
      ),
  ],
  'shard_calls_total{shard,store,member}': [
    'Calls that a replica has served',
    byReplica(({ calls }) => calls),
  ],
  'shard_conflicts_total{shard,store,member}': [
    'Conflicts between concurrent writes that a quorum or multi-primary replica has seen',
    byReplica(({ conflicts }) => conflicts),
  ],
  'shard_tombstones{shard,store,member}': [
    'Markers of deleted keys, kept until every replica has confirmed the deletion',
    byReplica(({ tombstones }) => tombstones),
  ],
  'shard_hints{shard,store,member}': [
    'Keys whose writes are held for delivery to a replica that was down (hinted handoff)',
    byReplica(({ hints }) => hints),
  ],
  'shard_checked_reads_total{shard,store,member}': [
    'Non-linearizable reads that were compared with other replicas to measure staleness',
    byReplica(({ staleness }) => staleness.checked),
  ],
  'shard_stale_reads_total{shard,store,member}': [
    'Non-linearizable reads that proved stale when compared with other replicas',
    byReplica(({ staleness }) => staleness.stale),
  ],
  'shard_staleness_max_seconds{shard,store,member}': [
    'Greatest staleness among the non-linearizable reads that were compared with other replicas',
    byReplica(({ staleness }) => seconds(staleness.behindMsMax)),
  ],
}

export const plugin = blockMetrics({ prefix: shardsPrefix, read: readStores, table })

async function readStores({ store, world, timeoutMs }: Scrape): Promise<readonly ShardsStatus[]> {
  const admin = await store.openShards?.()
  if (admin === undefined) return []
  // Replicas that have not answered by the timeout are reported as unknown.
  const limit = sharedAbortController()
  const timer = world.timers.after(timeoutMs, () => limit.abort())
  try {
    return await describeStores(admin, { signal: limit.signal })
  } finally {
    timer.cancel()
    await admin.close()
  }
}

function byShard(seriesOf: (shard: ShardStatus) => readonly Series[]) {
  return (stores: readonly ShardsStatus[]): Series[] =>
    stores.flatMap(({ settings: { name }, shards }) =>
      shards.flatMap((shard) => seriesOf(shard).map((series): Series => [`${shard.id}`, name, ...series])),
    )
}

/** Reports a series per replica. Each counts from its own start, so a sum would drop when one is silent or moves. */
function byReplica(valueOf: (report: CopyReport) => number | undefined) {
  return byShard(({ copies }) => copies.map(({ node, report }) => [`${node}`, report && valueOf(report)]))
}
