// Turns a `TreePlan` into one store transaction. It compares exactly what the steps relied on, so it is correct however
// old its reads are, and unrelated changes do not make it fail. The plan has a `Draft` for each path: the node as it
// was `stored`, and as the steps left it.
//
// In the store, a node is its key, side keys called notes, and a counter of its `births` (all children that it ever
// had). The counter holds a count, and the key version `at` which that was right. Each later write of the same value
// adds one birth, so concurrent creations need not conflict. Each creation writes its parent's counter, and each
// deletion compares the node's own, so no child is orphaned.
import type { ByteString } from '../../core/base/bytes.ts'
import { jsonBytes } from '../../core/base/json-bytes.ts'
import { isAsRead } from '../../core/block/key-operations.ts'
import type { Compare, Operation } from '../../core/contracts/store.ts'
import { counterFrom, encodeCounter, type Numbering } from '../../core/model/wide-txn.ts'
import {
  cversionOf,
  encodeNode,
  type FactsNote,
  factsOf,
  needsSweep,
  noData,
  type SetNote,
  type TreeNode,
} from './tree-node.ts'
import {
  besideRange,
  containerKey,
  counterKey,
  depthOf,
  type Note,
  nodeKey,
  noteKey,
  parentOf,
} from './tree-path.ts'
import type { Draft, NodeChange, TreePlan } from './tree-plan.ts'

export interface TreeTransaction {
  readonly compare: Compare[]
  readonly then: Operation[]
  /** The parents whose new children the store itself counts and numbers. */
  readonly numberings: ParentNumbering[]
  /** The planned paths of the nodes whose sequence numbers the store assigns. */
  readonly numbered: Set<string>
}

/**
 * One parent whose new children the store numbers. The numbers are indexes into the transaction: `put` is the
 * counter's write, and `compare` and `then` are the parts whose keys get a sequence number.
 */
interface ParentNumbering extends Numbering {
  readonly parent: string
  put: number
  readonly compare: number[]
  readonly then: number[]
}

/** The value of the `steps` note, a side key that tells watchers what a `multi` did and in which order. */
export interface StepsNote {
  readonly changes: readonly (NodeChange & { readonly isNumbered?: true })[]
  /** The planned child count of each parent. Numbered paths are off by as much as it differs from the stored count. */
  readonly counts?: Readonly<Record<string, number>> | undefined
}

/** A longer note continues in `steps-01` and so on, so that each key fits every store that the tree may move to. */
const stepsPartBytes = 1024 * 1024

interface TransactionOptions {
  /** Whether deletions and unnumbered creations leave the parent's counter value alone, so they do not conflict. */
  readonly commutes: boolean
  /** Whether the store numbers new children itself (in a wide transaction), so creations conflict only by name. */
  readonly drawsNumbers?: boolean
}

export function transactionOf(
  plan: TreePlan,
  { commutes, drawsNumbers = false }: TransactionOptions,
): TreeTransaction {
  const numberings = drawsNumbers ? numberingsOf(plan) : undefined
  const txn: TreeTransaction = {
    compare: [],
    then: [],
    numberings: [...(numberings?.values() ?? [])],
    numbered: new Set(),
  }
  for (const draft of plan.drafts.values()) {
    const firstCompare = txn.compare.length
    const firstWrite = txn.then.length
    guardNode(txn, draft)
    const { path } = draft
    writeDraft(txn, draft, commutes, numberings?.get(path))
    const parentNumbering = draft.takesAnyNumber ? numberings?.get(parentOf(path)) : undefined
    if (parentNumbering === undefined) continue
    txn.numbered.add(path)
    for (let at = firstCompare; at < txn.compare.length; at++) parentNumbering.compare.push(at)
    for (let at = firstWrite; at < txn.then.length; at++) parentNumbering.then.push(at)
  }
  if (plan.changes.length > 1) writeSteps(txn, plan, drawsNumbers)
  return txn
}

