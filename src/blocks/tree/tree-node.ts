/** A node as it is stored, and as it is read. In a stored tree, each note may be missing or outdated. */
import { jsonBytes, objectFromBytes } from '../../core/base/json-bytes.ts'
import type { KeyValue, LeaseId } from '../../core/contracts/store.ts'
import { type Counter as StoredCounter, counterFrom } from '../../core/model/wide-txn.ts'
import { type Note, noteOf } from './tree-path.ts'
import type { NodeKind, NodeStat } from './tree-types.ts'

export const nodeKinds: readonly NodeKind[] = ['persistent', 'ephemeral', 'container', 'ttl']
export const noData = new Uint8Array(0)

/** As in ZooKeeper. The tree stores it; the ZooKeeper door checks it. */
export interface AclEntry {
  readonly perms: number
  readonly scheme: string
  readonly id: string
}

/** The keys of one path at one revision. */
export interface PathRead extends Readonly<Partial<Record<Note | 'counter', KeyValue | undefined>>> {
  readonly node: KeyValue | undefined
  readonly numChildren: number
  /** When a child last ended with its lease, if the reader knows. */
  readonly endedAt?: number | undefined
}

export interface TreeNode extends Omit<NodeStat, 'cversion' | 'ephemeralOwner' | 'dataLength'> {
  readonly data: Uint8Array | null
  /** Undefined: open to all. */
  readonly acl: readonly AclEntry[] | undefined
  readonly ctime: number
  readonly mtime: number
  readonly aversion: number
  /** How many children it has had, which is the number of the next sequential one. */
  readonly births: number
  /** A node on a lease has no children. */
  readonly lease: LeaseId
  /** Of a `ttl` node that hangs on no lease, and is swept away as a container is. */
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
  /** Added to the version that its key tells: a transaction writes a key once, however many steps change the node. */
  readonly offset?: number | undefined
  /** Where one `multi` deleted and created it, so that its key lived on. `'here'`: the revision of this note. */
  readonly czxid?: number | 'here' | undefined
  /** From before a migration. It holds until the data is set. */
  readonly mzxid?: number | undefined
}

export interface Counter extends StoredCounter {
  /** From before a migration. It holds while the key has the version `at`. */
  readonly pzxid?: number
}

export function pathRead(
  node: KeyValue | undefined,
  beside: readonly KeyValue[],
  numChildren: number,
): PathRead {
  const read: { -readonly [Name in keyof PathRead]: PathRead[Name] } = { node, numChildren }
  for (const kv of beside) read[noteOf(kv.key)] = kv
  return read
}

/** The root is there before it has a key. */
const bareRoot: KeyValue = {
  key: '',
  value: new Uint8Array(1),
  createRevision: 0,
  modRevision: 0,
  version: 0,
  lease: 0,
}

export function nodeFrom(path: string, read: PathRead): TreeNode | undefined {
  const kv = read.node ?? (path === '/' ? bareRoot : undefined)
  if (kv === undefined) return undefined
  const since = path === '/' ? 0 : kv.createRevision
  const facts = noteFrom<FactsNote>(read.facts, since) ?? {}
  const set = noteFrom<SetNote>(read.set, since) ?? facts
  const czxid = facts.czxid === 'here' ? (read.facts?.modRevision ?? since) : (facts.czxid ?? since)
  const left = Math.max(leftAt(read.left), read.endedAt ?? 0)
  const ctime = facts.ctime ?? 0
  const { births, changedAt } = childrenOf(read.counter)
  const isSetLater = kv.modRevision > (read.facts?.modRevision ?? 0)
  return {
    kind: facts.ttlMs === undefined ? (nodeKinds[kv.value[0] ?? 0] ?? 'persistent') : 'ttl',
    data: set.isNull === true && kv.value.byteLength === 1 ? null : kv.value.subarray(1),
    acl: facts.acl,
    czxid,
    mzxid: isSetLater ? kv.modRevision : (facts.mzxid ?? kv.modRevision),
    pzxid: Math.max(changedAt, left > czxid ? left : 0),
    ctime,
    mtime: set.mtime ?? ctime,
    version: versionOfKey(path, kv.version) + (facts.offset ?? 0),
    aversion: facts.aversion ?? 0,
    births,
    numChildren: read.numChildren,
    lease: kv.lease,
    ttlMs: facts.ttlMs,
  }
}

/** Without its zxids. `keyVersion` is that of the node's key. */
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

/** Every child that came and is no longer there has gone. So this counts those that ended with a lease too. */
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

/** Whether it is a container that has had children, or a node past its `ttlMs`, and has no children. */
export function isSpent(node: TreeNode, nowMs: number): boolean {
  if (node.numChildren > 0) return false
  return node.ttlMs === undefined
    ? node.kind === 'container' && node.births > 0
    : nowMs - node.mtime > node.ttlMs
}

export function isSwept(node: TreeNode | undefined): boolean {
  return node?.kind === 'container' || node?.ttlMs !== undefined
}

export function encodeNode({ kind, data, ttlMs }: TreeNode): Uint8Array {
  const value = new Uint8Array((data?.byteLength ?? 0) + 1)
  // The stored kind `ttl` means that the node has a lease. A node with `ttlMs` has none.
  value[0] = ttlMs === undefined ? nodeKinds.indexOf(kind) : 0
  if (data !== null) value.set(data, 1)
  return value
}

/** The value of the note `left` for a child that went at an earlier revision. Without a value, the note's own revision counts. */
export function encodeLeft(revision: number): Uint8Array {
  return jsonBytes({ revision })
}

function leftAt(kv: KeyValue | undefined): number {
  if (kv === undefined || kv.value.byteLength === 0) return kv?.modRevision ?? 0
  return objectFromBytes<{ revision: number }>(kv.value)?.revision ?? 0
}

function childrenOf(kv: KeyValue | undefined): { readonly births: number; readonly changedAt: number } {
  const { next, at, pzxid }: Counter = counterFrom(kv)
  const births = kv === undefined || at === undefined ? next : next + kv.version - at
  return { births, changedAt: (births === next ? pzxid : undefined) ?? kv?.modRevision ?? 0 }
}

function noteFrom<T extends object>(kv: KeyValue | undefined, since: number): Partial<T> | undefined {
  return kv === undefined || kv.modRevision < since ? undefined : objectFromBytes<T>(kv.value)
}
