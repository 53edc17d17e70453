import type { BackupManifest, SectionKind } from '../../cluster/backup/backup-format.ts'
import type { BackupListing } from '../../cluster/backup/backup-source.ts'
import type { GroupDescriptor } from '../../cluster/groups/group-descriptor.ts'
import type { CalledNode } from '../../cluster/operating/operator-links.ts'
import type { GroupId } from '../../cluster/replication/group-id.ts'
import type { GroupBeginning } from '../../cluster/storage/group-beginning.ts'
import type { NodeStorage } from '../../cluster/storage/node-storage.ts'
import type { World } from '../../core/contracts/world.ts'
import type { StoreState } from '../../core/model/snapshot.ts'
import type { NodeId } from '../../protocols/raft/types.ts'
import type { BackupWriter } from './backup-writer.ts'
import type {
  BackupPart,
  RestoredGroup,
  RestorePlanOptions,
  TakeBackupOptions,
  TakenBackup,
  VerifiedBackup,
  VerifiedGroup,
} from './backup-types.ts'

/**
 * How a block's data outside the stores is saved, verified and restored. Its keys in a store need no declaration. A
 * backup file is a series of sections. Parameters named `own` are the saved group 1, the cluster's default store.
 */
export interface BlockBackup extends BackupListing {
  readonly section: SectionKind
  describe(saved: SavedParts): Description
  /** Returns the block's part of a verified backup, as `save` reported it. */
  savedIn(backup: VerifiedBackup): SavedParts
  /** Returns the block's fields in the JSON of `althing restore`. `from` is the saved group that became group 1. */
  restoredFrom(backup: VerifiedBackup, from: number): SavedParts
  /** Begins to save the block's data. Returns `undefined` if the node lists none. */
  save(store: BegunStore, options: TakeBackupOptions): BlockSaving | undefined
  check(fileName: string): BlockCheck
  plan(restore: RestoreStart): BlockRestore
  /** The names of the stores that it saved, which a trial restore reads too. */
  storesIn?(backup: VerifiedBackup): readonly string[]
  /** The data that a trial restore skips in a store. `state` is absent unless the store is one group. */
  unreadIn?(
    store: { readonly name: string; readonly state: StoreState | undefined },
    own: StoreState,
    backup: VerifiedBackup,
  ): ('topics' | 'blobs')[]
}

export type SavedParts = Partial<TakenBackup>

export interface Description {
  /** What the backup holds, as lines for a terminal. */
  readonly holds: readonly string[]
  /** The parts that could not be read, each with a sentence on what that means for a restore. */
  readonly lacks: readonly { readonly part: string; readonly effect: string }[]
}

export interface BegunStore {
  readonly node: CalledNode
  readonly id: number
  /** The node's answer to `backup.begin`. */
  readonly answer: Readonly<Record<string, unknown>>
}

export interface BlockSaving {
  /** The oldest format that can hold its sections. */
  readonly format?: number
  readonly manifest?: Partial<BackupManifest>
  /** True if the node holds data for the block, so that the store's backup must stay open until the end. */
  readonly staysOpen?: boolean
  write?(writer: BackupWriter): AsyncGenerator<Uint8Array[], Partial<TakenBackup>, undefined>
}

export interface BlockCheck {
  /** Starts to check a section. Returns `undefined` if it belongs to another block. */
  open(head: BackupPart): SectionCheck | undefined
  /** Compares its sections with what group 1 lists. Throws `corrupt`. */
  finish(own: VerifiedGroup | undefined): Partial<VerifiedBackup>
}

/** Checks one section as it is read. Any error that it throws is reported as `corrupt`, with `name`. */
export interface SectionCheck {
  readonly name: string
  add(data: Uint8Array, kind: 'data' | 'frames'): void
  /** Awaited after each {@link add}. */
  makeRoom?(): Promise<unknown>
  finish?(bytes: number): void
}

export interface RestoreStart {
  readonly backup: VerifiedBackup
  /** The saved group that becomes group 1. */
  readonly own: VerifiedGroup
  readonly bumpRevision: number
  readonly options: RestorePlanOptions
}

export type ReadAgain = () => AsyncIterable<BackupPart>

export interface BlockRestore {
  /** Whether the block restores this group. A group that no block restores is dropped. */
  restores?(group: GroupDescriptor): boolean
  /** Changes the first state of each store, group 1 first. Throws to refuse the restore. */
  adjust?(store: RestoredGroup): StoreState
  /** Writes those of the block's groups that have a replica on this node. */
  writeGroups?(
    storage: NodeStorage,
    groups: ReadonlyMap<GroupId, GroupBeginning>,
    readAgain?: ReadAgain,
  ): Promise<void>
  writeFiles?(world: World, directory: string, node: NodeId, readAgain: ReadAgain): Promise<void>
}
