import { errorText } from '../../core/base/error-text.ts'
import { runToEnd } from '../../core/base/run-to-end.ts'
import { AlthingError } from '../../core/contracts/errors.ts'
import { PartitionModel } from '../../blocks/topics/model/partition-model.ts'
import type { StoreState } from '../../core/model/snapshot.ts'
import { SnapshotReader } from '../../core/model/snapshot-reader.ts'
import { framesIn } from '../../blocks/topics/server/log/frame.ts'
import { blocksIn, BlocksTally } from '../../blocks/files/server/backup-blocks.ts'
import type {
  BackupBlocks,
  BackupEnd,
  BackupGap,
  BackupGroup,
  BackupManifest,
  BackupPartition,
  BackupShards,
} from '../../cluster/backup/backup-format.ts'
import { gapsOf, groupsIn, partsElsewhere, withGaps } from './backup-gaps.ts'
import { readBackup } from './backup-reader.ts'
import { type SavedShards, shardMapsIn, ShardsTally } from '../../blocks/shards/server/backup-shards.ts'
import { type ListedPartition, partitionsIn } from '../../blocks/topics/server/backup-topics.ts'
import type { FileMarks } from '../../blocks/files/server/restored-files.ts'

export interface VerifiedGroup extends BackupGroup {
  /** Of its data in the backup. */
  readonly bytes: number
  readonly state: StoreState
}

export interface VerifiedPartition extends BackupPartition {
  /** Of its model. Its records are not kept in memory. */
  readonly snapshot: readonly Uint8Array[]
}

export interface VerifiedBackup {
  readonly manifest: BackupManifest
  readonly groups: readonly VerifiedGroup[]
  readonly partitions: readonly VerifiedPartition[]
  /** Partitions that the cluster's own group lists, and the backup lacks. */
  readonly missing: readonly ListedPartition[]
  readonly shards: readonly SavedShards[]
  /** By the name of each sharded store. */
  readonly shardFiles: ReadonlyMap<string, FileMarks>
  /** Absent: the backup holds no blocks. */
  readonly blocks: Pick<BlocksTally, 'saved' | 'whole'> | undefined
  readonly end: BackupEnd
}

/**
 * Reads all of a backup, checks it, and builds each group's state from it: what this accepts can be restored. Holds the stores in memory. Rejects with `corrupt`, naming
 * `name` and the offset, or `incompatible-peer`.
 */
export async function verifyBackup(source: AsyncIterable<Uint8Array>, name: string): Promise<VerifiedBackup> {
  let manifest: BackupManifest | undefined
  let end: BackupEnd | undefined
  let open: OpenGroup | OpenPartition | OpenShards | OpenBlocks | undefined
  let blocks: BlocksTally | undefined
  const tallies: ShardsTally[] = []
  const partitions: VerifiedPartition[] = []
  const groups: VerifiedGroup[] = []
  for await (const part of readBackup(source, name)) {
    if (part.type === 'manifest') manifest = part.manifest
    else if (part.type === 'group') open = new OpenGroup(part.group, name)
    else if (part.type === 'partition') open = new OpenPartition(part.partition, name)
    else if (part.type === 'shards') open = new OpenShards(part.shards, name)
    else if (part.type === 'blocks') open = new OpenBlocks(part.blocks, name)
    else if (part.type === 'end') end = part.end
    else if (part.type !== 'groupEnd') open?.add(part.data, part.type)
    else if (open instanceof OpenPartition) partitions.push(open.finish())
    else if (open instanceof OpenShards) tallies.push(open.tally)
    else if (open instanceof OpenBlocks) blocks = open.tally
    else if (open !== undefined) groups.push(open.finish(part.end.bytes))
  }
  if (manifest === undefined || end === undefined)
    throw new AlthingError('corrupt', `${name} ends before its end`)
  const shards = tallies.map(({ saved }) => saved)
  const shardFiles = new Map(tallies.map(({ saved, files }) => [saved.store, files]))
  const own = groups.find(({ group }) => group === 1)
  const saved = new Set(partitions.map(({ group }) => group))
  const listed = own === undefined ? [] : readOf(name, own, () => partitionsIn(own.state))
  if (own !== undefined) readOf(name, own, () => assertSaved(own.state, shards))
  if (blocks !== undefined) assertListed(name, own, blocks)
  const missing = listed.filter(({ group }) => !saved.has(group))
  const backup = { manifest, groups, partitions, missing, shards, shardFiles, blocks, end }
  return {
    ...backup,
    manifest: readOf(name, { group: 1 }, () => withGaps(backup.manifest, gapsIn(backup, own?.state))),
  }
}

