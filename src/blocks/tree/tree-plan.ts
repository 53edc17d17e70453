import { type AlthingError, invalidArgument, refusal } from '../../core/contracts/errors.ts'
import type { LeaseId } from '../../core/contracts/store.ts'
import { type AclEntry, isExpired, noData, nodeFrom, type PathRead, type TreeNode } from './tree-node.ts'
import { parentOf } from './tree-path.ts'
import type { NodeKind, TreeConflict } from './tree-types.ts'

interface NewNode {
  readonly path: string
  readonly data?: Uint8Array | null | undefined
  readonly kind?: NodeKind | undefined
  /** Default: open to all. */
  readonly acl?: readonly AclEntry[] | undefined
  /** An `ephemeral` node needs one. A `ttl` node needs this or `ttlMs`. */
  readonly lease?: LeaseId | undefined
  readonly ttlMs?: number | undefined
}

/** A node imported from another tree, with its stats. Its parent must exist, and does not count it as a birth. */
export interface RestoredNode extends NewNode {
  readonly ctime: number
  readonly mtime: number
  readonly version: number
  readonly aversion: number
  /** The number of its next sequential child, which never decreases. In ZooKeeper: `(cversion + numChildren) / 2`. */
  readonly births: number
}

interface AtVersion {
  readonly path: string
  readonly version?: number | undefined
}

export type TreeStep =
  | ({ readonly op: 'create'; readonly sequential?: boolean | undefined } & NewNode)
  | ({ readonly op: 'restore' } & RestoredNode)
  | ({ readonly op: 'set'; readonly data: Uint8Array | null; readonly lease?: LeaseId } & AtVersion)
  /** Here `version` is the version of the ACL (`aversion`). */
  | ({ readonly op: 'setAcl'; readonly acl: readonly AclEntry[] | undefined } & AtVersion)
  | ({ readonly op: 'delete' | 'check' } & AtVersion)
  /** Deletes a node for which {@link isExpired} holds. For another node it throws `not-empty`. */
  | { readonly op: 'expire'; readonly path: string }

export type Permission = 'read' | 'write' | 'create' | 'delete' | 'admin'

export interface TreePlanOptions {
  /** Returns `undefined` for a path that was not read, which then counts as missing. */
  readonly read: (path: string) => PathRead | undefined
  readonly nowMs: number
  /** Throws if the caller lacks this permission at the node. */
  readonly permit?: ((node: TreeNode, permission: Permission) => void) | undefined
}

/** A step's node as the step left it. Revisions of the planned transaction are `Infinity`. */
export interface StepResult {
  readonly path: string
  readonly node: TreeNode | undefined
}

export interface NodeChange {
  readonly type: 'created' | 'deleted' | 'dataChanged'
  readonly path: string
  readonly acl: readonly AclEntry[] | undefined
}

/** One path in a plan: its node as it was read, as the steps so far have left it, and what those steps relied on. */
export interface Draft {
  readonly path: string
  readonly read: PathRead
  readonly stored: TreeNode | undefined
  node: TreeNode | undefined
  /** The stored node was deleted. */
  isDeleted: boolean
  /** `node` was created or restored. */
  isNew: boolean
  /** How many steps have set the node's data. */
  sets: number
  haveChildrenChanged: boolean
  /** A step relied on the node's version. */
  isPinned: boolean
  /** A step relied on the node's `births`, or gave it a value. */
  isNumbered: boolean
  /** A refusal relied on the node having no new child. */
  isCounterPinned: boolean
  /** The node was created with a sequence number, and no other step has named it, so any number would do. */
  takesAnyNumber: boolean
}

const unread: PathRead = { node: undefined, numChildren: 0 }
/** Stands for the revision of the planned transaction, which is not known yet. */
const plannedRevision = Number.POSITIVE_INFINITY

/**
 * Applies tree operations (steps) in memory to the nodes that were read, and refuses them as ZooKeeper would, in the
 * same order. It does no I/O: `transactionOf` turns the finished plan into one store transaction. A node's `births`
 * counts all children that it ever had, and numbers its next sequential child.
 */
