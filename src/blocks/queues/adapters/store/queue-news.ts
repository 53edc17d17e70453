// Events and notices, from watches of the keys that each commit writes.
import { prefixRange } from '../../../../core/base/bytes.ts'
import { loopFailed } from '../../../../core/contracts/background-failure.ts'
import { invalidArgument, isAlthingError } from '../../../../core/contracts/errors.ts'
import type { JobEventBatch, QueueNotice, StoredJobEvent } from '../../../../core/contracts/job-store.ts'
import type { Store, WatchEvent } from '../../../../core/contracts/store.ts'
import { pause } from '../../../../core/contracts/waiting.ts'
import { prefixOf } from '../../model/layout.ts'
import { decodeEvents } from '../../model/records.ts'
import { textOf, type JobWorld } from './backend.ts'

const notices = ['work', 'taken'] as const
const rewatchMs = 1_000

/** A position is a revision, and how many of its events have been seen. */
export async function* followEvents(
  store: Store,
  queue: string,
  after: string | undefined,
  signal: AbortSignal,
): AsyncGenerator<JobEventBatch> {
  if (after !== undefined && !/^\d{1,16}-\d{1,16}$/.test(after))
    throw invalidArgument('after', after, "the position of an event, such as '12-3'")
  const range = prefixRange(`${prefixOf(queue)}news/events/`)
  const [revision, seen = 0] = after?.split('-').map(Number) ?? []
  let fromRevision = revision === 0 ? 1 : revision
  let isWatching = false
  for (let isBehind = true; isBehind && !signal.aborted; ) {
    isBehind = false
    for await (const batch of store.watch({ ...range, fromRevision, signal })) {
      if (!isWatching) yield { kind: 'watching', position: after ?? `${batch.revision + 1}-0` }
      isWatching = true
      if (batch.kind === 'events') {
        const events = eventsIn(batch.events, revision, seen)
        if (events.length > 0) yield { kind: 'events', events }
      } else if (batch.kind === 'resync') {
        // The watch has skipped to the present, but the history may still have some of what lies between.
        fromRevision = await oldestKept(store, range.key, batch.fromRevision, batch.revision)
        if (revision !== 0 || batch.fromRevision > 1) yield { kind: 'missed', position: `${fromRevision}-0` }
        isBehind = true
        break
      }
    }
  }
}

async function oldestKept(store: Store, key: string, lost: number, newest: number): Promise<number> {
  try {
    await store.range({ key, revision: lost })
    return lost + 1
  } catch (error) {
    if (!isAlthingError(error, 'compacted')) throw error
    return Math.max(lost, Number(error.details?.['compactRevision'] ?? newest)) + 1
  }
}

function eventsIn(changes: readonly WatchEvent[], first: number | undefined, seen: number): StoredJobEvent[] {
  const events: StoredJobEvent[] = []
  let revision = 0
  let count = 0
  for (const change of changes) {
    if (change.type !== 'put') continue
    if (change.kv.modRevision !== revision) count = 0
    revision = change.kv.modRevision
    for (const event of decodeEvents(textOf(change.kv)))
      if (++count > seen || revision !== first) events.push({ position: `${revision}-${count}`, ...event })
  }
  return events
}

/** Ends when the signal fires or the store closes. */
export async function followNotices(
  { store, world }: { readonly store: Store; readonly world: JobWorld },
  queue: string,
  hear: (notice: QueueNotice) => void,
  signal: AbortSignal,
): Promise<void> {
  while (!signal.aborted) {
    try {
      for await (const batch of store.watch({ ...prefixRange(`${prefixOf(queue)}news/notice/`), signal }))
        for (const notice of notices)
          if (
            batch.kind !== 'events' ||
            batch.events.some((each) => each.type === 'delete' || each.kv.key.endsWith(notice))
          )
            hear(notice)
    } catch (error) {
      if (isAlthingError(error, 'closed')) return
      const { logger, clock, timers } = world
      if (logger !== undefined)
        await loopFailed({ logger, clock, timers }, signal, 'could not watch a queue; retrying', error, {
          queue,
        })
    }
    await pause(world, rewatchMs, signal)
  }
}
