import { z } from 'zod'
import type { BlockSettings, BlocksStatus, ScrubReport } from '../../../core/contracts/block-admin.ts'
import type { Describes } from '../../../core/block/operation.ts'
import { whole } from '../../../core/block/operation-fields.ts'
import type { EntryInfo, FileCheck, FileInfo, FileList, FileUsage } from '../file-types.ts'

const named = { path: z.string(), name: z.string() }

export const fileInfo = z
  .object({
    kind: z.literal('file'),
    ...named,
    size: whole,
    etag: z.string().describe('new with each write; a rename keeps it'),
    modifiedMs: z.number(),
  })
  .meta({ id: 'File' }) satisfies Describes<FileInfo>

export const entryInfo = z.discriminatedUnion('kind', [
  fileInfo,
  z.object({ kind: z.literal('directory'), ...named, createdMs: z.number().describe('0 for the root') }),
]) satisfies Describes<EntryInfo>

export const fileList = z.object({
  entries: z.array(entryInfo).describe("in the order of the names' UTF-8"),
  next: z.string().optional().describe('there are more: give this as `after`'),
}) satisfies Describes<FileList>

export const fileUsage = z
  .object({
    bytes: whole.describe("the sum of the files' sizes"),
    names: whole.describe('files and directories'),
    quota: z.object({ bytes: whole.optional(), names: whole.optional() }).optional(),
  })
  .meta({ id: 'FileUsage' }) satisfies Describes<FileUsage>

export const fileCheck = z.object({
  files: whole,
  directories: whole,
  bytes: whole,
  problems: z.array(z.object({ path: z.string(), problem: z.string() })).describe('the first 1,000'),
}) satisfies Describes<FileCheck>

export const blockSettings = z
  .object({
    replicas: whole,
    blockBytes: whole,
    deadAfterMs: z.number(),
    repairBytesPerSecond: z.number(),
    coldAfterMs: z.number().describe('0: never'),
    scrubEveryMs: z.number(),
    scrubBytesPerSecond: z.number(),
    tidyEveryMs: z.number(),
  })
  .meta({ id: 'BlockSettings' }) satisfies Describes<BlockSettings>

export const blocksStatus = z.object({
  settings: blockSettings,
  nodes: z.array(
    z.object({
      id: whole,
      address: z.string(),
      region: z.string().optional(),
      zone: z.string().optional(),
      state: z.enum(['up', 'full', 'silent', 'dead', 'leaving']),
      pieces: whole.describe('copies and pieces that it should hold'),
      usedBytes: whole,
      freeBytes: z.number().optional().describe('of its file system; absent while it does not answer'),
      silentForMs: whole.optional().describe('while it does not answer: for how long'),
    }),
  ),
  blocks: whole,
  coded: whole.describe('blocks that are erasure-coded'),
  degraded: whole.describe('blocks that can be read, but lack a copy or piece'),
  unreadable: whole.describe('blocks with too few intact copies on nodes that answer'),
  unreadableKeys: z.array(z.string()).describe('the first 100 blobs with such a block'),
  bytes: whole.describe('of all blocks'),
  storedBytes: whole.describe('of all their copies and pieces'),
  repairs: z
    .array(
      z.object({
        block: z.string(),
        reason: z.enum(['repair', 'decommission', 'spread', 'balance', 'encode']),
        to: z.array(whole).describe('the nodes that fetch it'),
        bytes: whole,
        forMs: whole.describe('since it began'),
      }),
    )
    .describe('under way'),
  pending: whole.describe('blocks with work that waits or is under way'),
  pendingBytes: whole,
  repairProblem: z.string().optional().describe('why some of this work has just failed'),
}) satisfies Describes<BlocksStatus>

export const scrubReport = z.object({
  node: whole,
  checked: z
    .object({ pieces: whole, bytes: whole, damaged: whole })
    .optional()
    .describe('absent: the node did not answer'),
}) satisfies Describes<ScrubReport>
