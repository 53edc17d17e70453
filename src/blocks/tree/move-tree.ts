import { prefixRange } from '../../core/base/bytes.ts'
import type { Move, Rewrite } from '../../core/contracts/block-data.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import { counterFrom } from '../../core/model/wide-txn.ts'
import { type Counter, factsOf, nodeFrom, type PathRead, pathRead } from './tree-node.ts'
import {
  besideRange,
  counterKey,
  isPath,
  nodeKey,
  nodesPrefix,
  noteKey,
  pathOf,
  treePrefix,
} from './tree-path.ts'

type NodeWithNotes = readonly [path: string, read: PathRead]

const pathsAtOnce = 50

/**
 * Rewrites the tree for a move to another store. Stats and sequence numbers come from the revisions and versions of
 * keys, which a move changes. So this saves them in each node's notes (its side keys; see `tree-path.ts`), which also
 * makes each note newer than its node.
 */
export async function* moveTree(move: Move): AsyncGenerator<Rewrite> {
  const page: NodeWithNotes[] = []
  for await (const node of pathsIn(move)) {
    page.push(node)
    if (page.length === pathsAtOnce) yield* rewritesOf(page.splice(0), move)
  }
  yield* rewritesOf(page, move)
}

/** Yields each node with its notes. Both sort in the same order, so one pass over each range pairs them. */
async function* pathsIn(move: Move): AsyncGenerator<NodeWithNotes> {
  const notes = move.keys(prefixRange(`${treePrefix}children/`))
  let next = await notes.next()
  const read = async (path: string, node: KeyValue | undefined): Promise<NodeWithNotes> => {
    const { key, end } = besideRange(path)
    const ownNotes: KeyValue[] = []
    for (; next.done !== true && next.value.key < end; next = await notes.next())
      if (next.value.key >= key) ownNotes.push(next.value)
    return [path, pathRead(node, ownNotes, 0)]
  }
  const root = await move.keys({ key: nodeKey('/'), end: `${nodeKey('/')}\0` }).next()
  yield await read('/', root.done === true ? undefined : root.value)
  for await (const kv of move.keys(prefixRange(nodesPrefix))) {
    const path = pathOf(kv.key, nodesPrefix)
    if (path !== '/' && isPath(path)) yield await read(path, kv)
  }
}

async function* rewritesOf(page: readonly NodeWithNotes[], move: Move): AsyncGenerator<Rewrite> {
  const copies = await move.copies(page.flatMap(([path]) => [nodeKey(path), counterKey(path)]))
  for (const [path, read] of page) {
    const node = nodeFrom(path, read)
    if (node === undefined) continue
    const { czxid, mzxid, pzxid, births, lease } = node
    const copy = copies.get(nodeKey(path))
    if (copy !== undefined)
      yield {
        key: noteKey(path, 'facts'),
        record: { ...factsOf(path, node, copy.version), czxid, mzxid },
        lease,
      }
    for (const note of [read.set, read.left]) if (note !== undefined) yield { key: note.key }
    const counter = copies.get(counterKey(path))
    if (counter === undefined) continue
    const record: Counter = { ...counterFrom(read.counter), next: births, at: counter.version + 1, pzxid }
    yield { key: counter.key, record }
  }
}
