// Translates ZooKeeper's requests to steps of the tree block, and the tree's nodes and errors back. Invalid requests
// throw a `ZnodeRefusal`. The checks run in ZooKeeper's order, so that a client gets the error that it expects.
import { isAlthingError } from '../../core/contracts/errors.ts'
import { storeLimits } from '../../core/contracts/store.ts'
import { cversionOf, noData, type TreeNode } from '../../blocks/tree/tree-node.ts'
import { isPath, isWithin, parentOf } from '../../blocks/tree/tree-path.ts'
import type { StepResult as PlannedStep, TreePlan, TreeStep } from '../../blocks/tree/tree-plan.ts'
import type { NodeKind, TreeConflict } from '../../blocks/tree/tree-types.ts'
import { errorNumbers, type ReplyOf, type Step, type WireStat } from './records.ts'
import { permissionBits, storedAcl } from './znodes-acl.ts'
import { type WriteName, type WriteRequest, type ZnodeCaller, ZnodeRefusal } from './znodes-types.ts'

export type SingleRequest = Step | Extract<WriteRequest, { op: 'setACL' }>
type Creation = Extract<Step, { op: `create${string}` }>

/** ZooKeeper's own znodes, with their children. They are not stored, and cannot be changed. */
export const builtIn: ReadonlyMap<string, readonly string[]> = new Map([
  ['/zookeeper', ['config', 'quota']],
  ['/zookeeper/config', []],
  ['/zookeeper/quota', []],
])

/** The modes of a creation, by its `flags`. */
const modes: readonly { readonly kind: NodeKind; readonly sequential: boolean }[] = [
  { kind: 'persistent', sequential: false },
  { kind: 'ephemeral', sequential: false },
  { kind: 'persistent', sequential: true },
  { kind: 'ephemeral', sequential: true },
  { kind: 'container', sequential: false },
  { kind: 'ttl', sequential: false },
  { kind: 'ttl', sequential: true },
]
const maxTtlMs = 2 ** 40 - 1
const sampleSequenceNumber = '0000000000'
/** Characters that ZooKeeper refuses although the tree allows them. Java uses UTF-16, so all above U+FFFF count. */
const refusedInNames = /[\u0080-\u009f\ud800-\uf8ff\ufff0-\uffff]/

const conflicts: Readonly<Record<TreeConflict, number>> = {
  'node-exists': errorNumbers.nodeExists,
  'not-empty': errorNumbers.notEmpty,
  'bad-version': errorNumbers.badVersion,
  'no-children-allowed': errorNumbers.noChildrenForEphemerals,
}

/** Translates one write. Only creations have no `version`, and -1 matches any. */
export function stepOf(request: SingleRequest, caller: ZnodeCaller, plan: TreePlan): TreeStep {
  if (request.op === 'getData' || request.op === 'getChildren') throw new ZnodeRefusal('badArguments')
  if (!('version' in request.body)) return creationOf(request as Creation, caller, plan)
  const { path } = request.body
  if (request.op !== 'delete' && !isValid(path)) throw new ZnodeRefusal('badArguments')
  if (!isPath(path)) {
    expectParent(plan, path, 'delete')
    throw new ZnodeRefusal('noNode')
  }
  if (builtIn.has(path)) throw new ZnodeRefusal(request.op === 'delete' ? 'badArguments' : 'noAuth')
  const version = request.body.version === -1 ? undefined : request.body.version
  if (request.op === 'setData') return { op: 'set', path, version, data: request.body.data }
  if (request.op === 'setACL')
    return { op: 'setAcl', path, version, acl: storedAcl(request.body.acl, caller.identities) }
  return { op: request.op === 'delete' ? 'delete' : 'check', path, version }
}

/** Throws a {@link ZnodeRefusal} unless the data and its kind fit a value of every store that the tree may move to. */
export function fitting(result: PlannedStep): PlannedStep {
  if ((result.node?.data?.length ?? 0) >= storeLimits.valueBytesMax) throw new ZnodeRefusal('badArguments')
  return result
}

