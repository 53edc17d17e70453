// The options and results of taking, reading, verifying and restoring a backup, as a block's `BlockBackup` sees them.
import type { Store } from '../../core/contracts/store.ts'
import type { CalledNode } from '../../cluster/operating/operator-links.ts'
import type {
  BackupEnd,
  BackupGap,
  BackupGroup,
  BackupGroupEnd,
  BackupManifest,
  SectionHeads,
} from '../../cluster/backup/backup-format.ts'
import type { StoreState } from '../../core/model/snapshot.ts'
import type { KeyFiles } from '../../cluster/state/key-files.ts'
import type { ConsensusProtocol } from '../../protocols/consensus.ts'
import type { GroupId } from '../../cluster/replication/group-id.ts'
import type { GroupBeginning } from '../../cluster/storage/group-beginning.ts'
import type { Member } from '../../cluster/transport/peer-transport.ts'

/** Fixes the state in which one of the backup's groups is saved. It can be called once for each. */
export type FreezeGroup = (group: number) => Promise<void>

export interface TakeBackupOptions {
  /** What to back up, and from which node each group is read; one or more. */
  readonly groups: readonly { readonly group: number | string; readonly node: CalledNode }[]
  /** Also save every other group that group 1 lists. A group without a replica makes the backup incomplete. */
  readonly all?: boolean
  /** Milliseconds since 1970, to be stated in the backup. */
  readonly takenAtMs: number
  /** Leave out users, roles and tokens, and the history of the store. */
  readonly withoutAccess?: boolean
  /** Read the node's replica without the leader, after a loss of quorum. It may lack acknowledged writes. */
  readonly serializable?: boolean
  /** Save the settings and offsets of topics, but not their messages. */
  readonly withoutMessages?: boolean
  /** Leave out all blobs, and with them the bytes of files. */
  readonly withoutBlobs?: boolean
  /** Finds a node with a replica of a partition or shard, if there is one. Default: the first group's node. */
  nodeOf?(group: number): Promise<CalledNode | undefined>
  /** Opens a sharded store, which the backup closes. Required if the cluster has such stores. */
  openSharded?(name: string): Promise<Store>
  /** Runs first, to freeze groups that must be consistent with each other. Returns what the backup lacks. */
  prepare?(freeze: FreezeGroup): Promise<readonly BackupGap[]>
  /** How many bytes to add to a backup of this size, for a reader that expects certain sizes. */
  readonly padding?: (bytes: number) => number
  /** Called after each chunk, with the size so far. */
  onProgress?(bytes: number): void
}

/** The result of taking a backup. Blocks add their fields by declaration merging. */
export interface TakenBackup {
  readonly manifest: BackupManifest
  readonly groups: readonly BackupGroup[]
  readonly bytes: number
}

export type BackupPart =
  | { readonly type: 'manifest'; readonly manifest: BackupManifest }
  | { [Type in keyof SectionHeads]: { readonly type: Type } & Pick<SectionHeads, Type> }[keyof SectionHeads]
  /** The reader never reuses `data`, so the caller may keep it. */
  | { readonly type: 'data' | 'frames'; readonly data: Uint8Array }
  | { readonly type: 'groupEnd'; readonly end: BackupGroupEnd }
  | { readonly type: 'end'; readonly end: BackupEnd }

export interface VerifiedGroup extends BackupGroup {
  /** The size of its data in the backup. */
  readonly bytes: number
  readonly state: StoreState
}

/** A backup that was read and checked completely. Blocks add their fields by declaration merging. */
export interface VerifiedBackup {
  readonly manifest: BackupManifest
  readonly groups: readonly VerifiedGroup[]
  readonly end: BackupEnd
  /** Holds the large stores on disk. A restore may put more there. */
  readonly scratch?: ScratchKeys | undefined
}

/** Creates empty files for a store of about this size. Returns `undefined` if it must stay in memory. */
export type ScratchKeys = (bytes: number) => Promise<KeyFiles | undefined>

export interface RestorePlanOptions {
  /** All members of the new cluster. */
  readonly members: readonly Member[]
  /** The new cluster's protocol, whatever the old one ran. Named groups keep theirs. Default: raft. */
  readonly protocol?: ConsensusProtocol | undefined
  /** How far each store's revision jumps ahead of the backup; see `restoredState`. Default: 1,000,000. */
  readonly bumpRevision?: number
  // The saved group that becomes the new default store. If it is not group 1, no other group is restored. Default:
  // group 1, or the only saved group.
  readonly group?: GroupId
  // Accepts a backup that lacks the bytes of files. The original store and its copy must then not use the same bytes.
  readonly blobsElsewhere?: boolean
}

/** One group of the new cluster. */
export interface RestoredGroup {
  readonly id: GroupId
  readonly name: string
  readonly state: StoreState
  readonly configuration: GroupBeginning
}