/** Writes or deletes the keys of one path. `numbering` is given if the store numbers this node's new children. */
function writeDraft(
  txn: TreeTransaction,
  draft: Draft,
  commutes: boolean,
  numbering?: ParentNumbering,
): void {
  const { path, node, stored } = draft
  // A container or TTL node has one more key, by which the sweep finds it.
  if (needsSweep(node) && !needsSweep(stored))
    txn.then.push({ op: 'put', key: containerKey(path), value: noData })
  if (needsSweep(stored) && !needsSweep(node)) txn.then.push({ op: 'delete', key: containerKey(path) })
  if (node === undefined) {
    if (stored !== undefined)
      txn.then.push({ op: 'delete', key: nodeKey(path) }, { op: 'delete', ...besideRange(path) })
    return
  }
  writeNode(txn, draft, node)
  if (numbering === undefined) return writeChildren(txn, draft, node, commutes)
  numbering.put = txn.then.length
  txn.then.push({ ...counterPut(draft, node), previous: true })
}

/** Returns the numberings by parent. A parent is left out if a step names a child by a number not yet assigned. */
function numberingsOf({ drafts }: TreePlan): Map<string, ParentNumbering> {
  const numberings = new Map<string, ParentNumbering>()
  for (const { path, node, stored, isNew } of drafts.values())
    if (stored !== undefined && !isNew && (node?.births ?? 0) > stored.births)
      numberings.set(path, { parent: path, put: 0, from: stored.births, compare: [], then: [] })
  if (numberings.size === 0) return numberings
  for (const { path, takesAnyNumber } of drafts.values()) {
    // A sequence number is the last ten digits of a name.
    if (takesAnyNumber || !/\d{10}$/.test(path)) continue
    const parent = drafts.get(parentOf(path))
    if (parent?.isNumbered === true && Number(path.slice(-10)) >= (parent.stored?.births ?? 0))
      numberings.delete(parent.path)
  }
  return numberings
}

/** Compares what the steps relied on: the node's version or only its existence, its `facts` note, and its counter. */
function guardNode({ compare }: TreeTransaction, draft: Draft): void {
  const { path, read, stored, isDeleted } = draft
  const key = nodeKey(path)
  // A node that replaces another computes its version from the key's, so the key must be unchanged.
  if (draft.isPinned || (isDeleted && draft.node !== undefined)) compare.push(isAsRead(key, read.node))
  else if (path !== '/')
    compare.push({ target: 'createRevision', key, op: '=', value: read.node?.createRevision ?? 0 })
  if (stored === undefined) return
  compare.push(isAsRead(noteKey(path, 'facts'), read.facts))
  if (isDeleted || draft.isNew || draft.isCounterPinned)
    compare.push(isAsRead(counterKey(path), read.counter))
}

/** Writes a node's data, and its notes: `set` after a change of data, and `facts` if the keys alone would mislead. */
function writeNode({ then }: TreeTransaction, draft: Draft, node: TreeNode): void {
  const { path, read, stored, isNew, sets } = draft
  const { lease } = node
  const writesData = isNew || sets > 0
  const note = (name: Note, value: FactsNote): void => {
    then.push({ op: 'put', key: noteKey(path, name), value: jsonBytes(value), lease })
  }
  const set: SetNote = { mtime: node.mtime, isNull: node.data === null || undefined }
  if (writesData) then.push({ op: 'put', key: nodeKey(path), value: encodeNode(node), lease })
  if (isNew && stored !== undefined) then.push({ op: 'delete', key: noteKey(path, 'set') })
  else if (!isNew && sets > 0) note('set', set)
  const hasSameFacts = !isNew && sets <= 1 && node.aversion === stored?.aversion && lease === stored.lease
  if (hasSameFacts) return
  // The revisions of creation (`czxid`) and last set (`mzxid`) are noted only where the key's own would be wrong.
  const keyVersion = (read.node?.version ?? 0) + (writesData ? 1 : 0)
  const isCzxidImplied = stored === undefined || path === '/' || node.czxid === read.node?.createRevision
  const keptCzxid = isCzxidImplied ? undefined : node.czxid
  note('facts', {
    ...factsOf(path, node, keyVersion),
    mzxid: writesData || node.mzxid === (read.node?.modRevision ?? 0) ? undefined : node.mzxid,
    czxid: draft.isDeleted ? 'here' : keptCzxid,
  })
}

