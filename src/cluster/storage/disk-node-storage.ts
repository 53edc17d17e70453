import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import type { Disk, World } from '../../core/contracts/world.ts'
import type { LogPosition, SnapshotMeta } from '../../protocols/raft/types.ts'
import type { GroupBeginning, RestoredCopy } from './group-beginning.ts'
import { GroupFolders } from './group-folders.ts'
import { checkGroupId, type GroupId } from '../replication/group-id.ts'
import { GroupStorage } from './group-storage.ts'
import { checkNewGroup, newReplicaState, noSuchGroup } from './new-group.ts'
import type { DiskSpace, NodeStorage, OpenedGroup } from './node-storage.ts'
import type { SnapshotStore } from '../snapshots/snapshot-store.ts'
import type { DiskStorageOptions } from './storage.ts'
import { closedError, corruptFile, FailureLatch } from '../wal/failure-latch.ts'
import { matchIdentity, readIdentity, type StorageIdentity, writeIdentity } from '../wal/identity.ts'
import type { GroupImage } from '../wal/node-image.ts'
import { joinSnapshot, type RecoveredLog, recoverLog } from '../wal/recovery.ts'
import type { RetiredGroup } from '../wal/retired-groups.ts'
import { removeTemporaries } from '../wal/segment-files.ts'
import { SpaceWatch } from '../wal/space-watch.ts'
import { type WalDependencies, type WalOptions, WriteAheadLog } from '../wal/write-ahead-log.ts'

export interface DiskNodeOptions extends Omit<DiskStorageOptions, keyof WalOptions>, WalOptions {
  readonly spaceLowBytes: number
}

interface Lock {
  release(): Promise<void>
}

/** The contents of a data folder after recovery. */
interface RecoveredFolder {
  readonly recovered: RecoveredLog
  /** The groups whose log does not reach their snapshot, and must restart after it. */
  readonly restartingGroups: readonly GroupId[]
}

/** Locks a node's data folder, and recovers its groups, or initializes it if it is empty. */
export async function openDiskNode(
  world: World,
  directory: string,
  options: DiskNodeOptions,
): Promise<DiskNodeStorage> {
  const { disk } = world
  await makeDirectoryDurably(disk, directory)
  const lock = await disk.lock(directory)
  try {
    return await openLocked(world, directory, options, lock)
  } catch (error) {
    await lock.release()
    throw error
  }
}

async function openLocked(
  world: World,
  directory: string,
  options: DiskNodeOptions,
  lock: Lock,
): Promise<DiskNodeStorage> {
  const { disk } = world
  await removeTemporaries(disk, directory)
  const latch = new FailureLatch(directory)
  const folders = new GroupFolders(disk, directory, latch, options)
  const snapshots = await folders.load()
  const storedIdentity = await readIdentity(disk, directory)
  const identity = decideIdentity(directory, storedIdentity, options.identity)
  const dependencies: WalDependencies = { disk, directory, identity, latch }
  if (storedIdentity === undefined) {
    await checkEmpty(world, directory, identity, snapshots)
    await WriteAheadLog.create(dependencies, options)
    await writeIdentity(disk, directory, identity)
  }
  const { recovered, restartingGroups } = await recover(world, directory, identity, snapshots)
  const space = new SpaceWatch(disk, directory, options.spaceLowBytes)
  await space.measure()
  const log = await WriteAheadLog.open(dependencies, options, space, recovered)
  await folders.tidy(recovered.image)
  const node = new DiskNodeStorage({
    identity,
    created: storedIdentity === undefined,
    log,
    folders,
    latch,
    space,
    lock,
  })
  for (const [id, image] of recovered.image.groups) {
    const snapshot = snapshots.get(id)
    const retired = recovered.image.retired.get(id)
    const opened = await node.openGroup(id, restoredState(image, snapshot, retired))
    if (snapshot !== undefined && restartingGroups.includes(id))
      await opened.storage.resetTo(snapshot, image.log.hardState)
  }
  return node
}

async function recover(
  world: World,
  directory: string,
  identity: StorageIdentity,
  snapshots: ReadonlyMap<GroupId, SnapshotMeta>,
): Promise<RecoveredFolder> {
  const recovered = await recoverLog(world.disk, directory, identity, world.logger)
  if (recovered === undefined) throw corruptFile(directory, 0, 'the write-ahead log is missing')
  const { groups, removed, retired } = recovered.image
  const unknown = [...snapshots.keys()].find((id) => !groups.has(id) && !removed.has(id) && !retired.has(id))
  if (unknown !== undefined)
    throw corruptFile(
      directory,
      0,
      `there is a snapshot of group ${unknown}, but the log knows no such group`,
    )
  const restartingGroups = [...groups.keys()].filter((id) =>
    joinSnapshot(directory, recovered, id, snapshots.get(id)),
  )
  return { recovered, restartingGroups }
}

export interface DiskNodeParts {
  readonly identity: StorageIdentity
  readonly created: boolean
  readonly log: WriteAheadLog
  readonly folders: GroupFolders
  readonly latch: FailureLatch
  readonly space: SpaceWatch
  readonly lock: Lock
}

/** A node's storage on disk: one write-ahead log for all groups, and a folder for each group's snapshots. */
export class DiskNodeStorage implements NodeStorage {
  readonly identity: StorageIdentity
  readonly created: boolean
  readonly groups = new Map<GroupId, OpenedGroup>()
  readonly #parts: DiskNodeParts
  /** The groups that are being created, retired or removed. */
  readonly #changing = new Set<GroupId>()
  #closing: Promise<void> | undefined

