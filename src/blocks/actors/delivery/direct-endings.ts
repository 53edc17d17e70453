// Orders "direct endings": the tells that a workflow's last commit writes to the actor that started it. See
// docs/design/actors.md#an-ending-goes-straight-to-its-actor.
import type { Notice } from '../../../core/block/owned-work.ts'
import type { KeyValue } from '../../../core/contracts/store.ts'
import { orderOf, sortable } from '../actor-keys.ts'

/** Direct endings have the token 0, so they sort before later endings of the same start. */
const prefix = `${sortable(0)}.`

/** The last segment of the tell's key. `count` orders one host's endings within a millisecond. */
export function orderOfDirectEnding({ atMs, key }: Notice, count: number): string {
  return `${prefix}${sortable(Math.floor(atMs))}.${sortable(count)}.${key}`
}

/** Reorders tells by revision where needed: by key, an ending would overtake the tells that its own run sent. */
export function withEndingsInTurn(kvs: readonly KeyValue[]): readonly KeyValue[] {
  const count = kvs.findLastIndex(({ key }) => orderOf(key).startsWith(prefix)) + 1
  if (count === 0) return kvs
  const endings = kvs.slice(0, count).sort((a, b) => a.modRevision - b.modRevision)
  const merged: KeyValue[] = []
  let next = 0
  for (const kv of kvs.slice(count)) {
    for (; next < count; next++) {
      const ending = endings[next] as KeyValue
      if (ending.modRevision > kv.modRevision) break
      merged.push(ending)
    }
    merged.push(kv)
  }
  return [...merged, ...endings.slice(next)]
}
