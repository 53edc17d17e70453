/**
 * A plan as one transaction. It compares what the steps relied on and no more, so it is right however old its reads were, and it does not fail for changes that
 * do not matter to it.
 *
 * Every creation writes the counter of its parent, and every deletion compares the node's own counter: so no child is left without its parent.
 */
import type { ByteString } from '../../core/base/bytes.ts'
import { jsonBytes } from '../../core/base/json-bytes.ts'
import type { Compare, KeyValue, Operation } from '../../core/contracts/store.ts'
import {
  type Counter,
  counterFrom,
  cversionOf,
  encodeNode,
  type FactsNote,
  factsOf,
  isSwept,
  noData,
  type SetNote,
  type TreeNode,
} from './tree-node.ts'
import { besideRange, containerKey, counterKey, depthOf, type Note, nodeKey, noteKey } from './tree-path.ts'
import type { Draft, TreePlan } from './tree-plan.ts'

export interface TreeTransaction {
  readonly compare: Compare[]
  readonly then: Operation[]
  /** The parents whose counters it relies on. `counter` is there if it gives one a new value: the next plan can build on that before it is committed. */
  readonly counted: { readonly path: string; readonly counter?: KeyValue }[]
}

/**
 * With `commutes`, deletions and creations without a number leave the value of the parent's counter alone, so any number of them succeed at once. Earlier
 * releases, which look at that value only, then miss them in `cversion` and `pzxid`.
 */
export function transactionOf(plan: TreePlan, { commutes }: { readonly commutes: boolean }): TreeTransaction {
  const txn: TreeTransaction = { compare: [], then: [], counted: [] }
  for (const draft of plan.drafts.values()) {
    guardNode(txn, draft)
    const { path, node, stored } = draft
    if (isSwept(node) && !isSwept(stored))
      txn.then.push({ op: 'put', key: containerKey(path), value: noData })
    if (isSwept(stored) && !isSwept(node)) txn.then.push({ op: 'delete', key: containerKey(path) })
    if (node !== undefined) {
      writeNode(txn, draft, node)
      writeChildren(txn, draft, node, commutes)
    } else if (stored !== undefined) {
      txn.then.push({ op: 'delete', key: nodeKey(path) }, { op: 'delete', ...besideRange(path) })
    }
  }
  if (plan.changes.length > 1) writeSteps(txn, plan)
  return txn
}

function guardNode({ compare }: TreeTransaction, draft: Draft): void {
  const { path, read, stored, isDeleted } = draft
  const key = nodeKey(path)
  // A node that takes the place of another reckons its version from that of the key.
  if (draft.isPinned || (isDeleted && draft.node !== undefined)) compare.push(unchanged(key, read.node))
  else if (path !== '/')
    compare.push({ target: 'createRevision', key, op: '=', value: read.node?.createRevision ?? 0 })
  if (stored === undefined) return
  compare.push(unchanged(noteKey(path, 'facts'), read.facts))
  if (isDeleted || draft.isNew) compare.push(unchanged(counterKey(path), read.counter))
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
  if (before === undefined || !commutes) txn.compare.push(unchanged(key, before))
  else txn.compare.push({ target: 'value', key, op: '=', value: before.value })
  const madeFor = counterFrom(before).at
  if (mayCommute && births === 1 && before !== undefined && madeFor !== undefined) {
    txn.then.push({ op: 'put', key, value: before.value })
    txn.counted.push({ path })
    return
  }
  // A higher version does no harm: those are children without a number, and `at` keeps them counted. No key is below the `at` of its value.
  if (before !== undefined && commutes && madeFor !== before.version)
    txn.compare.push({ target: 'version', key, op: '>', value: before.version - 1 })
  const at = (before?.version ?? 0) + 1
  const value = jsonBytes({ cversion: cversionOf(node), next: node.births, at } satisfies Counter)
  txn.then.push({ op: 'put', key, value })
  txn.counted.push({
    path,
    counter: { key, value, version: at, createRevision: 0, modRevision: 0, lease: 0 },
  })
}

/** The store tells the events of a revision by key, and one for each key. Watchers find the order of the steps at the highest node that the plan changes. */
function writeSteps({ then }: TreeTransaction, plan: TreePlan): void {
  let highest: Draft | undefined
  for (const draft of plan.drafts.values()) {
    const isChanged = draft.node !== undefined && draft.node !== draft.stored
    if (isChanged && (highest === undefined || depthOf(draft.path) < depthOf(highest.path))) highest = draft
  }
  if (highest?.node === undefined) return
  const value = jsonBytes({ changes: plan.changes })
  then.push({ op: 'put', key: noteKey(highest.path, 'steps'), value, lease: highest.node.lease })
}

function unchanged(key: ByteString, kv: KeyValue | undefined): Compare {
  return { target: 'modRevision', key, op: '=', value: kv?.modRevision ?? 0 }
}
