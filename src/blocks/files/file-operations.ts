import { z } from 'zod'
import { textLines } from '../../core/base/text-lines.ts'
import { byteCount } from '../../core/contracts/byte-size.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { operationsOn, operationsWithin } from '../../core/block/operation.ts'
import { optional, text, wholeFrom } from '../../core/block/operation-fields.ts'
import {
  blockSettings,
  blocksStatus,
  entryInfo,
  fileCheck,
  fileList,
  fileUsage,
  scrubReport,
} from './operating/file-answers.ts'
import {
  existingEntry,
  withBlobs,
  withBlockAdmin,
  withFiles,
  withNewFiles,
} from './operating/file-context.ts'
import { formatEntry, formatScrub, formatSettings, formatUsage } from './operating/format-files.ts'

export const about = 'copy, list, move and check files; show storage usage and health'

const path = text(8_192).describe('absolute path, such as /reports/may.csv')
const directory = path.default('/').describe('path of the directory')
const flag = (about: string) => z.boolean().default(false).describe(about)
/** The largest request body, enough for two paths of the maximum length. */
const maxBytes = 64 * 1_024

const sizeOf = (field: string, given: string | undefined) =>
  given === undefined ? undefined : byteCount(field, given)
const durationOf = (field: string, given: string | undefined) =>
  given === undefined ? undefined : durationArgument(field, given === '0' ? 0 : given)

const { read, change } = operationsWithin(withFiles)
/** For the operations that manage blob storage, which open what they need themselves. */
const onStorage = operationsOn((context) => context)

