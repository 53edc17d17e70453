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

type Found = readonly [path: string, read: PathRead]

const pathsAtOnce = 50

/** Stats and sequence numbers come from the revisions and versions of keys. This stores them in the notes, which also makes each note newer than its node. */
export async function* moveTree(move: Move): AsyncGenerator<Rewrite> {
  const page: Found[] = []
  for await (const found of pathsIn(move))
    if (page.push(found) === pathsAtOnce) yield* notesOf(page.splice(0), move)
  yield* notesOf(page, move)
}

/** Nodes and their notes sort alike, so one pass over each pairs them. */
async function* pathsIn(move: Move): AsyncGenerator<Found> {
  const notes = move.keys(prefixRange(`${treePrefix}children/`))
  let next = await notes.next()
  const read = async (path: string, node: KeyValue | undefined): Promise<Found> => {
    const { key, end } = besideRange(path)
    const beside: KeyValue[] = []
    for (; next.done !== true && next.value.key < end; next = await notes.next())
      if (next.value.key >= key) beside.push(next.value)
    return [path, pathRead(node, beside, 0)]
  }
  const root = await move.keys({ key: nodeKey('/'), end: `${nodeKey('/')}\0` }).next()
  yield await read('/', root.done === true ? undefined : root.value)
  for await (const kv of move.keys(prefixRange(nodesPrefix))) {
    const path = pathOf(kv.key, nodesPrefix)
    if (path !== '/' && isPath(path)) yield await read(path, kv)
  }
}

async function* notesOf(page: readonly Found[], move: Move): AsyncGenerator<Rewrite> {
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
