// The schemas of the answers to the shard operations. They also generate the HTTP API's reference.
import { z } from 'zod'
import {
  conflictPolicies,
  type CopyReport,
  divisions,
  partitionPolicies,
  replications,
  type ShardSettings,
  type ShardsStatus,
} from '../../../core/contracts/shards.ts'
import type { Describes } from '../../../core/block/operation.ts'
import { namedObject, optional, whole } from '../../../core/block/operation-fields.ts'

export const shardSettings = z.object({
  name: z.string(),
  by: z.enum(divisions),
  replication: z.enum(replications),
  replicas: whole,
  onPartition: z.enum(partitionPolicies),
  conflicts: z.enum(conflictPolicies).optional(),
  minInSync: whole.optional(),
  r: whole.optional(),
  w: whole.optional(),
  splitCallsPerSecond: z
    .number()
    .describe('calls per second above which a shard is split automatically; 0 disables it'),
  splitBytes: z.number().describe('size in bytes above which a shard is split automatically; 0 disables it'),
  leaderRegion: z.string().optional(),
}) satisfies Describes<ShardSettings>

const copyReport = z.object({
  role: z.string(),
  serves: z
    .enum(['everything', 'reads', 'nothing'])
    .describe(
      'which requests the replica can serve now; `reads` means only reads that need no other replica',
    ),
  hasQuorum: z.boolean().describe('whether the replica can reach a quorum'),
  keys: whole,
  bytes: whole,
  callsPerSecond: z.number(),
  calls: whole.describe('calls served since the replica started'),
  staleness: z
    .object({ checked: whole, stale: whole, behindMsMax: z.number() })
    .describe(
      "how stale this replica's non-linearizable reads were, measured by comparing a sample with other replicas",
    ),
  conflicts: optional.whole('number of conflicts between concurrent writes'),
  tombstones: optional.whole('markers of deleted keys, kept until every replica has confirmed the deletion'),
  hints: optional.whole(
    'keys whose writes are held for delivery to a replica that was down (hinted handoff)',
  ),
}) satisfies Describes<CopyReport>

const copy = z.object({
  node: whole,
  address: z.string(),
  region: z.string().optional(),
  zone: z.string().optional(),
  report: copyReport.optional().describe("the replica's status; absent if it did not respond"),
})

const shard = z.object({
  id: whole,
  replication: z.enum(replications),
  holds: z.string().describe('the key ranges, hash slots, ring arcs or directories that the shard owns'),
  copies: z.array(copy),
  keys: whole,
  bytes: whole,
  callsPerSecond: z.number(),
  isHot: z.boolean(),
  isMoving: z.boolean().describe("whether the shard's replicas are moving to other nodes"),
})

const transfer = z.object({
  reason: z.enum(['split', 'merge', 'assign', 'grow']),
  from: whole,
  to: whole,
  sinceMs: z.number(),
})

export const shardsStatus = namedObject('ShardedStore', {
  settings: shardSettings,
  version: whole,
  shards: z.array(shard),
  transfers: z.array(transfer).describe('key transfers; the first is running, and the rest are queued'),
}) satisfies Describes<ShardsStatus>