function creationOf({ op, body }: Creation, caller: ZnodeCaller, plan: TreePlan): TreeStep {
  const { path, data } = body
  const mode = modes[body.flags]
  const ttlMs = op === 'createTTL' && body.ttl >= 0 ? body.ttl : undefined
  const isTtlRight =
    ttlMs === undefined ? mode?.kind !== 'ttl' : mode?.kind === 'ttl' && ttlMs > 0 && ttlMs <= maxTtlMs
  if (mode === undefined || !isTtlRight || !path.includes('/')) throw new ZnodeRefusal('badArguments')
  const { kind, sequential } = mode
  const acl = storedAcl(body.acl, caller.identities)
  if (!isValid(sequential ? path + sampleSequenceNumber : path)) {
    expectParent(plan, path, 'create')
    throw new ZnodeRefusal('badArguments')
  }
  if (!sequential && (path === '/' || builtIn.has(path))) throw new ZnodeRefusal('nodeExists')
  if (isWithin(parentOf(path), '/zookeeper')) throw new ZnodeRefusal('noAuth')
  const created = { op: 'create', path, data, acl, kind, sequential, ttlMs } as const
  return { ...created, lease: kind === 'ephemeral' ? caller.session : 0 }
}

function isValid(path: string): boolean {
  return isPath(path) && !refusedInNames.test(path)
}

/** ZooKeeper checks the parent before the name, so the parent's error comes first. */
function expectParent(plan: TreePlan, path: string, permission: 'create' | 'delete'): void {
  if (!path.includes('/')) throw new ZnodeRefusal('badArguments')
  if (!isPath(parentOf(path))) throw new ZnodeRefusal('noNode')
  plan.existing(parentOf(path), permission)
}

/** The reply to a step that was committed at `revision`. */
export function replyOf(
  op: SingleRequest['op'],
  { path, node }: PlannedStep,
  revision: number,
): ReplyOf<Exclude<WriteName, 'multi'>> {
  if (op === 'create') return { path }
  if (node === undefined || op === 'check') return {}
  const stat = wireStat(path, node, revision)
  return op === 'setData' || op === 'setACL' ? { stat } : { path, stat }
}

/** Builds a znode's `Stat`. `revision` replaces the placeholder revision of a planned change. */
export function wireStat(path: string, node: TreeNode, revision = Number.POSITIVE_INFINITY): WireStat {
  // ZooKeeper counts its own znodes as children, but their creation is not in `cversion`.
  const builtInChildren = path === '/' ? 1 : (builtIn.get(path)?.length ?? 0)
  return {
    czxid: Math.min(node.czxid, revision),
    mzxid: Math.min(node.mzxid, revision),
    ctime: node.ctime,
    mtime: node.mtime,
    version: node.version | 0,
    cversion: (cversionOf(node) - builtInChildren) | 0,
    aversion: node.aversion,
    ephemeralOwner: node.kind === 'ephemeral' ? BigInt(node.lease) : 0n,
    dataLength: node.data?.byteLength ?? 0,
    numChildren: node.numChildren + builtInChildren,
    pzxid: Math.min(Math.max(node.pzxid, node.czxid), revision),
  }
}

export const builtInNode: TreeNode = {
  kind: 'persistent',
  data: noData,
  acl: [{ perms: permissionBits.read, scheme: 'world', id: 'anyone' }],
  czxid: 0,
  mzxid: 0,
  pzxid: 0,
  ctime: 0,
  mtime: 0,
  version: 0,
  aversion: 0,
  births: 0,
  numChildren: 0,
  lease: 0,
  ttlMs: undefined,
}

/** Returns ZooKeeper's number for a refusal. Rethrows any other error, which is a failure of the cluster. */
export function errorNumberOf(error: unknown): number {
  if (error instanceof ZnodeRefusal) return error.error
  if (!isAlthingError(error) || error.outcome === 'unknown') throw error
  const { code, details } = error
  if (code === 'conflict' && typeof details?.reason === 'string')
    return conflicts[details.reason as TreeConflict]
  if (code === 'not-found') return errorNumbers.noNode
  if (code === 'permission-denied' || code === 'unauthenticated') return errorNumbers.noAuth
  if (code === 'lease-not-found') return errorNumbers.sessionExpired
  if (code === 'invalid-argument' || code === 'too-large') return errorNumbers.badArguments
  if (code === 'no-space') return errorNumbers.quotaExceeded
  if (code === 'corrupt') return errorNumbers.systemError
  throw error
}
