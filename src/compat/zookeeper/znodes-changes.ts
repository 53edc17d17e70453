import { type KeySpan, prefixRange } from '../../core/base/bytes.ts'
import { objectFromBytes } from '../../core/base/json-bytes.ts'
import type { KeyValue, WatchEvent } from '../../core/contracts/store.ts'
import { nodeFrom } from '../../blocks/tree/tree-node.ts'
import { isPath, nodesPrefix, noteKey, noteOf, treePrefix } from '../../blocks/tree/tree-path.ts'
import type { NodeChange } from '../../blocks/tree/tree-plan.ts'
import { openAcl } from './znodes-acl.ts'
import { pathOfNode } from './znodes-copy.ts'
import type { ZnodeChange } from './znodes-types.ts'

/** The keys to watch for {@link changesOf}, with their previous versions. */
export const znodeKeys: KeySpan = prefixRange(treePrefix)

/** What the events of one revision did to nodes, in the order in which it was asked for. */
export function changesOf(events: readonly WatchEvent[]): readonly ZnodeChange[] {
  const changes: ZnodeChange[] = []
  // Notes sort before nodes.
  const facts = new Map<string, KeyValue | undefined>()
  for (const event of events) {
    const key = event.type === 'put' ? event.kv.key : event.key
    const kv = event.type === 'put' ? event.kv : event.previous
    if (!key.startsWith(nodesPrefix)) {
      const steps = event.type === 'put' && noteOf(key) === 'steps' ? stepsIn(event.kv) : undefined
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

function stepsIn({ value }: KeyValue): readonly ZnodeChange[] | undefined {
  const steps = objectFromBytes<{ changes: NodeChange[] }>(value)?.changes
  if (!Array.isArray(steps) || !steps.every((step) => isPath(step?.path))) return undefined
  return steps.map((step) => ({ ...step, acl: step.acl ?? openAcl }))
}