export class TreePlan {
  readonly drafts = new Map<string, Draft>()
  readonly changes: NodeChange[] = []
  readonly #options: TreePlanOptions
  /** During `attempt`: each draft that it has touched, with a copy from before. */
  #before: Map<Draft, Draft> | undefined

  constructor(options: TreePlanOptions) {
    this.#options = options
  }

  apply(step: TreeStep): StepResult {
    const path = this.#apply(step) ?? step.path
    const draft = this.#draft(path)
    draft.takesAnyNumber = step.op === 'create' && step.sequential === true && draft.stored === undefined
    return { path, node: draft.node }
  }

  /** Runs `steps`, and undoes them if it throws. The commit still checks what they relied on, so the refusal holds. */
  attempt<Result>(steps: (plan: TreePlan) => Result): Result {
    const { length } = this.changes
    const before = (this.#before = new Map<Draft, Draft>())
    try {
      return steps(this)
    } catch (error) {
      this.changes.length = length
      for (const [draft, snapshot] of before) {
        const { isPinned } = draft
        const isCounterPinned = snapshot.isCounterPinned || draft.isDeleted || draft.isNumbered
        Object.assign(draft, snapshot, { isPinned, isCounterPinned, takesAnyNumber: false })
      }
      throw error
    } finally {
      this.#before = undefined
    }
  }

  /** Returns the node as the steps so far have left it. Throws `not-found`, and whatever `permit` throws. */
  existing(path: string, permission?: Permission): TreeNode {
    const { node } = this.#draft(path)
    if (node === undefined) throw noNode(path)
    if (permission !== undefined) this.#options.permit?.(node, permission)
    return node
  }

  /** For a creation, returns the new node's path, which may include a sequence number. */
  #apply(step: TreeStep): string | void {
    switch (step.op) {
      case 'create':
        return this.#create(step)
      case 'restore':
        return this.#restore(step)
      case 'set':
        return this.#set(step)
      case 'setAcl':
        return this.#setAcl(step)
      case 'delete':
        return this.#delete(step)
      case 'expire':
        return this.#expire(step.path)
      case 'check':
        this.existing(step.path, 'read')
        return this.#expectVersion(step)
    }
  }

  #create(step: Extract<TreeStep, { op: 'create' }>): string {
    const parent = parentOf(step.path)
    const parentNode = this.existing(parent, 'create')
    const path =
      step.sequential === true ? step.path + String(parentNode.births).padStart(10, '0') : step.path
    if (step.sequential === true) this.#draft(parent).isNumbered = true
    const draft = this.#draft(path)
    if (draft.node !== undefined) throw conflict('node-exists', path, 'it already exists')
    assertMayHaveChildren(parent, parentNode)
    draft.node = newNode(step, this.#options.nowMs)
    draft.isNew = true
    this.#countChild(parent, { births: 1, numChildren: 1 })
    this.changes.push({ type: 'created', path, acl: step.acl })
    return path
  }

