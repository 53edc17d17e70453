// The contract by which a block reports metrics and findings, and the reading of all blocks' metrics for one scrape.
import type { ClusterNode } from '../../cluster/node/cluster-node.ts'
import { prefixRange } from '../../core/base/bytes.ts'
import type { OpenHome } from '../../core/block/operation.ts'
import type { Store } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import type { MetricTable } from '../../core/metrics/metric-table.ts'
import type { Finding } from '../diagnosis/finding.ts'

export interface Scrape {
  /** Absent in a console outside the nodes, which reports as a leader does. */
  readonly node?: ClusterNode
  /** Where topics are kept. Default: in the store's own log. */
  readonly openLog?: Store['openLog']
  readonly openBlobs?: Store['openBlobs']
  readonly openHome?: OpenHome | undefined
  /** A client with the node's permissions. */
  readonly store: Store
  readonly world: World
  /** A scrape does not wait for a store that cannot answer. */
  readonly timeoutMs: number
  /** The full names of the metrics that are wanted. Default: all. */
  readonly names?: readonly string[] | undefined
}

/** What a block declares as `metrics`. */
export interface BlockMetrics<Source = unknown> {
  /** Whether every node reports. By default only the leader does, so that sums over all nodes are right. */
  readonly isOfEveryNode?: boolean
  /** Nothing is read while no key has this prefix. */
  readonly prefix?: string
  /** If it rejects, the metrics have no values in this scrape. */
  readonly read: (scrape: Scrape) => Promise<Source>
  readonly table: MetricTable<NoInfer<Source>>
  /** Finds the work that needs an operator, for `doctor` and the console. */
  readonly findings?: (source: NoInfer<Source>, nowMs: number) => Finding[]
  /** Replaces `findings` where `read` costs more than they need. */
  readonly examine?: (scrape: Scrape) => Promise<Finding[]>
  /** A separate server that holds the block's data. `probe` writes nothing, and rejects if it is unusable. */
  readonly paired?: {
    readonly option: 'log' | 'blobs'
    probe(
      parts: Omit<Scrape, 'timeoutMs'>,
      signal: AbortSignal,
      unread: (error: unknown) => void,
    ): Promise<void>
  }
}

/** What each block's `read` returned in one scrape, by its table. */
export type BlockGauges = ReadonlyMap<MetricTable<unknown>, unknown>

/** Declares a block's metrics. The compiler checks that the table fits what `read` returns. */
export function blockMetrics<Source>(metrics: BlockMetrics<Source>): BlockMetrics {
  return metrics as BlockMetrics
}

/** Reads each block's metrics, unless none is wanted, another node reports them, or the block has no keys. */
export async function readGauges(
  blocks: readonly BlockMetrics[],
  scrape: Scrape,
  onError?: (error: unknown) => void,
): Promise<BlockGauges> {
  const { node, names } = scrape
  const isLeader = node === undefined || node.status().role === 'leader'
  const isUnused = (prefix: string) =>
    node?.host.model.range({ ...prefixRange(prefix), countOnly: true }).count === 0
  const sourceOf = async ({ isOfEveryNode = false, prefix, read, table }: BlockMetrics) => {
    // A table's key is a name without the `althing_` prefix, followed by its labels: `sessions{name}`.
    const isWanted = (key: string): boolean => names?.includes(`althing_${key.split('{')[0]}`) === true
    if (names !== undefined && !Object.keys(table).some(isWanted)) return undefined
    if (!isLeader && !isOfEveryNode) return undefined
    if (prefix !== undefined && isUnused(prefix)) return undefined
    return await read(scrape)
  }
  const sources = await Promise.all(
    blocks.map((block) =>
      sourceOf(block).catch((error: unknown) => {
        onError?.(error)
        return undefined
      }),
    ),
  )
  return new Map(blocks.map(({ table }, i) => [table, sources[i]]))
}
