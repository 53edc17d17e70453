// Encodes and decodes tree nodes. A node is one key with its kind (the first byte) and data, a counter of its
// children, and side keys called notes (see `tree-path.ts`). Any note may be missing or outdated. The stats have
// ZooKeeper's names: `czxid`, `mzxid` and `pzxid` are the revisions of creation, last set, and last change of children.
import { jsonBytes, objectFromBytes } from '../../core/base/json-bytes.ts'
import type { KeyValue, LeaseId } from '../../core/contracts/store.ts'
import { type Counter as StoredCounter, counterFrom } from '../../core/model/wide-txn.ts'
import { type Note, noteOf } from './tree-path.ts'
import type { NodeKind, NodeStat } from './tree-types.ts'

export const nodeKinds: readonly NodeKind[] = ['persistent', 'ephemeral', 'container', 'ttl']
export const noData = new Uint8Array(0)

/** An ACL entry as in ZooKeeper. The tree only stores it, and the ZooKeeper API checks it. */
export interface AclEntry {
  readonly perms: number
  readonly scheme: string
  readonly id: string
}

/** The keys of one path at one revision. */
export interface PathRead extends Readonly<Partial<Record<Note | 'counter', KeyValue | undefined>>> {
  readonly node: KeyValue | undefined
  readonly numChildren: number
  /** The revision at which a child last expired with its lease, if the reader knows it. */
  readonly endedAt?: number | undefined
}

export interface TreeNode extends Omit<NodeStat, 'cversion' | 'ephemeralOwner' | 'dataLength'> {
  readonly data: Uint8Array | null
  /** `undefined` means open to all. */
  readonly acl: readonly AclEntry[] | undefined
  readonly ctime: number
  readonly mtime: number
  readonly aversion: number
  /** How many children the node has ever had, which is the number of its next sequential child. */
  readonly births: number
  /** A node on a lease has no children. */
  readonly lease: LeaseId
  /** Set for a `ttl` node that has no lease. A sweep deletes such a node, as it does a container. */
  readonly ttlMs: number | undefined
}

export interface SetNote {
  readonly mtime?: number | undefined
  readonly isNull?: true | undefined
}

export interface FactsNote extends SetNote {
  readonly ctime?: number
  readonly acl?: readonly AclEntry[] | undefined
  readonly aversion?: number | undefined
  readonly ttlMs?: number | undefined
  /** Added to the version of the node's key. A transaction writes a key once, however many steps change the node. */
  readonly offset?: number | undefined
  /** Set if one `multi` deleted and recreated the node, so its key lived on. `'here'` means this note's revision. */
  readonly czxid?: number | 'here' | undefined
  /** The `mzxid` from before a move to another store. It applies until the data is set. */
  readonly mzxid?: number | undefined
}

export interface Counter extends StoredCounter {
  /** The `pzxid` from before a move to another store. It applies while the key has the version `at`. */
  readonly pzxid?: number
}

export function pathRead(
  node: KeyValue | undefined,
  sideKeys: readonly KeyValue[],
  numChildren: number,
): PathRead {
  const read: { -readonly [Name in keyof PathRead]: PathRead[Name] } = { node, numChildren }
  for (const kv of sideKeys) read[noteOf(kv.key)] = kv
  return read
}

/** Stands in for the root, which exists before it has a key. */
const bareRoot: KeyValue = {
  key: '',
  value: new Uint8Array(1),
  createRevision: 0,
  modRevision: 0,
  version: 0,
  lease: 0,
}

