// Restores the blocks of files and blobs from a backup onto the members of a new cluster.
import { endingWith } from '../../../core/base/ending-with.ts'
import { AlthingError } from '../../../core/contracts/errors.ts'
import { blobsPrefix } from '../../../core/contracts/file-marks.ts'
import type { StoreState } from '../../../core/model/snapshot.ts'
import type { VersionMap } from '../../../core/model/version-map.ts'
import type { NodeId } from '../../../protocols/raft/types.ts'
import { chunkBytes, ChunkFramer } from '../adapters/checked-chunks.ts'
import { jsonOf, settingsFrom } from './block-catalog.ts'
import { blobKeys, type BlockRecord, fileName, pieceName, whole } from './block-record.ts'
import { PieceFiles } from './piece-files.ts'
import { blocksIn, decodeBlockPart } from './backup-blocks.ts'
import { withoutPrefix } from '../../../cluster/backup/backup-state.ts'
import { replaceJson } from '../../../server/backup/restored-state.ts'
import type { BlockRestore, RestoreStart } from '../../../server/backup/block-backup.ts'
import { assertBytesRestored, marksIn, withoutIdleIdentity } from './restored-files.ts'
import type { BackupPart } from '../../../server/backup/backup-types.ts'

interface RestoredBlocks {
  /** The default store's state, with the blocks' new locations. */
  readonly state: StoreState
  /** The members that get a replica, by the id of each block that is complete in the backup. */
  readonly holders: ReadonlyMap<string, readonly NodeId[]>
}

const replica = { index: whole, generation: 0 }

// Assigns replicas to the members round robin, identically on every machine. The new cluster later spreads them over
// zones. If the backup has no blocks, `saved` is undefined and the new cluster lists no blobs.
function placeBlocks(
  state: StoreState,
  saved: ReadonlyMap<string, number> | undefined,
  members: readonly NodeId[],
): RestoredBlocks {
  const holders = new Map<string, readonly NodeId[]>()
  const current = withoutPrefix(state.keys.current, saved === undefined ? blobsPrefix : blobKeys.hold(''))
  const settings = state.keys.current.get(blobKeys.settings)
  if (settings !== undefined) current.set(settings.key, settings)
  const count = Math.min(settingsFrom(settings && jsonOf(settings)).replicas, members.length)
  for (const [turn, { id }] of (saved === undefined ? [] : blocksIn(state)).entries()) {
    const nodes = Array.from({ length: count }, (_, i) => members[(turn + i) % members.length] as NodeId)
    // A block that the backup lacks stays listed. Its nodes then find it missing, and the status names its blob.
    if (saved?.has(id) === true) holders.set(id, nodes)
    recordReplicas(current, id, nodes)
  }
  return { state: { ...state, keys: { ...state.keys, current } }, holders }
}

function recordReplicas(tree: VersionMap, id: string, nodes: readonly NodeId[]): void {
  const pieces = nodes.map((node) => ({ node, ...replica }))
  replaceJson(tree, blobKeys.block(id), (record: BlockRecord) => ({ ...record, pieces }))
}

/** Writes the replicas of member `node`, one part at a time. They are durable once this resolves. */
async function restoreBlocks(
  files: PieceFiles,
  node: NodeId,
  holders: RestoredBlocks['holders'],
  readAgain: () => AsyncIterable<BackupPart>,
): Promise<void> {
  const left = new Set([...holders].flatMap(([id, nodes]) => (nodes.includes(node) ? [id] : [])))
  let isInBlockSection = false
  for await (const part of left.size === 0 ? [] : readAgain()) {
    if (part.type !== 'data') isInBlockSection = part.type === 'blocks'
    else if (isInBlockSection) {
      const { id, size, offset, bytes } = decodeBlockPart(part.data)
      if (!left.has(id)) continue
      const framer = new ChunkFramer(pieceName(id, whole), offset / chunkBytes, bytes.length)
      framer.add(bytes)
      await files.write(fileName(id, replica), offset / chunkBytes, framer.finish())
      if (offset + bytes.length < size) continue
      await files.seal(fileName(id, replica), size)
      left.delete(id)
    }
  }
  if (left.size > 0)
    throw new AlthingError(
      'corrupt',
      'blocks are missing from the backup file, which changed after it was verified',
    )
}

/** Plans a restore. Group 1 is the default store, and only a backup of the whole cluster brings its blocks. */
export function planFiles({ backup, own: restoredGroup, options }: RestoreStart): BlockRestore {
  const isWholeCluster = restoredGroup.group === 1
  let placed: RestoredBlocks
  return {
    adjust({ id, name, state, configuration }) {
      if (id === 1)
        placed = placeBlocks(state, isWholeCluster ? backup.blocks?.whole : undefined, configuration.voters)
      const stores = [
        [name, marksIn(state)] as const,
        ...(id === 1 && isWholeCluster ? backup.shardFiles : []),
      ]
      if (options.blobsElsewhere !== true)
        for (const [store, marks] of stores) assertBytesRestored(store, marks, placed.state)
      return withoutIdleIdentity(id === 1 ? placed.state : state)
    },
    async writeFiles(world, directory, node, readAgain) {
      const files = new PieceFiles(world, directory)
      await endingWith(restoreBlocks(files, node, placed.holders, readAgain), () => files.close())
    },
  }
}