  #restore(step: RestoredNode): void {
    const { path, ctime, mtime, version, aversion } = step
    const draft = this.#draft(path)
    const before = draft.node
    if (before === undefined) {
      assertMayHaveChildren(parentOf(path), this.existing(parentOf(path)))
      this.#countChild(parentOf(path), { births: 0, numChildren: 1 })
      this.#draft(parentOf(path)).isNumbered = true
    }
    const fresh = newNode(step, ctime)
    const { czxid, pzxid, numChildren, births: birthsBefore } = before ?? fresh
    if (numChildren > 0) assertMayHaveChildren(path, fresh)
    const births = Math.max(step.births, birthsBefore)
    draft.node = { ...fresh, mtime, version, aversion, czxid, pzxid, numChildren, births }
    draft.isNew = draft.isPinned = true
    draft.isNumbered ||= births > birthsBefore
    this.changes.push({ type: before === undefined ? 'created' : 'dataChanged', path, acl: step.acl })
  }

  #set(step: Extract<TreeStep, { op: 'set' }>): void {
    const { path, data } = step
    const node = this.existing(path, 'write')
    this.#expectVersion(step)
    const draft = this.#draft(path)
    const { lease = node.lease } = step
    draft.node = {
      ...node,
      data,
      lease,
      version: node.version + 1,
      mzxid: plannedRevision,
      mtime: this.#options.nowMs,
    }
    draft.sets++
    // The lease of a ttl node changes with its data.
    draft.isPinned ||= node.kind === 'ttl' && node.lease !== 0
    this.changes.push({ type: 'dataChanged', path, acl: node.acl })
  }

  #setAcl({ path, acl, version }: Extract<TreeStep, { op: 'setAcl' }>): void {
    const node = this.existing(path, 'admin')
    if (version !== undefined && version !== node.aversion)
      throw conflict('bad-version', path, `the version of its ACL is ${node.aversion}, not ${version}`)
    this.#draft(path).node = { ...node, acl, aversion: node.aversion + 1 }
  }

  #delete(step: AtVersion): void {
    const { path } = step
    if (path === '/') throw invalidArgument('path', path, 'a path below the root, which cannot be deleted')
    this.existing(parentOf(path), 'delete')
    const { numChildren, acl } = this.existing(path)
    this.#expectVersion(step)
    if (numChildren > 0) throw conflict('not-empty', path, `it has ${numChildren} children`)
    const draft = this.#draft(path)
    draft.node = undefined
    draft.isDeleted = draft.stored !== undefined
    draft.isNew = draft.isNumbered = draft.haveChildrenChanged = false
    this.#countChild(parentOf(path), { births: 0, numChildren: -1 })
    this.changes.push({ type: 'deleted', path, acl })
  }

  #expire(path: string): void {
    const node = this.existing(path)
    if (!isExpired(node, this.#options.nowMs)) throw conflict('not-empty', path, 'it is still in use')
    this.#delete({ path, version: node.version })
  }

  #expectVersion({ path, version }: AtVersion): void {
    if (version === undefined) return
    const found = this.existing(path).version
    this.#draft(path).isPinned = true
    if (version !== found) throw conflict('bad-version', path, `its version is ${found}, not ${version}`)
  }

  #countChild(parent: string, by: Pick<TreeNode, 'births' | 'numChildren'>): void {
    const node = this.existing(parent)
    const draft = this.#draft(parent)
    const births = node.births + by.births
    draft.node = { ...node, births, numChildren: node.numChildren + by.numChildren, pzxid: plannedRevision }
    draft.haveChildrenChanged = true
  }

  #draft(path: string): Draft {
    const draft = this.drafts.get(path) ?? this.#newDraft(path)
    if (this.#before?.has(draft) === false) this.#before.set(draft, { ...draft })
    draft.takesAnyNumber = false
    return draft
  }

  #newDraft(path: string): Draft {
    const read = this.#options.read(path) ?? unread
    const stored = nodeFrom(path, read)
    const draft: Draft = {
      path,
      read,
      stored,
      node: stored,
      isDeleted: false,
      isNew: false,
      sets: 0,
      haveChildrenChanged: false,
      isPinned: false,
      isNumbered: false,
      isCounterPinned: false,
      takesAnyNumber: false,
    }
    this.drafts.set(path, draft)
    return draft
  }
}

function newNode(
  { kind = 'persistent', data = noData, acl, lease = 0, ttlMs }: NewNode,
  nowMs: number,
): TreeNode {
  return {
    kind,
    data,
    acl,
    czxid: plannedRevision,
    mzxid: plannedRevision,
    pzxid: 0,
    ctime: nowMs,
    mtime: nowMs,
    version: 0,
    aversion: 0,
    births: 0,
    numChildren: 0,
    lease,
    ttlMs,
  }
}

function assertMayHaveChildren(path: string, node: TreeNode): void {
  if (node.kind === 'ephemeral' || (node.kind === 'ttl' && node.ttlMs === undefined))
    throw conflict('no-children-allowed', path, `${node.kind} nodes cannot have children`)
}

export function noNode(path: string): AlthingError {
  return refusal('not-found', `there is no node ${path}`, { path })
}

function conflict(reason: TreeConflict, path: string, why: string): AlthingError {
  return refusal('conflict', `node ${path}: ${why}`, { path, reason })
}
