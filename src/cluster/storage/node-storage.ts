import { assert } from '../../core/base/assert.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import type { World } from '../../core/contracts/world.ts'
import type { LogPosition } from '../../protocols/raft/types.ts'
import { type DiskNodeOptions, openDiskNode } from './disk-node-storage.ts'
import type { GroupBeginning, RestoredCopy } from './group-beginning.ts'
import type { GroupFiles } from './group-files.ts'
import type { GroupId } from '../replication/group-id.ts'
import { MemoryNodeStorage } from './memory-node-storage.ts'
import type { DiskStorageOptions, RaftStorage } from './storage.ts'
import { checkIdentity, type StorageIdentity } from '../wal/identity.ts'
import { walDefaults } from '../wal/write-ahead-log.ts'

export type { GroupId, StorageIdentity }

/** One group's share of a node's storage. */
export interface OpenedGroup {
  readonly storage: RaftStorage
  /** The recovered state. Its entries may overlap the snapshot, and are released once the replica is open. */
  restored: RestoredCopy
  /** The group's folder. A custom storage that omits it can hold only key-value stores. */
  readonly files?: GroupFiles | undefined
}

export function filesOf({ files }: Pick<OpenedGroup, 'files'>): GroupFiles {
  assert(files !== undefined, 'the storage has a folder for each group')
  return files
}

/** The free space on a node's disk. */
export interface DiskSpace {
  /** The free disk space, in bytes. Absent if the operating system does not report it. */
  readonly freeBytes?: number
  /**
   * Whether free space is below `spaceLowBytes`, or preallocating the log has failed. Writes that need space
   * should then be rejected with `no-space`.
   */
  readonly isLow: boolean
}

/** What a node keeps on its disk: one write-ahead log for all its groups, and each group's snapshots. */
export interface NodeStorage {
  readonly identity: StorageIdentity
  /** Whether the folder was empty, and has just been initialized. */
  readonly created: boolean
  /** The groups stored on this node, excluding retired and removed ones. */
  readonly groups: ReadonlyMap<GroupId, OpenedGroup>
  /** A copy of the set of groups whose replica was deleted from this node, but whose term and vote are still kept. */
  readonly retired: ReadonlySet<GroupId>
  /** The last measured disk space. It is updated as the log grows, and by {@link NodeStorage.lookAtSpace}. */
  readonly space: DiskSpace
  /**
   * Durably creates a group's storage. A retired group restarts with an empty log, its saved term and vote,
   * its old log position as `votingFloor`, and no voters until the leader sends them. Rejects with `conflict`
   * if the group exists, was removed or is being changed, or with `overloaded` at the node's group limit.
   */
  createGroup(id: GroupId, initial: GroupBeginning): Promise<OpenedGroup>
  /**
   * Durably deletes a group's log and files, but keeps its term, vote and most advanced log position, so that
   * a later replica votes safely. First close its `GroupShell`, and wait for its writes. Rejects with
   * `not-found`, or with `conflict` while the group is being changed.
   */
  retireGroup(id: GroupId, last: LogPosition): Promise<void>
  /** Like {@link NodeStorage.retireGroup}, but keeps nothing. The id cannot be used on this node again. */
  removeGroup(id: GroupId): Promise<void>
  /** Calls `handler` whenever {@link DiskSpace.isLow} changes. Replaces any earlier handler. */
  onSpace(handler: (space: DiskSpace) => void): void
  /** Measures the free disk space. */
  lookAtSpace(): Promise<DiskSpace>
  /** Waits for pending appends, then releases the folder. Idempotent. */
  close(): Promise<void>
}

/**
 * Opens or creates a node's storage in `directory`, and locks the folder until it is closed. Rejects with:
 * - `conflict` if another process has the folder, or it holds another node's data.
 * - `corrupt`, with the file and offset. Nothing was changed.
 * - `not-found` if the folder is empty and no identity was given.
 * - `disk-failed`.
 */
export async function openNodeStorage(
  world: World,
  directory: string,
  options: DiskStorageOptions = {},
): Promise<NodeStorage> {
  return openDiskNode(world, directory, checkOptions(options))
}

/** Creates a node's storage in memory, for `memory:` stores and tests. Nothing is durable. */
export function createMemoryNodeStorage(
  identity: StorageIdentity = { clusterId: 'memory', nodeId: 1 },
): NodeStorage {
  return new MemoryNodeStorage(identity)
}

export function spaceLowBytesOf({
  spaceLowBytes,
  segmentBytes = walDefaults.segmentBytes,
}: DiskStorageOptions = {}): number {
  return spaceLowBytes ?? 4 * segmentBytes
}

function checkOptions(options: DiskStorageOptions): DiskNodeOptions {
  if (options.identity !== undefined) checkIdentity(options.identity)
  const { segmentBytes = walDefaults.segmentBytes, groupBytesMax = walDefaults.groupBytesMax } = options
  const { snapshotBlockBytes = 1 } = options
  const spaceLowBytes = spaceLowBytesOf(options)
  wholeNumber('segmentBytes', segmentBytes, 4096, 2 ** 30)
  wholeNumber('groupBytesMax', groupBytesMax, 1, 2 ** 28)
  wholeNumber('snapshotBlockBytes', snapshotBlockBytes, 1, 2 ** 24)
  wholeNumber('spaceLowBytes', spaceLowBytes, 0, Number.MAX_SAFE_INTEGER)
  return { ...options, segmentBytes, groupBytesMax, spaceLowBytes }
}
