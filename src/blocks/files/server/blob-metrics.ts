import type { BlobGauges } from '../../../cluster/operating/operations-status.ts'
import type { BlockNodeStatus } from '../../../core/contracts/block-admin.ts'
import type { MetricTable, Series } from '../../../core/metrics/metric-table.ts'
import { blockMetrics } from '../../../server/metrics/block-metrics.ts'

interface Source {
  readonly blobs?: BlobGauges | undefined
}

export const blobMetrics: MetricTable<Source> = {
  blob_written_bytes_total: ['Bytes of blocks that this node has stored', ({ blobs }) => blobs?.writtenBytes],
  blob_read_bytes_total: [
    'Bytes of blocks that this node has read, including for repair and scrubbing',
    ({ blobs }) => blobs?.readBytes,
  ],
  blob_damaged_total: [
    'Block replicas and erasure-coded pieces that this node found damaged or missing',
    ({ blobs }) => blobs?.damaged,
  ],

  blob_blocks: ['Number of blocks in blob storage', ofCluster('blocks')],
  blob_blocks_coded: ['Blocks that are erasure-coded', ofCluster('coded')],
  blob_blocks_degraded: ['Blocks that can be read, but lack a replica or piece', ofCluster('degraded')],
  blob_blocks_unreadable: [
    'Blocks with too few intact replicas or pieces to be read',
    ofCluster('unreadable'),
  ],
  blob_bytes: ['Total size of all blocks before replication, in bytes', ofCluster('bytes')],
  blob_pending_blocks: ['Blocks waiting to be repaired, moved or erasure-coded', ofCluster('pending')],
  blob_pending_bytes: [
    'Bytes that pending repairs, moves and erasure coding will write',
    ofCluster('pendingBytes'),
  ],

  'member_blob_state{member,state}': [
    '1 for the current block storage state of a member',
    byMember(({ state }) => [state, 1]),
  ],
  'member_blob_pieces{member}': [
    'Block replicas and erasure-coded pieces assigned to a member',
    byMember(({ pieces }) => [pieces]),
  ],
  'member_blob_bytes{member}': [
    'Bytes of blocks assigned to a member',
    byMember(({ usedBytes }) => [usedBytes]),
  ],
  'member_blob_free_bytes{member}': [
    "Free bytes on a member's disk",
    byMember(({ freeBytes }) => [freeBytes]),
  ],
  'member_blob_fill_ratio{member}': [
    "A member's block bytes divided by its block bytes plus free bytes",
    byMember(({ usedBytes, freeBytes }) => [
      freeBytes === undefined ? undefined : usedBytes / Math.max(1, usedBytes + freeBytes),
    ]),
  ],
}

export const plugin = blockMetrics<Source>({
  isOfEveryNode: true,
  read: async ({ node }) => ({ blobs: node?.blobGauges }),
  table: blobMetrics,
})

function ofCluster(
  field: 'blocks' | 'coded' | 'degraded' | 'unreadable' | 'bytes' | 'pending' | 'pendingBytes',
) {
  return ({ blobs }: Source): number | undefined => blobs?.status?.[field]
}

function byMember(seriesOf: (node: BlockNodeStatus) => Series) {
  return ({ blobs }: Source): Series[] =>
    (blobs?.status?.nodes ?? []).map((node): Series => [`${node.id}`, ...seriesOf(node)])
}
