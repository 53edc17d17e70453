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

/** Manages the folders `groups/ID/`, in which a node keeps each group's snapshots and other files. */
export class GroupFolders {
  readonly #disk: Disk
  readonly #directory: string
  /** Runs disk writes. After one has failed, it refuses all further ones, and the node stops. */
  readonly #latch: FailureLatch
  readonly #options: FolderOptions

  constructor(disk: Disk, directory: string, latch: FailureLatch, options: FolderOptions) {
    this.#disk = disk
    this.#directory = directory
    this.#latch = latch
    this.#options = options
  }

  /** Returns each group's newest snapshot, and removes temporary files. Throws `corrupt`. */
  async load(): Promise<Map<GroupId, SnapshotMeta>> {
    const snapshots = new Map<GroupId, SnapshotMeta>()
    for (const id of await this.#list()) {
      const path = this.#path(id)
      await removeTemporaries(this.#disk, path)
      const snapshot = await this.#snapshotStore(path).load()
      if (snapshot !== undefined) snapshots.set(id, snapshot)
    }
    return snapshots
  }

  /** Removes the folders of groups that no longer have a replica here, and creates any missing ones. */
  async tidy({ groups, removed, retired }: NodeImage): Promise<void> {
    for (const id of await this.#list())
      if (removed.has(id) || (retired.has(id) && !groups.has(id))) await this.remove(id)
    for (const id of groups.keys()) await this.make(id)
  }

  /** Creates a folder durably. It syncs an existing one too, whose creator may have been killed before its sync. */
  async make(id: GroupId): Promise<void> {
    const exists = (await this.#disk.list(this.#root)).includes(String(id))
    if (!exists) await this.#disk.makeDirectory(this.#path(id))
    await this.#disk.syncDirectory(this.#root)
    await this.#disk.syncDirectory(this.#directory)
  }

  /** Removes a group's folder durably. */
  async remove(id: GroupId): Promise<void> {
    const path = this.#path(id)
    for (const name of await this.#disk.list(path)) {
      if (isEngineFolder(name)) await removeEngineFolder(this.#disk, `${path}/${name}`)
      else await this.#disk.remove(`${path}/${name}`)
    }
    // Sync first, so that the files cannot reappear in a new folder of the same name after a crash.
    await this.#disk.syncDirectory(path)
    await this.#disk.remove(path)
    await this.#disk.syncDirectory(this.#root)
  }

  /** Opens an existing group's snapshots. `saved` is called for each one that becomes durable. */
  async open(id: GroupId, saved: (meta: SnapshotMeta) => void): Promise<SnapshotStore> {
    const path = this.#path(id)
    const store = this.#snapshotStore(path, saved)
    const { snapshotSuffix } = this.#options
    if (snapshotSuffix !== undefined) await this.#latch.guard(() => store.useSuffix(snapshotSuffix))
    // The last process may have died before syncing a snapshot's rename. Sync it before the log relies on that file.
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

  #snapshotStore(path: string, saved?: (meta: SnapshotMeta) => void): SnapshotStore {
    return new SnapshotStore(this.#disk, path, this.#latch, this.#options.snapshotBlockBytes, saved)
  }

  get #root(): string {
    return `${this.#directory}/groups`
  }

  #path(id: GroupId): string {
    return `${this.#root}/${id}`
  }
}