  constructor(parts: DiskNodeParts) {
    this.#parts = parts
    this.identity = parts.identity
    this.created = parts.created
  }

  get space(): DiskSpace {
    return this.#parts.space.space
  }

  get retired(): ReadonlySet<GroupId> {
    return new Set(this.#parts.log.retired.keys())
  }

  onSpace(handler: (space: DiskSpace) => void): void {
    this.#parts.space.onChange(handler)
  }

  lookAtSpace(): Promise<DiskSpace> {
    return this.#parts.space.measure()
  }

  async createGroup(id: GroupId, initial: GroupBeginning): Promise<OpenedGroup> {
    checkGroupId(id)
    this.#checkMayChange(id)
    const { log, folders, latch } = this.#parts
    checkNewGroup(id, this.groups, log.retired, log.wasRemoved(id))
    return this.#change(id, async () => {
      await latch.guard(() => folders.make(id))
      const restored = newReplicaState(initial, log.retired.get(id))
      await log.create(id, restored.initialConfiguration)
      return this.openGroup(id, restored)
    })
  }

  async retireGroup(id: GroupId, last: LogPosition): Promise<void> {
    this.#checkMayChange(id)
    const { log } = this.#parts
    await this.#deleteGroup(id, () => log.retire(id, last))
  }

  async removeGroup(id: GroupId): Promise<void> {
    this.#checkMayChange(id)
    const { log } = this.#parts
    if (!this.groups.has(id) && log.retired.has(id)) await this.#change(id, () => log.remove(id))
    else await this.#deleteGroup(id, () => log.remove(id))
  }

  /** Opens the storage of a group that the log already has, and adds it to `groups`. */
  async openGroup(group: GroupId, restored: RestoredCopy): Promise<OpenedGroup> {
    const { log, folders, latch } = this.#parts
    const saved = (meta: SnapshotMeta): void => log.snapshotted(group, meta.index)
    const snapshots: SnapshotStore = await folders.open(group, saved)
    if (restored.snapshot !== undefined) saved(restored.snapshot)
    const files = folders.filesOf(group)
    const opened = { storage: new GroupStorage({ group, log, snapshots, files, latch }), restored, files }
    this.groups.set(group, opened)
    return opened
  }

  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    for (const { storage } of this.groups.values()) await storage.close()
    await this.#parts.log.close()
    await this.#parts.lock.release()
  }

  /** Logs the group's end before deleting its files. A restart needs them until then, and removes them afterwards. */
  #deleteGroup(id: GroupId, record: () => Promise<void>): Promise<void> {
    const storage = this.groups.get(id)?.storage
    if (storage === undefined) throw noSuchGroup(id)
    const { folders, latch } = this.#parts
    this.groups.delete(id)
    return this.#change(id, async () => {
      await storage.close()
      await record()
      await latch.guard(() => folders.remove(id))
    })
  }

  async #change<T>(id: GroupId, work: () => Promise<T>): Promise<T> {
    this.#changing.add(id)
    try {
      return await work()
    } finally {
      this.#changing.delete(id)
    }
  }

  /** Throws if the storage is closed or has failed, or if the group is already being changed. */
  #checkMayChange(id: GroupId): void {
    if (this.#closing !== undefined) throw closedError()
    this.#parts.latch.check()
    if (!this.#changing.has(id)) return
    throw refusal('conflict', `the replica of group ${id} on this node is still being created or removed`)
  }
}

/** Creates a folder, and syncs all its parents. Otherwise a power loss could take it, with all synced files in it. */
export async function makeDirectoryDurably(disk: Disk, directory: string): Promise<void> {
  await disk.makeDirectory(directory)
  const parts = directory.split('/')
  for (let depth = parts.length - 1; depth >= 0; depth--)
    await disk.syncDirectory(parts.slice(0, depth).join('/'))
}

function decideIdentity(
  directory: string,
  found: StorageIdentity | undefined,
  wanted: StorageIdentity | undefined,
): StorageIdentity {
  const identity = found ?? wanted
  if (identity === undefined) {
    throw new AlthingError(
      'not-found',
      `${directory} contains no node data, and no node identity was given to initialize it`,
    )
  }
  if (found !== undefined && wanted !== undefined) matchIdentity(directory, found, wanted)
  return identity
}

/** A folder without an identity file may hold only what an interrupted creation left behind. */
async function checkEmpty(
  world: World,
  directory: string,
  identity: StorageIdentity,
  snapshots: ReadonlyMap<GroupId, SnapshotMeta>,
): Promise<void> {
  const recovered = await recoverLog(world.disk, directory, identity, world.logger)
  const isUsed = recovered !== undefined && !isFresh(recovered)
  if (isUsed || snapshots.size > 0) {
    throw corruptFile(`${directory}/identity.json`, 0, 'the file is missing, but the folder holds data')
  }
}

function isFresh({ image, segments }: RecoveredLog): boolean {
  const { groups, removed, retired } = image
  return segments.length === 1 && groups.size === 0 && removed.runs.length === 0 && retired.size === 0
}

/** The most entries before the snapshot to load, for lagging followers. A segment can hold twenty times as many. */
const maxKeptEntries = 10_000

function restoredState(
  { log, initialConfiguration }: GroupImage,
  snapshot: SnapshotMeta | undefined,
  retired: RetiredGroup | undefined,
): RestoredCopy {
  const isRaft = (initialConfiguration.protocol ?? 'raft') === 'raft'
  const entries = log.entriesFrom(isRaft ? (snapshot?.index ?? 0) - maxKeptEntries : 0)
  return { hardState: log.hardState, entries, initialConfiguration, snapshot, votingFloor: retired?.last }
}
