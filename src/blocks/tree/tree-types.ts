import type { Duration } from '../../core/base/duration.ts'
import type { LeaseId } from '../../core/contracts/store.ts'

/**
 * The lifetime of a tree node:
 * - `persistent`: stays until deleted.
 * - `ephemeral`: is deleted when its session ends, and cannot have children.
 * - `container`: is deleted after its last child.
 * - `ttl`: is deleted if its data is not set within `ttl`, and cannot have children.
 */
export type NodeKind = 'persistent' | 'ephemeral' | 'container' | 'ttl'

/** Options for `tree.create`. */
export interface CreateOptions {
  /** The kind of node, which determines its lifetime. Default: `'persistent'`. */
  readonly kind?: NodeKind
  /** Appends a ten-digit number to the name, which never repeats while the parent exists. Default: `false`. */
  readonly sequential?: boolean
  /** The session that owns the node. Required for `'ephemeral'` nodes, and not allowed for others. */
  readonly session?: TreeSession
  /** How long the node lives after its data was last set. Required for `'ttl'` nodes, and not allowed for others. */
  readonly ttl?: Duration
}

/** An automatically renewed lease that owns ephemeral nodes. */
export interface TreeSession extends AsyncDisposable {
  /** The session's ID, which its nodes report as `stat.ephemeralOwner`. */
  readonly id: LeaseId
  /** Whether the session is still valid right now. */
  readonly isAlive: boolean
  /** Fires if the session is lost, before its ephemeral nodes can expire. */
  readonly lost: AbortSignal
  /** Ends the session and deletes its ephemeral nodes. Safe to call more than once. */
  close(): Promise<void>
}

/** A node's metadata, like ZooKeeper's `Stat`. Store revisions serve as transaction IDs (zxids). */
export interface NodeStat {
  readonly kind: NodeKind
  /** The revision at which the node was created. */
  readonly czxid: number
  /** The revision at which the node's data was last set. */
  readonly mzxid: number
  /**
   * The revision at which a child was last created or deleted, or 0. Expired children count slightly later,
   * and only if a server runs the ZooKeeper API.
   */
  readonly pzxid: number
  /** The number of changes to the node's data. */
  readonly version: number
  /** The number of times that a child was created or deleted. */
  readonly cversion: number
  /** The ID of the session that owns an ephemeral node, or 0 for other nodes. */
  readonly ephemeralOwner: LeaseId
  /** The size of the node's data in bytes. */
  readonly dataLength: number
  /** The number of direct children. */
  readonly numChildren: number
}

/** A node's data and metadata. */
export interface NodeState {
  readonly data: Uint8Array
  readonly stat: NodeStat
  /** The store revision of this read. Pass it to a watch as `after` to miss no change. */
  readonly revision: number
}

/** A condition or a change in `tree.multi`, which applies several atomically. */
export type TreeOperation =
  | ({ readonly op: 'create'; readonly path: string; readonly data?: Uint8Array } & CreateOptions)
  | { readonly op: 'set'; readonly path: string; readonly data: Uint8Array; readonly version?: number }
  | { readonly op: 'delete'; readonly path: string; readonly version?: number }
  | { readonly op: 'check'; readonly path: string; readonly version?: number }

/** The result of one operation in `tree.multi`. */
export interface TreeResult {
  /** The node's path, including the suffix of a sequential node. */
  readonly path: string
  /** The store revision at which the change was committed. */
  readonly revision: number
}

/**
 * What a one-shot watch waits for: a data change (`'data'`), creation or a data change (`'exist'`), or a
 * child being added or removed (`'child'`). All three also fire on deletion.
 */
export type WatchKind = 'data' | 'exist' | 'child'

/** A change to a tree node. */
export interface TreeEvent {
  readonly type: 'created' | 'deleted' | 'data-changed' | 'children-changed'
  readonly path: string
  /** The store revision at which the change was committed. */
  readonly revision: number
}

/** An event from a recursive watch. `resync` means that events were lost to compaction, so read the tree again. */
export type TreeChange = TreeEvent | { readonly type: 'resync'; readonly revision: number }

/** The `details.reason` of a `conflict` error from the tree. */
export type TreeConflict = 'node-exists' | 'not-empty' | 'bad-version' | 'no-children-allowed'
