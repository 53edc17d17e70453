// Builds a watcher's batch from history or keys on disk, in steps, so that a large one does not block the event loop.
import { merged } from '../../core/base/merged.ts'
import type { KeyValue, WatchBatch, WatchEvent } from '../../core/contracts/store.ts'
import type { History } from '../../core/model/history.ts'
import { isEarlier, type KeySpan, spanOf } from '../../core/model/key-span.ts'
import type { LayeredVersions } from '../../core/model/layered-versions.ts'
import { versionBytes, wholeEventBytes } from '../../core/model/store-size.ts'
import { type DiskBatch, type WatcherState, withoutPrevious } from './watch-group.ts'

const stepBytes = 128 * 1024

export function eventsFromDisk(watcher: WatcherState, history: History, revision: number): DiskBatch {
  const frozen = history.clone()
  return inSteps<WatchEvent>(
    watcher,
    merged(
      spansOf(watcher).map((span) =>
        frozen.events(span, watcher.nextRevision, revision, watcher.wantsPrevious),
      ),
      isEarlier,
    ),
    wholeEventBytes,
    (events) => ({ kind: 'events', revision, events }),
    watcher.wantsPrevious ? undefined : withoutPrevious,
  )
}

export function resyncFromDisk(
  watcher: WatcherState,
  versions: LayeredVersions,
  head: Omit<Extract<WatchBatch, { kind: 'resync' }>, 'kvs'>,
): DiskBatch {
  const frozen = versions.clone()
  const all = merged(
    spansOf(watcher).map((span) => frozen.walk(span)),
    (a, b) => a.key < b.key,
  )
  return inSteps<KeyValue>(watcher, all, versionBytes, (kvs) => ({ ...head, kvs }))
}

function spansOf({ sink, group }: WatcherState): KeySpan[] {
  return (sink.needs ?? [group.range]).map(spanOf)
}

/** Yields after each `stepBytes` of items. A sink that takes parts gets each step; any other gets one final batch. */
function* inSteps<Item>(
  { sink }: WatcherState,
  items: Iterable<Item>,
  bytesOf: (item: Item) => number,
  batchOf: (items: readonly Item[]) => WatchBatch,
  transform = (partItems: readonly Item[]): readonly Item[] => partItems,
): DiskBatch {
  const gathered: Item[] = []
  let part: Item[] = []
  let bytes = 0
  for (const item of items) {
    // Emit a part only when more items follow, so that the last part is never empty.
    if (bytes >= stepBytes) {
      if (sink.parts === undefined) gathered.push(...transform(part))
      yield sink.parts && batchOf(transform(part))
      part = []
      bytes = 0
    }
    part.push(item)
    bytes += bytesOf(item)
  }
  gathered.push(...transform(part))
  return batchOf(gathered)
}