/** Builds a node from its keys. A note that is older than the node's key belongs to an earlier node, and is ignored. */
export function nodeFrom(path: string, read: PathRead): TreeNode | undefined {
  const kv = read.node ?? (path === '/' ? bareRoot : undefined)
  if (kv === undefined) return undefined
  const createdAt = path === '/' ? 0 : kv.createRevision
  const facts = noteFrom<FactsNote>(read.facts, createdAt) ?? {}
  const lastSet = noteFrom<SetNote>(read.set, createdAt) ?? facts
  const czxid = facts.czxid === 'here' ? (read.facts?.modRevision ?? createdAt) : (facts.czxid ?? createdAt)
  const childDeletedAt = Math.max(leftAt(read.left), read.endedAt ?? 0)
  const ctime = facts.ctime ?? 0
  const { births, changedAt } = childrenOf(read.counter)
  const isSetLater = kv.modRevision > (read.facts?.modRevision ?? 0)
  return {
    kind: facts.ttlMs === undefined ? (nodeKinds[kv.value[0] ?? 0] ?? 'persistent') : 'ttl',
    data: lastSet.isNull === true && kv.value.byteLength === 1 ? null : kv.value.subarray(1),
    acl: facts.acl,
    czxid,
    mzxid: isSetLater ? kv.modRevision : (facts.mzxid ?? kv.modRevision),
    pzxid: Math.max(changedAt, childDeletedAt > czxid ? childDeletedAt : 0),
    ctime,
    mtime: lastSet.mtime ?? ctime,
    version: versionOfKey(path, kv.version) + (facts.offset ?? 0),
    aversion: facts.aversion ?? 0,
    births,
    numChildren: read.numChildren,
    lease: kv.lease,
    ttlMs: facts.ttlMs,
  }
}

/** Returns the `facts` note of a node, without its zxids. `keyVersion` is the version of the node's key. */
export function factsOf(path: string, node: TreeNode, keyVersion: number): FactsNote {
  return {
    ctime: node.ctime,
    mtime: node.mtime === node.ctime ? undefined : node.mtime,
    isNull: node.data === null || undefined,
    acl: node.acl,
    aversion: node.aversion || undefined,
    ttlMs: node.ttlMs,
    offset: node.version - versionOfKey(path, keyVersion) || undefined,
  }
}

/** The first write of the root's key is already a change of its data. */
function versionOfKey(path: string, keyVersion: number): number {
  return path === '/' ? keyVersion : keyVersion - 1
}

/** Returns creations plus deletions of children. Deletions are inferred, so children that expired count too. */
export function cversionOf({ births, numChildren }: TreeNode): number {
  return 2 * Math.max(births, numChildren) - numChildren
}

export function statOf(node: TreeNode): NodeStat {
  const { kind, czxid, mzxid, pzxid, version, numChildren } = node
  const ephemeralOwner = kind === 'ephemeral' ? node.lease : 0
  const dataLength = node.data?.byteLength ?? 0
  return {
    kind,
    czxid,
    mzxid,
    pzxid,
    version,
    cversion: cversionOf(node),
    ephemeralOwner,
    dataLength,
    numChildren,
  }
}

/** Whether a sweep may delete the node: it has no children, and is a container that had some or is past its `ttlMs`. */
export function isExpired(node: TreeNode, nowMs: number): boolean {
  if (node.numChildren > 0) return false
  return node.ttlMs === undefined
    ? node.kind === 'container' && node.births > 0
    : nowMs - node.mtime > node.ttlMs
}

export function needsSweep(node: TreeNode | undefined): boolean {
  return node?.kind === 'container' || node?.ttlMs !== undefined
}

export function encodeNode({ kind, data, ttlMs }: TreeNode): Uint8Array {
  const value = new Uint8Array((data?.byteLength ?? 0) + 1)
  // The stored kind `ttl` means that the node has a lease. A node with `ttlMs` has none.
  value[0] = ttlMs === undefined ? nodeKinds.indexOf(kind) : 0
  if (data !== null) value.set(data, 1)
  return value
}

/** Encodes the `left` note for a child deleted at an earlier revision. An empty note means its own revision. */
export function encodeLeft(revision: number): Uint8Array {
  return jsonBytes({ revision })
}

function leftAt(kv: KeyValue | undefined): number {
  if (kv === undefined || kv.value.byteLength === 0) return kv?.modRevision ?? 0
  return objectFromBytes<{ revision: number }>(kv.value)?.revision ?? 0
}

/** Decodes a counter. It had `next` births at key version `at`, and each later write of the key is one more. */
function childrenOf(kv: KeyValue | undefined): { readonly births: number; readonly changedAt: number } {
  const { next, at, pzxid }: Counter = counterFrom(kv)
  const births = kv === undefined || at === undefined ? next : next + kv.version - at
  return { births, changedAt: (births === next ? pzxid : undefined) ?? kv?.modRevision ?? 0 }
}

function noteFrom<T extends object>(kv: KeyValue | undefined, since: number): Partial<T> | undefined {
  return kv === undefined || kv.modRevision < since ? undefined : objectFromBytes<T>(kv.value)
}