/** Earlier releases state no gaps. Their backups were taken with `--all` if they have several groups. */
function gapsIn(backup: VerifiedBackup, own: StoreState | undefined): readonly BackupGap[] {
  const { groups, blocks, end } = backup
  if (end.lacks !== undefined) return end.lacks.map(({ part, reason }) => ({ part, reason }))
  const elsewhere = own === undefined ? [] : groups.flatMap(({ state }) => partsElsewhere(state, own))
  const expected = { groups: own === undefined ? [] : groupsIn(own), wantsAll: groups.length > 1, elsewhere }
  return gapsOf({ ...backup, blocks: blocks?.saved }, expected)
}

function assertSaved(own: StoreState, shards: readonly SavedShards[]): void {
  for (const { settings } of shardMapsIn(own))
    if (!shards.some(({ store }) => store === settings.name))
      throw new Error(`it lists the sharded store ${settings.name}, which the backup lacks`)
}

function assertListed(name: string, own: VerifiedGroup | undefined, { saved, whole }: BlocksTally): void {
  const listed = own === undefined ? [] : blocksIn(own.state)
  const found = listed.filter(({ id, size }) => whole.get(id) === size)
  if (listed.length !== saved.blocks || found.length !== whole.size)
    throw new AlthingError('corrupt', `${name}: its blocks are not those that its store lists`)
}

class OpenBlocks {
  readonly tally: BlocksTally
  readonly #name: string

  constructor(blocks: BackupBlocks, name: string) {
    this.tally = new BlocksTally(blocks)
    this.#name = name
  }

  add(data: Uint8Array): void {
    readOf(this.#name, this.tally.saved, () => this.tally.add(data))
  }
}

class OpenShards {
  readonly tally: ShardsTally
  readonly #name: string

  constructor(shards: BackupShards, name: string) {
    this.tally = new ShardsTally(shards)
    this.#name = name
  }

  add(data: Uint8Array): void {
    readOf(this.#name, this.tally.saved, () => this.tally.add(data))
  }
}

class OpenPartition {
  readonly #partition: BackupPartition
  readonly #name: string
  readonly #snapshot: Uint8Array[] = []
  #end = 0

  constructor(partition: BackupPartition, name: string) {
    this.#partition = partition
    this.#name = name
  }

  add(data: Uint8Array, kind: 'data' | 'frames'): void {
    if (kind === 'data') this.#snapshot.push(data)
    else readOf(this.#name, this.#partition, () => this.#follow(data))
  }

  finish(): VerifiedPartition {
    readOf(this.#name, this.#partition, () => {
      const model = new PartitionModel()
      model.restore(this.#snapshot)
      if (model.highWatermark !== this.#partition.end) throw new Error(`it ends at ${model.highWatermark}`)
    })
    return { ...this.#partition, snapshot: this.#snapshot }
  }

  #follow(frames: Uint8Array): void {
    for (const { offset, end } of framesIn(frames)) {
      if (offset < this.#end || end > this.#partition.end) throw new Error(`offset ${offset} is out of place`)
      this.#end = end
    }
  }
}

class OpenGroup {
  readonly #group: BackupGroup
  readonly #name: string
  readonly #reader = new SnapshotReader()

  constructor(group: BackupGroup, name: string) {
    this.#group = group
    this.#name = name
  }

  add(data: Uint8Array): void {
    readOf(this.#name, this.#group, () => runToEnd(this.#reader.add(data)))
  }

  finish(bytes: number): VerifiedGroup {
    const { group, revision, keys } = this.#group
    const state = readOf(this.#name, this.#group, () => runToEnd(this.#reader.finish()))
    const { revision: found, current } = state.keys
    if (found === revision && current.size === keys) return { ...this.#group, bytes, state }
    const problem = `has revision ${found} and ${current.size} keys, not ${revision} and ${keys}`
    throw new AlthingError('corrupt', `${this.#name}: group ${group} ${problem}`)
  }
}

function readOf<T>(
  name: string,
  of: { readonly group: number } | BackupShards | BackupBlocks,
  read: () => T,
): T {
  try {
    return read()
  } catch (cause) {
    const what = 'group' in of ? `group ${of.group}` : 'store' in of ? `sharded store ${of.store}` : 'a block'
    throw new AlthingError('corrupt', `${name}: ${what} cannot be read: ${errorText(cause)}`, {
      cause,
    })
  }
}
