// Derives ZooKeeper's watch events from the store's events. The tree block keeps each znode in a key, and its metadata
// in keys beside it (notes): `facts` has the ACL, and `steps` lists a transaction's changes in order.
import { type KeySpan, prefixRange } from '../../core/base/bytes.ts'
import { objectFromBytes } from '../../core/base/json-bytes.ts'
import type { KeyValue, WatchEvent } from '../../core/contracts/store.ts'
import { countOf, renumbered } from '../../core/model/wide-txn.ts'
import { nodeFrom } from '../../blocks/tree/tree-node.ts'
import {
  counterKey,
  isPath,
  nodesPrefix,
  noteKey,
  noteOf,
  parentOf,
  treePrefix,
} from '../../blocks/tree/tree-path.ts'
import type { StepsNote } from '../../blocks/tree/tree-transaction.ts'
import { openAcl } from './znodes-acl.ts'
import { pathOfNode } from './znodes-copy.ts'
import type { ZnodeChange } from './znodes-types.ts'

/** The keys to watch for {@link changesOf}, with their previous versions. */
export const znodeKeys: KeySpan = prefixRange(treePrefix)

/** Converts the store events of one revision to changes of znodes, in the order in which they were requested. */
export function changesOf(events: readonly WatchEvent[]): readonly ZnodeChange[] {
  const changes: ZnodeChange[] = []
  // Notes sort before their znode, so they are known when its own event comes.
  const facts = new Map<string, KeyValue | undefined>()
  for (const event of events) {
    const key = event.type === 'put' ? event.kv.key : event.key
    const kv = event.type === 'put' ? event.kv : event.previous
    if (!key.startsWith(nodesPrefix)) {
      const steps = event.type === 'put' && noteOf(key) === 'steps' ? stepsIn(event.kv, events) : undefined
      if (steps !== undefined) return steps
      facts.set(key, kv)
      continue
    }
    const path = pathOfNode(key)
    if (path === undefined) continue
    if (event.type === 'put' && (event.kv.version > 1 || path === '/')) {
      changes.push({ type: 'dataChanged', path })
      continue
    }
    const node = nodeFrom(path, { node: kv, facts: facts.get(noteKey(path, 'facts')), numChildren: 0 })
    changes.push({ type: event.type === 'put' ? 'created' : 'deleted', path, acl: node?.acl ?? openAcl })
  }
  return changes
}

/** Decodes a `steps` note, which may span several keys. Returns `undefined` if it is malformed. */
function stepsIn({ key }: KeyValue, events: readonly WatchEvent[]): readonly ZnodeChange[] | undefined {
  const value = Buffer.concat(
    events.flatMap((event) => (event.type === 'put' && event.kv.key.startsWith(key) ? [event.kv.value] : [])),
  )
  const { changes, counts = {} } = objectFromBytes<StepsNote>(value) ?? {}
  const steps: StepsNote['changes'] | undefined = Array.isArray(changes) ? changes : undefined
  if (steps?.every((step) => isPath(step?.path)) !== true) return undefined
  let puts: ReadonlyMap<string, KeyValue> | undefined
  // The store may have given a sequential znode a later number than was planned. Its parent's counter shows that.
  const withFinalNumber = (path: string): string => {
    puts ??= new Map(events.flatMap((event) => (event.type === 'put' ? [[event.kv.key, event.kv]] : [])))
    const parent = parentOf(path)
    return renumbered(path, countOf(puts.get(counterKey(parent))) - (counts[parent] ?? 0))
  }
  return steps.map(({ type, path, acl = openAcl, isNumbered }) => ({
    type,
    path: isNumbered ? withFinalNumber(path) : path,
    acl,
  }))
}