/**
 * Records a change of children in the node's counter. With `commutes`, the common cases avoid conflicts: deletions
 * only write the `left` note, and a single birth writes the counter's value again.
 */
function writeChildren(txn: TreeTransaction, draft: Draft, node: TreeNode, commutes: boolean): void {
  const { path, read, stored, isDeleted } = draft
  if (!draft.haveChildrenChanged && !draft.isNumbered) {
    if (isDeleted) txn.then.push({ op: 'delete', key: counterKey(path) })
    return
  }
  const newBirths = node.births - (stored?.births ?? 0)
  const mayCommute = commutes && !draft.isNumbered && !draft.isNew
  if (mayCommute && newBirths === 0) {
    txn.then.push({ op: 'put', key: noteKey(path, 'left'), value: noData })
    return
  }
  const key = counterKey(path)
  const { counter } = read
  if (counter === undefined || !commutes) txn.compare.push(isAsRead(key, counter))
  else txn.compare.push({ target: 'value', key, op: '=', value: counter.value })
  const countedAtVersion = counterFrom(counter).at
  if (mayCommute && newBirths === 1 && counter !== undefined && countedAtVersion !== undefined) {
    txn.then.push({ op: 'put', key, value: counter.value })
    return
  }
  // A higher version is harmless: it means unnumbered children, which `at` keeps counted. No version is below `at`.
  if (counter !== undefined && commutes && countedAtVersion !== counter.version)
    txn.compare.push({ target: 'version', key, op: '>', value: counter.version - 1 })
  txn.then.push(counterPut(draft, node))
}

function counterPut({ path, read }: Draft, node: TreeNode): Extract<Operation, { op: 'put' }> {
  const at = (read.counter?.version ?? 0) + 1
  return { op: 'put', key: counterKey(path), value: encodeCounter(cversionOf(node), node.births, at) }
}

/** Writes the order of the steps to the highest changed node, since the store sorts a revision's events by key. */
function writeSteps({ then, numbered }: TreeTransaction, plan: TreePlan, isWide: boolean): void {
  let highest: Draft | undefined
  for (const draft of plan.drafts.values()) {
    const isChanged = draft.node !== undefined && draft.node !== draft.stored
    if (isChanged && (highest === undefined || depthOf(draft.path) < depthOf(highest.path))) highest = draft
  }
  if (highest?.node === undefined) return
  const counts = [...numbered]
    .map(parentOf)
    .map((path) => [path, plan.drafts.get(path)?.node?.births ?? 0] as const)
  const value = jsonBytes({
    changes: plan.changes.map((change) =>
      numbered.has(change.path) ? { ...change, isNumbered: true } : change,
    ),
    counts: counts.length === 0 ? undefined : Object.fromEntries(counts),
  } satisfies StepsNote)
  const first = noteKey(highest.path, 'steps')
  const keyOf = (part: number): ByteString =>
    part === 0 ? first : `${first}-${String(part).padStart(2, '0')}`
  const parts = Math.ceil(value.length / stepsPartBytes)
  for (let part = 0; part < parts; part++) {
    const bytes = value.subarray(part * stepsPartBytes, (part + 1) * stepsPartBytes)
    then.push({ op: 'put', key: keyOf(part), value: bytes, lease: highest.node.lease })
  }
  // Deletes leftover parts of an earlier, longer note. '.' sorts right after '-'.
  if (isWide) then.push({ op: 'delete', key: keyOf(parts), end: `${first}.` })
}
