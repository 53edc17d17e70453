// The tells that a workflow's last commit writes (docs/decisions/0216-an-ending-goes-straight-to-its-actor.md).
import type { Notice } from '../../../core/block/owned-work.ts'
import type { KeyValue } from '../../../core/contracts/store.ts'
import { orderOf, sortable } from '../actor-keys.ts'

/** Their token is 0, so they precede the later endings of the same start. */
const prefix = `${sortable(0)}.`

/** `count` orders one host's endings within a millisecond. */
export function orderOfDirectEnding({ atMs, key }: Notice, count: number): string {
  return `${prefix}${sortable(Math.floor(atMs))}.${sortable(count)}.${key}`
}

/** Takes letters in the order of their keys. There an ending comes first, and would overtake the tells of its own run. */
export function withEndingsInTurn(kvs: readonly KeyValue[]): readonly KeyValue[] {
  const count = kvs.findLastIndex(({ key }) => orderOf(key).startsWith(prefix)) + 1
  if (count === 0) return kvs
  const endings = kvs.slice(0, count).sort((a, b) => a.modRevision - b.modRevision)
  const merged: KeyValue[] = []
  let next = 0
  for (const kv of kvs.slice(count)) {
    while ((endings[next]?.modRevision ?? Infinity) <= kv.modRevision)
      merged.push(endings[next++] as KeyValue)
    merged.push(kv)
  }
  return [...merged, ...endings.slice(next)]
}