// The HTTP routes and commands of files. They need the permission `read` or `write` on `/althing/files/`, and for
// contents on `/althing/blobs/`. Only operators may manage block storage.
export const operations = {
  list: read({
    summary: 'list one page of a directory',
    input: {
      path: directory,
      after: optional.text(255, 'list only names that sort after this one'),
      limit: wholeFrom(1, 1_000).default(1_000),
    },
    answer: fileList,
    run: (files, { path, ...page }, { signal }) => files.list(path, { ...page, signal }),
  }),
  stat: read({
    summary: 'show the kind, size, time and etag of a file or directory',
    input: { path },
    answer: entryInfo,
    run: (files, { path }, { signal }) => existingEntry(files, path, { signal }),
    show: formatEntry,
  }),
  mkdir: change({
    summary: 'create a directory',
    input: { path, parents: flag('create missing parent directories, and accept an existing directory') },
    bytesMax: maxBytes,
    answer: z.object({ path: z.string() }),
    run: async (files, { path, parents }) => {
      await files.mkdir(path, { parents })
      return { path }
    },
    show: ({ path }) => textLines([`made ${path}`]),
  }),
  rename: change({
    summary: 'move or rename a file or directory atomically',
    input: { from: path, to: path, replace: flag('overwrite an existing file at the target path') },
    bytesMax: maxBytes,
    answer: z.object({ from: z.string(), to: z.string() }),
    run: async (files, { from, to, replace }) => {
      await files.rename(from, to, { replace })
      return { from, to }
    },
  }),
  remove: change({
    http: 'DELETE /files',
    summary: 'remove a file or directory atomically',
    input: {
      path,
      recursive: flag('remove directories together with their contents'),
      ifMatch: optional.text(256, 'remove the file only if it has this etag'),
    },
    answer: z.object({ removed: z.boolean().describe('false if the path did not exist') }),
    run: async (files, { path, ...options }) => ({ removed: await files.remove(path, options) }),
  }),
  usage: read({
    summary: 'show the total size, entry count and quota of a directory',
    description: 'A directory with a quota needs only one read. Otherwise the whole tree is scanned.',
    input: {
      path: directory,
      limit: wholeFrom(1)
        .optional()
        .describe('stop the scan after this many entries; larger totals are then lower bounds'),
    },
    answer: fileUsage,
    run: (files, { path, limit }, { signal }) => files.usage(path, { limit, signal }),
    show: (usage, { path }) => formatUsage(path, usage),
  }),
  quota: change({
    summary: "set a directory's quota, or remove it by giving no limits",
    input: {
      path: path.describe('path of the directory'),
      bytes: optional.quantity('maximum total size of the files, such as 10GiB'),
      names: wholeFrom(0).optional().describe('maximum number of files and directories'),
    },
    bytesMax: maxBytes,
    answer: fileUsage,
    run: async (files, { path, bytes, names }) => {
      await files.setQuota(path, { bytes: bytes === '0' ? 0 : bytes, names })
      return await files.usage(path)
    },
    show: (usage, { path }) => formatUsage(path, usage),
  }),
  check: read({
    summary: 'find files with lost or damaged data, and incorrect quota counters',
    input: {
      path: directory,
      deep: flag('verify all file contents; by default only the last byte of each block is read'),
    },
    answer: fileCheck,
    run: (files, { path, deep }, { signal }) => files.check(path, { deep, signal }),
  }),
  collect: onStorage.change({
    summary: 'reclaim the space of removed or replaced files',
    input: {
      olderThan: text(32)
        .default('10m')
        .describe(
          'reclaim only files deleted at least this long ago; a short time may break reads in flight',
        ),
    },
    answer: z.object({ collected: z.literal(true) }),
    run: async (context, { olderThan }) => {
      await withNewFiles(context, (files) => files.collect(), durationOf('olderThan', olderThan))
      return { collected: true } as const
    },
    show: () => textLines(['reclaimed the space of all eligible deleted files']),
  }),
  storage: onStorage.read({
    summary: 'show blob storage: its nodes, free space, damaged blocks and repairs',
    access: 'operator',
    answer: z.object({
      durability: optional.enum(
        ['memory', 'disk', 'replicated'],
        'the blob storage engine; absent if none is configured',
      ),
      cluster: blocksStatus
        .optional()
        .describe('block storage status; absent if file contents are in a folder or on S3'),
    }),
    run: (context, _, call) =>
      withBlobs(context, async (blobs) => ({
        durability: blobs?.capabilities.durability,
        cluster: await blobs?.admin?.status(call),
      })),
  }),
  scrub: onStorage.change({
    summary: 'verify the checksums of all file data on every node now; damaged replicas are then replaced',
    access: 'operator',
    answer: z.array(scrubReport),
    run: (context) => withBlockAdmin(context, (admin) => admin.scrub()),
    show: formatScrub,
  }),
  configure: onStorage.change({
    summary: 'change how the cluster stores and repairs file data, and show the resulting settings',
    access: 'operator',
    input: {
      replicas: wholeFrom(1, 9).optional().describe('number of replicas of each block of file data'),
      blockSize: optional.quantity(
        'size of the blocks that new files are split into: a multiple of 64KiB, at most 64MiB',
      ),
      deadAfter: optional.quantity(
        "rebuild a node's replicas elsewhere once it is unreachable for this long, such as 10m",
      ),
      repairRate: optional.quantity(
        'bytes per second for repair, rebalancing and erasure coding, such as 64MiB',
      ),
      coldAfter: optional.quantity(
        'save space by erasure-coding file data older than this, such as 7d; 0 disables it',
      ),
      scrubEvery: optional.quantity('how often each node verifies the checksums of all its file data'),
      scrubRate: optional.quantity('bytes per second that a node reads to verify its file data'),
      tidyEvery: optional.quantity('how often each node deletes data blocks that no file or blob uses'),
    },
    answer: blockSettings,
    run: async (context, given, call) => {
      const settings = {
        replicas: given.replicas,
        blockBytes: sizeOf('blockSize', given.blockSize),
        deadAfterMs: durationOf('deadAfter', given.deadAfter),
        repairBytesPerSecond: sizeOf('repairRate', given.repairRate),
        coldAfterMs: durationOf('coldAfter', given.coldAfter),
        scrubEveryMs: durationOf('scrubEvery', given.scrubEvery),
        scrubBytesPerSecond: sizeOf('scrubRate', given.scrubRate),
        tidyEveryMs: durationOf('tidyEvery', given.tidyEvery),
      }
      return await withBlockAdmin(context, (admin) => admin.configure(settings, call))
    },
    show: formatSettings,
  }),
}
