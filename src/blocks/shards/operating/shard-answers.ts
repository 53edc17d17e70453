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
import { whole } from '../../../core/block/operation-fields.ts'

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
  splitCallsPerSecond: z.number().describe('0: never'),
  splitBytes: z.number().describe('0: never'),
  leaderRegion: z.string().optional(),
}) satisfies Describes<ShardSettings>

const copyReport = z.object({
  role: z.string(),
  serves: z.enum(['everything', 'reads', 'nothing']).describe('reads: only those that need no other copy'),
  hasQuorum: z.boolean().describe('it is in touch with the side that decides'),
  keys: whole,
  bytes: whole,
  callsPerSecond: z.number(),
  calls: whole.describe('since the copy started'),
  staleness: z
    .object({ checked: whole, stale: whole, behindMsMax: z.number() })
    .describe('of the weak reads that it has checked against the other copies'),
  conflicts: whole.optional().describe('times that it met versions written without knowledge of each other'),
  tombstones: whole.optional().describe('deleted keys that not every copy is known to have deleted'),
  hints: whole.optional().describe('keys that wait for a copy that was away'),
}) satisfies Describes<CopyReport>

const copy = z.object({
  node: whole,
  address: z.string(),
  region: z.string().optional(),
  zone: z.string().optional(),
  report: copyReport.optional().describe('absent: it did not answer'),
})

const shard = z.object({
  id: whole,
  replication: z.enum(replications),
  holds: z.string().describe('key ranges, hash slots, arcs or directories'),
  copies: z.array(copy),
  keys: whole,
  bytes: whole,
  callsPerSecond: z.number(),
  isHot: z.boolean(),
  isMoving: z.boolean().describe('its copies are on their way to other nodes'),
})

const transfer = z.object({
  reason: z.enum(['split', 'merge', 'assign', 'grow']),
  from: whole,
  to: whole,
  sinceMs: z.number(),
})

export const shardsStatus = z
  .object({
    settings: shardSettings,
    version: whole,
    shards: z.array(shard),
    transfers: z.array(transfer).describe('the first is under way, the others wait'),
  })
  .meta({ id: 'ShardedStore' }) satisfies Describes<ShardsStatus>
