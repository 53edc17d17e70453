import { z } from 'zod'
import { textLines } from '../../core/base/text-lines.ts'
import { byteCount } from '../../core/contracts/byte-size.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { operationsOn } from '../../core/block/operation.ts'
import { text, wholeFrom } from '../../core/block/operation-fields.ts'
import { FileService } from './file-service.ts'
import {
  blockSettings,
  blocksStatus,
  entryInfo,
  fileCheck,
  fileList,
  fileUsage,
  scrubReport,
} from './operating/file-answers.ts'
import { existingEntry, withBlobs, withBlockAdmin, withFiles } from './operating/file-desk.ts'
import { formatEntry, formatScrub, formatSettings, formatUsage } from './operating/format-files.ts'

export const about = 'copy, list, move and check files; see the space and the health of their blocks'

const path = text(8_192).describe('such as /reports/may.csv')
const directory = path.default('/').describe('of a directory')
const flag = (about: string) => z.boolean().default(false).describe(about)
const optionalText = (about: string) => text(32).optional().describe(about)
/** Two paths of the greatest length. */
const bytesMax = 64 * 1_024

const sizeOf = (field: string, given: string | undefined) =>
  given === undefined ? undefined : byteCount(field, given)
const durationOf = (field: string, given: string | undefined) =>
  given === undefined ? undefined : durationArgument(field, given === '0' ? 0 : given)

const { read, change } = operationsOn((desk) => desk)

/** Files need the right `read` or `write` on `/althing/files/`, and their bytes that on `/althing/blobs/`. The block storage is for operators. */
export const operations = {
  list: read({
    summary: 'show one page of a directory',
    input: {
      path: directory,
      after: text(255).optional().describe('only greater names'),
      limit: wholeFrom(1, 1_000).default(1_000),
    },
    answer: fileList,
    run: (desk, { path, ...page }, { signal }) =>
      withFiles(desk, (files) => files.list(path, { ...page, signal })),
  }),
  stat: read({
    summary: 'show the kind, size, time and etag of a file or directory',
    input: { path },
    answer: entryInfo,
    run: (desk, { path }, { signal }) => withFiles(desk, (files) => existingEntry(files, path, { signal })),
    show: formatEntry,
  }),
  mkdir: change({
    summary: 'make a directory',
    input: { path, parents: flag('make those above it too; one that exists is no error') },
    bytesMax,
    answer: z.object({ path: z.string() }),
    run: async (desk, { path, parents }) => {
      await withFiles(desk, (files) => files.mkdir(path, { parents }))
      return { path }
    },
    show: ({ path }) => textLines([`made ${path}`]),
  }),
  rename: change({
    summary: 'give a file or a whole directory another path, in one step',
    input: { from: path, to: path, replace: flag('a file takes the place of a file of that name') },
    bytesMax,
    answer: z.object({ from: z.string(), to: z.string() }),
    run: async (desk, { from, to, replace }) => {
      await withFiles(desk, (files) => files.rename(from, to, { replace }))
      return { from, to }
    },
  }),
  remove: change({
    http: 'DELETE /files',
    summary: 'remove a file or directory, in one step',
    input: {
      path,
      recursive: flag('a directory goes with all that is in it'),
      ifMatch: text(256).optional().describe('only if it is a file with this etag'),
    },
    answer: z.object({ removed: z.boolean().describe('false: there was nothing of that name') }),
    run: async (desk, { path, ...options }) => ({
      removed: await withFiles(desk, (files) => files.remove(path, options)),
    }),
  }),
  usage: read({
    summary: 'show the bytes and names below a directory, and its quota',
    description: 'With a quota this is one read. Otherwise it walks the tree.',
    input: { path: directory },
    answer: fileUsage,
    run: (desk, { path }, { signal }) => withFiles(desk, (files) => files.usage(path, { signal })),
    show: (usage, { path }) => formatUsage(path, usage),
  }),
  quota: change({
    summary: 'replace the quota of a directory; without a bound, remove it',
    input: {
      path: path.describe('of a directory'),
      bytes: optionalText("a bound on the sum of the files' sizes, such as 10GiB"),
      names: wholeFrom(0).optional().describe('a bound on files and directories together'),
    },
    bytesMax,
    answer: fileUsage,
    run: (desk, { path, bytes, names }) =>
      withFiles(desk, async (files) => {
        await files.setQuota(path, { bytes: bytes === '0' ? 0 : bytes, names })
        return await files.usage(path)
      }),
    show: (usage, { path }) => formatUsage(path, usage),
  }),
  check: read({
    summary: 'look for files whose bytes are lost or damaged, and for quotas that count wrongly',
    input: { path: directory, deep: flag('read every byte, not only the last of each block') },
    answer: fileCheck,
    run: (desk, { path, deep }, { signal }) =>
      withFiles(desk, (files) => files.check(path, { deep, signal })),
  }),
  collect: change({
    summary: 'give back the space of files that were removed or replaced',
    input: {
      olderThan: text(32)
        .default('10m')
        .describe('only of those gone for so long; less may break reads that have begun'),
    },
    answer: z.object({ collected: z.literal(true) }),
    run: async ({ store, world, openBlobs }, { olderThan }) => {
      const keepDeletedFor = durationOf('olderThan', olderThan)
      const files = new FileService({ store, world, openBlobs, keepDeletedFor })
      try {
        await files.collect()
      } finally {
        await files.close()
      }
      return { collected: true } as const
    },
    show: () => textLines(['all space that was due is given back']),
  }),
  storage: read({
    summary: 'show where the bytes are kept: the nodes, their free space, damaged blocks and repairs',
    access: 'operator',
    answer: z.object({
      durability: z
        .enum(['memory', 'disk', 'replicated'])
        .optional()
        .describe('absent: there is no place for bytes'),
      cluster: blocksStatus.optional().describe('absent: the bytes are in a folder or in S3'),
    }),
    run: (desk, _, call) =>
      withBlobs(desk, async (blobs) => ({
        durability: blobs?.capabilities.durability,
        cluster: await blobs?.admin?.status(call),
      })),
  }),
  scrub: change({
    summary: 'have every node check all its blocks now; damaged replicas are replaced afterwards',
    access: 'operator',
    answer: z.array(scrubReport),
    run: (desk) => withBlockAdmin(desk, (admin) => admin.scrub()),
    show: formatScrub,
  }),
  configure: change({
    summary: 'change the given settings of the block storage, and show all',
    access: 'operator',
    input: {
      replicas: wholeFrom(1, 9).optional().describe('replicas of each block'),
      blockSize: optionalText('of new blocks: a multiple of 64KiB, at most 64MiB'),
      deadAfter: optionalText('replace the replicas of a node that is silent for so long, such as 10m'),
      repairRate: optionalText('bytes a second for repair, balancing and erasure coding, such as 64MiB'),
      coldAfter: optionalText('erasure-code blocks of this age, such as 7d; 0: never'),
      scrubEvery: optionalText('each node checks all its blocks so often'),
      scrubRate: optionalText('bytes a second that a node reads for that'),
      tidyEvery: optionalText('each node deletes unused blocks so often'),
    },
    answer: blockSettings,
    run: async (desk, given, call) => {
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
      return await withBlockAdmin(desk, (admin) => admin.configure(settings, call))
    },
    show: formatSettings,
  }),
}
