import { anySignal } from '../../core/base/any-signal.ts'
import { prefixRange } from '../../core/base/bytes.ts'
import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import type { KeyRange, Store, WatchEvent } from '../../core/contracts/store.ts'
import { untilClosed } from '../../core/store/until-closed.ts'
import { childrenRange, isWithin, nodeKey, nodesPrefix, pathOf } from './tree-path.ts'
import type { TreeChange, TreeEvent, WatchKind } from './tree-types.ts'

/** Returns the first event after revision `after` that matches `kind`. Throws `compacted` if it may have been lost. */
export async function nextEvent(
  store: Store,
  path: string,
  kind: WatchKind,
  after: number,
  signal: AbortSignal,
): Promise<TreeEvent> {
  const ended = new AbortController()
  const eitherSignal = anySignal([signal, ended.signal])
  const matchNodeEvent = (event: TreeEvent): TreeEvent | undefined => {
    if (event.type === 'deleted' || kind === 'exist') return event
    return kind === 'data' && event.type === 'data-changed' ? event : undefined
  }
  const matchChildEvent = ({ type, revision }: TreeEvent): TreeEvent | undefined =>
    type === 'data-changed' ? undefined : { type: 'children-changed', path, revision }
  try {
    const waits = [firstOf(store, { key: nodeKey(path) }, after, eitherSignal, matchNodeEvent)]
    if (kind === 'child')
      waits.push(firstOf(store, childrenRange(path), after, eitherSignal, matchChildEvent))
    return await Promise.race(waits)
  } finally {
    ended.abort()
  }
}

/** Streams every change of the node `top` and its descendants, once each and in order. */
export async function* changesBelow(
  store: Store,
  top: string,
  after: number | undefined,
  signal: AbortSignal,
): AsyncGenerator<TreeChange, void, undefined> {
  const watch = store.watch({
    ...prefixRange(nodesPrefix),
    fromRevision: after === undefined ? undefined : after + 1,
    signal,
  })
  for await (const batch of untilClosed(watch)) {
    if (batch.kind === 'resync') yield { type: 'resync', revision: batch.revision }
    if (batch.kind !== 'events') continue
    for (const event of batch.events) {
      const change = treeEvent(event)
      if (isWithin(change.path, top)) yield change
    }
  }
}

async function firstOf(
  store: Store,
  range: KeyRange,
  after: number,
  signal: AbortSignal,
  match: (event: TreeEvent) => TreeEvent | undefined,
): Promise<TreeEvent> {
  const watch = store.watch({ ...range, fromRevision: after + 1, signal })
  try {
    for await (const batch of watch) {
      if (batch.kind === 'resync') throw compactedError(batch.revision)
      if (batch.kind !== 'events') continue
      for (const event of batch.events) {
        const chosen = match(treeEvent(event))
        if (chosen !== undefined) return chosen
      }
    }
  } finally {
    watch.close()
  }
  // Only the signal ends the watch. Then another watch has won the race, or the caller has given up.
  return await new Promise<never>(() => {})
}

function treeEvent(event: WatchEvent): TreeEvent {
  if (event.type === 'delete')
    return { type: 'deleted', path: pathOf(event.key, nodesPrefix), revision: event.modRevision }
  const { key, version, modRevision } = event.kv
  const path = pathOf(key, nodesPrefix)
  return { type: version === 1 && path !== '/' ? 'created' : 'data-changed', path, revision: modRevision }
}

function compactedError(revision: number): AlthingError {
  return refusal(
    'compacted',
    "the watch's start revision has been compacted; read the node again and watch from there",
    { revision },
  )
}
