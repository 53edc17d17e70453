import type { SectionKind } from '../../../cluster/backup/backup-format.ts'
import { formatBytes } from '../../../core/contracts/byte-size.ts'
import { AlthingError } from '../../../core/contracts/errors.ts'
import { chunksOf, section } from '../../../server/backup/backup-sections.ts'
import type { BackupWriter } from '../../../server/backup/backup-writer.ts'
import type { BegunStore, BlockBackup } from '../../../server/backup/block-backup.ts'
import { BlocksTally, blocksIn, type BackupBlocks, type SavedBlocks } from './backup-blocks.ts'
import { planFiles } from './restore-blocks.ts'
import { fileListing, hasBytesElsewhere, marksIn } from './restored-files.ts'
import type { TakeBackupOptions, VerifiedGroup } from '../../../server/backup/backup-types.ts'

declare module '../../../cluster/backup/backup-format.ts' {
  interface SectionHeads {
    readonly blocks: BackupBlocks
  }
}

declare module '../../../server/backup/backup-types.ts' {
  interface TakenBackup {
    readonly blocks?: SavedBlocks
  }
  interface VerifiedBackup {
    /** Undefined if the backup holds no blocks. */
    readonly blocks: Pick<BlocksTally, 'saved' | 'whole'> | undefined
  }
}

/** The backup's section for blob data. `backup-blocks.ts` describes its records. */
export const fileSection: SectionKind<'blocks'> = { type: 'blocks', code: 9, format: 3 }

// How a cluster's backup saves, verifies and restores the blocks of files and blobs. `own` is always the default
// store, which lists the blocks. A store's "marks" say whether it has file contents, and under which identity.
export const fileBackup: BlockBackup = {
  ...fileListing,
  section: fileSection,
  describe({ blocks: saved }) {
    if (saved === undefined) return { holds: [], lacks: [] }
    const { blocks, lacking, bytes } = saved
    const effect = `${lacking} of ${blocks} blocks are not in the backup. After a restore, \`althing fs fsck\` names their files.`
    return {
      holds: [`  blobs: ${blocks - lacking} blocks, ${formatBytes(bytes)}`],
      lacks: lacking === 0 ? [] : [{ part: `${lacking} blocks of blobs`, effect }],
    }
  },
  savedIn: ({ blocks }) => ({ blocks: blocks?.saved }),
  restoredFrom: ({ blocks }) => ({ blocks: blocks?.saved }),
  save(store, options) {
    const blocks = Number(store.answer['blocks'] ?? 0)
    if (blocks === 0) return undefined
    if (options.withoutBlobs === true) return { manifest: { withoutBlobs: true } }
    return {
      format: fileSection.format,
      staysOpen: true,
      write: (writer) => takeBlocks(writer, store, blocks, options),
    }
  },
  check(fileName) {
    let blocks: BlocksTally | undefined
    return {
      open(head) {
        if (head.type !== 'blocks') return undefined
        blocks = new BlocksTally(head.blocks)
        return { name: 'a block', add: (data) => blocks?.add(data) }
      },
      finish(own) {
        if (blocks !== undefined) assertListed(fileName, own, blocks)
        return { blocks }
      },
    }
  },
  plan: planFiles,
  unreadIn({ name, state }, own, { blocks, shardFiles }) {
    const marks = (state === undefined ? shardFiles.get(name) : marksIn(state)) ?? { hasBytes: false }
    // Skip bytes that the manifest already reports as missing.
    const lacksBytes = (blocks?.saved.lacking ?? 0) > 0 || hasBytesElsewhere(marks, own)
    return lacksBytes || (state !== own && !marks.hasBytes) ? ['blobs'] : []
  },
}

async function* takeBlocks(
  writer: BackupWriter,
  { node, id }: BegunStore,
  blocks: number,
  options: TakeBackupOptions,
): AsyncGenerator<Uint8Array[], { blocks: SavedBlocks }, undefined> {
  const tally = new BlocksTally({ blocks })
  await node.operate('backup.blocks', { id })
  async function* chunks(): ReturnType<typeof chunksOf> {
    for await (const [data] of chunksOf(node, id)) {
      tally.add(data)
      yield [data, 'data']
    }
  }
  yield* section(writer, fileSection, { blocks }, chunks(), options)
  return { blocks: tally.saved }
}

function assertListed(name: string, own: VerifiedGroup | undefined, { saved, whole }: BlocksTally): void {
  const listed = own === undefined ? [] : blocksIn(own.state)
  const found = listed.filter(({ id, size }) => whole.get(id) === size)
  if (listed.length !== saved.blocks || found.length !== whole.size)
    throw new AlthingError('corrupt', `${name}: the backup's blocks do not match its blob metadata`)
}
