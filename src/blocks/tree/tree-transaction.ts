/**
 * A plan as one transaction. It compares what the steps relied on and no more, so it is right however old its reads were, and it does not fail for changes that
 * do not matter to it.
 *
 * Every creation writes the counter of its parent, and every deletion compares the node's own counter: so no child is left without its parent.
 */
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
  isSwept,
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
  /** The parents whose children the store counts. */
  readonly numberings: ParentNumbering[]
  /** The planned paths of the nodes whose numbers the store draws. */
  readonly numbered: Set<string>
}

interface ParentNumbering extends Numbering {
  readonly parent: string
  put: number
  readonly compare: number[]
  readonly then: number[]
}

/** The value of the note `steps`. */
export interface StepsNote {
  readonly changes: readonly (NodeChange & { readonly isNumbered?: true })[]
  /** By parent, the count that was planned. The numbered paths are off by as much as the counter of the same revision is. */
  readonly counts?: Readonly<Record<string, number>> | undefined
}

/** A longer note goes on in `steps-01` and so on, so that each key fits every store that the tree may move to. */
const stepsPartBytes = 1024 * 1024

interface Manner {
  /**
   * Deletions and creations without a number leave the value of the parent's counter alone, so any number of them succeed at once.
   */
  readonly commutes: boolean
  /** It goes as a wide transaction. The store counts new children and numbers them, so creations conflict only by name. */
  readonly drawsNumbers?: boolean
}

export function transactionOf(plan: TreePlan, { commutes, drawsNumbers = false }: Manner): TreeTransaction {
  const numberings = drawsNumbers ? numberingsOf(plan) : undefined
  const txn: TreeTransaction = {
    compare: [],
    then: [],
    numberings: [...(numberings?.values() ?? [])],
    numbered: new Set(),
  }
  for (const draft of plan.drafts.values()) {
    const compared = txn.compare.length
    const written = txn.then.length
    guardNode(txn, draft)
    const { path, node, stored } = draft
    if (isSwept(node) && !isSwept(stored))
      txn.then.push({ op: 'put', key: containerKey(path), value: noData })
    if (isSwept(stored) && !isSwept(node)) txn.then.push({ op: 'delete', key: containerKey(path) })
    if (node !== undefined) {
      writeNode(txn, draft, node)
      const own = numberings?.get(path)
      if (own === undefined) writeChildren(txn, draft, node, commutes)
      else own.put = txn.then.push({ ...counterPut(draft, node), previous: true }) - 1
    } else if (stored !== undefined) {
      txn.then.push({ op: 'delete', key: nodeKey(path) }, { op: 'delete', ...besideRange(path) })
    }
    const above = draft.takesAnyNumber ? numberings?.get(parentOf(path)) : undefined
    if (above === undefined) continue
    txn.numbered.add(path)
    for (let at = compared; at < txn.compare.length; at++) above.compare.push(at)
    for (let at = written; at < txn.then.length; at++) above.then.push(at)
  }
  if (plan.changes.length > 1) writeSteps(txn, plan, drawsNumbers)
  return txn
}

/** By parent. A parent is left out if a step names a child by a number that it has yet to give. */
function numberingsOf({ drafts }: TreePlan): Map<string, ParentNumbering> {
  const numberings = new Map<string, ParentNumbering>()
  for (const { path, node, stored, isNew } of drafts.values())
    if (stored !== undefined && !isNew && (node?.births ?? 0) > stored.births)
      numberings.set(path, { parent: path, put: 0, from: stored.births, compare: [], then: [] })
  if (numberings.size === 0) return numberings
  for (const { path, takesAnyNumber } of drafts.values()) {
    const parent = takesAnyNumber || !/\d{10}$/.test(path) ? undefined : drafts.get(parentOf(path))
    if (parent?.isNumbered === true && Number(path.slice(-10)) >= (parent.stored?.births ?? 0))
      numberings.delete(parent.path)
  }
  return numberings
}

function guardNode({ compare }: TreeTransaction, draft: Draft): void {
  const { path, read, stored, isDeleted } = draft
  const key = nodeKey(path)
  // A node that takes the place of another reckons its version from that of the key.
  if (draft.isPinned || (isDeleted && draft.node !== undefined)) compare.push(isAsRead(key, read.node))
  else if (path !== '/')
    compare.push({ target: 'createRevision', key, op: '=', value: read.node?.createRevision ?? 0 })
  if (stored === undefined) return
  compare.push(isAsRead(noteKey(path, 'facts'), read.facts))
  if (isDeleted || draft.isNew || draft.isCounterPinned)
    compare.push(isAsRead(counterKey(path), read.counter))
}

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
  if (!isNew && sets <= 1 && node.aversion === stored?.aversion && lease === stored.lease) return
  const keyVersion = (read.node?.version ?? 0) + (writesData ? 1 : 0)
  const keptCzxid = path === '/' || node.czxid === read.node?.createRevision ? undefined : node.czxid
  note('facts', {
    ...factsOf(path, node, keyVersion),
    mzxid: writesData || node.mzxid === (read.node?.modRevision ?? 0) ? undefined : node.mzxid,
    czxid: draft.isDeleted ? 'here' : stored === undefined ? undefined : keptCzxid,
  })
}

function writeChildren(txn: TreeTransaction, draft: Draft, node: TreeNode, commutes: boolean): void {
  const { path, read, stored, isDeleted } = draft
  if (!draft.haveChildrenChanged && !draft.isNumbered) {
    if (isDeleted) txn.then.push({ op: 'delete', key: counterKey(path) })
    return
  }
  const births = node.births - (stored?.births ?? 0)
  const mayCommute = commutes && !draft.isNumbered && !draft.isNew
  if (mayCommute && births === 0) {
    txn.then.push({ op: 'put', key: noteKey(path, 'left'), value: noData })
    return
  }
  const key = counterKey(path)
  const { counter: before } = read
  if (before === undefined || !commutes) txn.compare.push(isAsRead(key, before))
  else txn.compare.push({ target: 'value', key, op: '=', value: before.value })
  const madeFor = counterFrom(before).at
  if (mayCommute && births === 1 && before !== undefined && madeFor !== undefined) {
    txn.then.push({ op: 'put', key, value: before.value })
    return
  }
  // A higher version does no harm: those are children without a number, and `at` keeps them counted. No key is below the `at` of its value.
  if (before !== undefined && commutes && madeFor !== before.version)
    txn.compare.push({ target: 'version', key, op: '>', value: before.version - 1 })
  txn.then.push(counterPut(draft, node))
}

function counterPut({ path, read }: Draft, node: TreeNode): Extract<Operation, { op: 'put' }> {
  const at = (read.counter?.version ?? 0) + 1
  return { op: 'put', key: counterKey(path), value: encodeCounter(cversionOf(node), node.births, at) }
}

/** The store tells the events of a revision by key, and one for each key. Watchers find the order of the steps at the highest node that the plan changes. */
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
  if (isWide) then.push({ op: 'delete', key: keyOf(parts), end: `${first}.` })
}
