import type { Disk } from '../../core/contracts/world.ts'
import type { SnapshotMeta } from '../../protocols/raft/types.ts'
import { GroupFiles } from './group-files.ts'
import { type GroupId, isGroupId } from '../replication/group-id.ts'
import { SnapshotStore, type SnapshotSuffix } from '../snapshots/snapshot-store.ts'
import { isEngineFolder, removeEngineFolder } from '../state/engine-folders.ts'
import type { FailureLatch } from '../wal/failure-latch.ts'
import type { NodeImage } from '../wal/node-image.ts'
import { removeTemporaries } from '../wal/segment-files.ts'

interface FolderOptions {
  readonly snapshotBlockBytes?: number
  readonly snapshotSuffix?: SnapshotSuffix
}

/** Where the groups of a node have their snapshots and other files: `groups/ID/`. */
export class GroupFolders {
  readonly #disk: Disk
  readonly #directory: string
  readonly #latch: FailureLatch
  readonly #options: FolderOptions

  constructor(disk: Disk, directory: string, latch: FailureLatch, options: FolderOptions) {
    this.#disk = disk
    this.#directory = directory
    this.#latch = latch
    this.#options = options
  }

  /** The newest snapshot of every group that has one. Throws `corrupt`. Changes nothing but what an interrupted creation has left. */
  async load(): Promise<Map<GroupId, SnapshotMeta>> {
    const found = new Map<GroupId, SnapshotMeta>()
    for (const id of await this.#list()) {
      const path = this.#path(id)
      await removeTemporaries(this.#disk, path)
      const snapshot = await this.#store(path).load()
      if (snapshot !== undefined) found.set(id, snapshot)
    }
    return found
  }

  /** Removes the folders of groups that have no copy here any more. */
  async tidy({ groups, removed, retired }: NodeImage): Promise<void> {
    for (const id of await this.#list())
      if (removed.has(id) || (retired.has(id) && !groups.has(id))) await this.remove(id)
    for (const id of groups.keys()) await this.make(id)
  }

  /** Durable when resolved: a folder that is there already may be in the system's cache only, since its maker was killed. */
  async make(id: GroupId): Promise<void> {
    const isThere = (await this.#disk.list(this.#root)).includes(String(id))
    if (!isThere) await this.#disk.makeDirectory(this.#path(id))
    await this.#disk.syncDirectory(this.#root)
    await this.#disk.syncDirectory(this.#directory)
  }

  /** Durable when resolved. */
  async remove(id: GroupId): Promise<void> {
    const path = this.#path(id)
    for (const name of await this.#disk.list(path)) {
      if (isEngineFolder(name)) await removeEngineFolder(this.#disk, `${path}/${name}`)
      else await this.#disk.remove(`${path}/${name}`)
    }
    // Before the folder goes: in one that is made again under its name they must not come back.
    await this.#disk.syncDirectory(path)
    await this.#disk.remove(path)
    await this.#disk.syncDirectory(this.#root)
  }

  /** The snapshots of a group that exists; `saved` is called for each that has become durable. */
  async open(id: GroupId, saved: (meta: SnapshotMeta) => void): Promise<SnapshotStore> {
    const path = this.#path(id)
    const store = this.#store(path, saved)
    const { snapshotSuffix } = this.#options
    if (snapshotSuffix !== undefined) await this.#latch.guard(() => store.useSuffix(snapshotSuffix))
    // The node before may have been killed between the renaming of a snapshot and this: the log must not be cut for a file that a loss of power takes away.
    await this.#latch.guard(() => this.#disk.syncDirectory(path))
    await store.load()
    return store
  }

  filesOf(id: GroupId): GroupFiles {
    return new GroupFiles(this.#disk, this.#path(id), this.#latch)
  }

  async #list(): Promise<GroupId[]> {
    return (await this.#disk.list(this.#root)).map(Number).filter(isGroupId)
  }

  #store(path: string, saved?: (meta: SnapshotMeta) => void): SnapshotStore {
    return new SnapshotStore(this.#disk, path, this.#latch, this.#options.snapshotBlockBytes, saved)
  }

  get #root(): string {
    return `${this.#directory}/groups`
  }

  #path(id: GroupId): string {
    return `${this.#root}/${id}`
  }
}
