// The Prometheus metrics of a node's blob storage.
import type { BlobGauges, BlockHealth } from '../../../cluster/operating/operations-status.ts'
import type { BlockNodeStatus } from '../../../core/contracts/block-admin.ts'
import type { MetricTable, Series } from '../../../core/metrics/metric-table.ts'
import { blockMetrics } from '../../../server/metrics/block-metrics.ts'
import { withBucket } from '../operating/file-context.ts'
import { assertRightBlobs } from '../wrong-blobs.ts'

interface Source {
  readonly blobs?: BlobGauges | undefined
}

export const blobMetrics: MetricTable<Source> = {
  blob_written_bytes_total: [
    'Bytes of file and blob data that this node has stored',
    ({ blobs }) => blobs?.writtenBytes,
  ],
  blob_read_bytes_total: [
    'Bytes of file and blob data that this node has read, including for repair and verification',
    ({ blobs }) => blobs?.readBytes,
  ],
  blob_damaged_total: [
    'Block replicas and erasure-coded pieces that this node found damaged or missing',
    ({ blobs }) => blobs?.damaged,
  ],

  blob_blocks: ['Number of blocks in blob storage', ofCluster('blocks')],
  blob_blocks_coded: [
    'Blocks of file data that are stored with erasure coding instead of full replicas',
    ofCluster('coded'),
  ],
  blob_blocks_degraded: [
    'Blocks of file data that can be read, but lack a replica or an erasure-coded piece',
    ofCluster('degraded'),
  ],
  blob_blocks_unreadable: [
    'Blocks of file data that cannot be read, because too few replicas or erasure-coded pieces are intact',
    ofCluster('unreadable'),
  ],
  blob_bytes: ['Total size of all file and blob data before replication, in bytes', ofCluster('bytes')],
  blob_pending_blocks: ['Blocks waiting to be repaired, moved or erasure-coded', ofCluster('pending')],
  blob_pending_bytes: [
    'Bytes that pending repairs, moves and erasure coding will write',
    ofCluster('pendingBytes'),
  ],

  'member_blob_state{member,state}': [
    "Always 1; the label holds the state of a node's file storage: up, full, silent (unreachable), dead or leaving",
    byMember(({ state }) => [state, 1]),
  ],
  'member_blob_pieces{member}': [
    'Block replicas and erasure-coded pieces assigned to a member',
    byMember(({ pieces }) => [pieces]),
  ],
  'member_blob_bytes{member}': [
    'Bytes of file and blob data assigned to a node',
    byMember(({ usedBytes }) => [usedBytes]),
  ],
  'member_blob_free_bytes{member}': [
    "Free bytes on a member's disk",
    byMember(({ freeBytes }) => [freeBytes]),
  ],
  'member_blob_fill_ratio{member}': [
    "How full a node's file storage is, from 0 to 1: used bytes divided by used plus free bytes",
    byMember(({ usedBytes, freeBytes }) => [
      freeBytes === undefined ? undefined : usedBytes / Math.max(1, usedBytes + freeBytes),
    ]),
  ],
}

export const plugin = blockMetrics<Source>({
  isOfEveryNode: true,
  read: async ({ node }) => ({ blobs: node?.blobGauges }),
  table: blobMetrics,
  paired: {
    option: 'blobs',
    probe: (parts, signal) =>
      withBucket(parts, async (bucket) => {
        await assertRightBlobs(parts.store, bucket, signal)
        await bucket.pairing?.check()
      }),
  },
})

function ofCluster(field: keyof BlockHealth | 'coded' | 'bytes' | 'pending' | 'pendingBytes') {
  return ({ blobs }: Source): number | undefined => blobs?.status?.[field]
}

function byMember(seriesOf: (node: BlockNodeStatus) => Series) {
  return ({ blobs }: Source): Series[] =>
    (blobs?.status?.nodes ?? []).map((node): Series => [`${node.id}`, ...seriesOf(node)])
}
