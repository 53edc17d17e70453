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
  /** Also save every other group that group 1 lists, from {@link nodeOf}. One without a replica makes the backup incomplete. */
  readonly all?: boolean
  /** Milliseconds since 1970, to be stated in the backup. */
  readonly takenAtMs: number
  /** Leave out users, roles and tokens, and the history of the store. */
  readonly withoutAccess?: boolean
  /** Read the node's own copy without asking the leader: for a cluster that has lost its quorum. May lack the last acknowledged writes. */
  readonly serializable?: boolean
  /** Save the settings and offsets of topics, but not their messages. */
  readonly withoutMessages?: boolean
  /** Leave out all blobs, and with them the bytes of files. */
  readonly withoutBlobs?: boolean
  /** From which node the group of a partition or shard is read; `undefined`: none has a copy. Default: the node of the first group. */
  nodeOf?(group: number): Promise<CalledNode | undefined>
  /** A client of a sharded store, which the backup closes. Needed where the cluster has such stores. */
  openSharded?(name: string): Promise<Store>
  /** Runs first, to freeze groups that must fit together. Returns what the backup lacks. */
  prepare?(freeze: FreezeGroup): Promise<readonly BackupGap[]>
  /** How many bytes to add to a backup of this size, for a reader that expects certain sizes. */
  readonly padding?: (bytes: number) => number
  /** Told after each piece. */
  onProgress?(bytes: number): void
}

/** Blocks add their fields. */
export interface TakenBackup {
  readonly manifest: BackupManifest
  readonly groups: readonly BackupGroup[]
  readonly bytes: number
}

export type BackupPart =
  | { readonly type: 'manifest'; readonly manifest: BackupManifest }
  | { [Type in keyof SectionHeads]: { readonly type: Type } & Pick<SectionHeads, Type> }[keyof SectionHeads]
  /** Valid for as long as the caller wants: it is not written over. */
  | { readonly type: 'data' | 'frames'; readonly data: Uint8Array }
  | { readonly type: 'groupEnd'; readonly end: BackupGroupEnd }
  | { readonly type: 'end'; readonly end: BackupEnd }

export interface VerifiedGroup extends BackupGroup {
  /** Of its data in the backup. */
  readonly bytes: number
  readonly state: StoreState
}

/** Blocks add their fields. */
export interface VerifiedBackup {
  readonly manifest: BackupManifest
  readonly groups: readonly VerifiedGroup[]
  readonly end: BackupEnd
  /** Where it keeps its large stores. A restore may put more there. */
  readonly scratch?: ScratchKeys | undefined
}

/** Makes empty files for a store of about so many bytes; `undefined` when it must stay in memory. */
export type ScratchKeys = (bytes: number) => Promise<KeyFiles | undefined>

export interface RestorePlanOptions {
  /** All members of the new cluster. */
  readonly members: readonly Member[]
  /** Of the new cluster (default raft), whatever the old one ran. Named groups keep theirs. */
  readonly protocol?: ConsensusProtocol | undefined
  /** Revisions that each store is ahead of its backup (default 1,000,000; 0: none). See {@link restoredState}. */
  readonly bumpRevision?: number
  /** The group of the backup that becomes the store of the new cluster (default: group 1, or the only one there is). With another than group 1 only that one is restored. */
  readonly group?: GroupId
  /** The bytes of files are not in the backup, and the original store will not use the same ones as its copy. Default: such a backup is refused. */
  readonly blobsElsewhere?: boolean
}

/** One group of the new cluster. */
export interface RestoredGroup {
  readonly id: GroupId
  readonly name: string
  readonly state: StoreState
  readonly configuration: GroupBeginning
}
