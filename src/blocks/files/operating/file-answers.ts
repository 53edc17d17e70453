// The response schemas of the file operations, for the OpenAPI document.
import { z } from 'zod'
import type { BlockSettings, BlocksStatus, ScrubReport } from '../../../core/contracts/block-admin.ts'
import type { Describes } from '../../../core/block/operation.ts'
import { namedObject, optional, whole } from '../../../core/block/operation-fields.ts'
import type { EntryInfo, FileCheck, FileInfo, FileList, FileUsage } from '../file-types.ts'

const named = { path: z.string(), name: z.string() }

export const fileInfo = namedObject('File', {
  kind: z.literal('file'),
  ...named,
  size: whole,
  etag: z.string().describe('version tag; changes with each write, but not with a rename'),
  modifiedMs: z.number(),
}) satisfies Describes<FileInfo>

export const entryInfo = z.discriminatedUnion('kind', [
  fileInfo,
  z.object({
    kind: z.literal('directory'),
    ...named,
    createdMs: z.number().describe('creation time in Unix milliseconds; 0 for the root'),
  }),
]) satisfies Describes<EntryInfo>

export const fileList = z.object({
  entries: z.array(entryInfo).describe('entries, sorted by the UTF-8 bytes of their names'),
  next: optional.string('set if there are more entries; pass it as `after` for the next page'),
}) satisfies Describes<FileList>

export const fileUsage = namedObject('FileUsage', {
  bytes: whole.describe('total size of the files in bytes'),
  names: whole.describe('number of files and directories'),
  quota: z.object({ bytes: whole.optional(), names: whole.optional() }).optional(),
}) satisfies Describes<FileUsage>

export const fileCheck = z.object({
  files: whole,
  directories: whole,
  bytes: whole,
  problems: z
    .array(z.object({ path: z.string(), problem: z.string() }))
    .describe('problems found, up to 1,000'),
}) satisfies Describes<FileCheck>

export const blockSettings = namedObject('BlockSettings', {
  replicas: whole,
  blockBytes: whole,
  deadAfterMs: z.number(),
  repairBytesPerSecond: z.number(),
  coldAfterMs: z.number().describe('age at which blocks are erasure-coded; 0 means never'),
  scrubEveryMs: z.number(),
  scrubBytesPerSecond: z.number(),
  tidyEveryMs: z.number(),
}) satisfies Describes<BlockSettings>

export const blocksStatus = z.object({
  settings: blockSettings,
  nodes: z.array(
    z.object({
      id: whole,
      address: z.string(),
      region: z.string().optional(),
      zone: z.string().optional(),
      state: z.enum(['up', 'full', 'silent', 'dead', 'leaving']),
      pieces: whole.describe('number of replicas and erasure-coded pieces assigned to the node'),
      usedBytes: whole,
      freeBytes: optional.number("free bytes on the node's disk; absent while it is unreachable"),
      silentForMs: optional.whole('how long the node has been unreachable, if it is'),
    }),
  ),
  blocks: whole,
  coded: whole.describe('number of data blocks that are stored with erasure coding instead of full replicas'),
  degraded: whole.describe('blocks that are readable, but lack a replica or erasure-coded piece'),
  unreadable: whole.describe('blocks with too few intact replicas on reachable nodes'),
  unreadableKeys: z.array(z.string()).describe('blobs with an unreadable block, up to 100'),
  bytes: whole.describe('total size of all blocks, before replication'),
  storedBytes: whole.describe('total size of all replicas and erasure-coded pieces'),
  repairs: z
    .array(
      z.object({
        block: z.string(),
        reason: z.enum(['repair', 'decommission', 'spread', 'balance', 'encode']),
        to: z.array(whole).describe('the nodes that are receiving the block'),
        bytes: whole,
        forMs: whole.describe('time since the repair started'),
      }),
    )
    .describe('repairs in progress'),
  pending: whole.describe('blocks still to be repaired, moved or erasure-coded'),
  pendingBytes: whole,
  repairProblem: optional.string('the latest repair error, if any'),
}) satisfies Describes<BlocksStatus>

export const scrubReport = z.object({
  node: whole,
  checked: z
    .object({ pieces: whole, bytes: whole, damaged: whole })
    .optional()
    .describe("the result of verifying the node's file data; absent if the node did not respond"),
}) satisfies Describes<ScrubReport>
