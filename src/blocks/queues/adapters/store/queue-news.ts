// Streams a queue's events and worker notices, for jobs kept in store keys. Each commit overwrites the keys under
// `news/events/` with its events, so the store's history is the event log. The position `12-3` means that the first
// three events of revision 12 were seen. Revision 0 asks for the oldest that is kept.
import { prefixRange } from '../../../../core/base/bytes.ts'
import { keepWatching } from '../../../../core/block/keep-watching.ts'
import { invalidArgument, isAlthingError } from '../../../../core/contracts/errors.ts'
import type { JobEventBatch, QueueNotice, StoredJobEvent } from '../../../../core/contracts/job-store.ts'
import type { KeyRange, KeyValue, Store, WatchEvent } from '../../../../core/contracts/store.ts'
import { idleKey, prefixOf } from '../../model/layout.ts'
import { decodeEvents, decodeJob, endsJob } from '../../model/records.ts'
import { textOf, type JobWorld } from './backend.ts'

const notices = ['work', 'taken'] as const

/** Streams all events. If the watch skips some (a resync), it reports that, and watches again from the oldest kept. */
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
  for (let isBehind = true; isBehind && !signal.aborted;) {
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

// Streams one job's end. It watches only the job's key, and reads the events of each commit that changes it. If those
// are compacted or deferred, it falls back on following all events.
export async function* followEnd(
  store: Store,
  { queue, id }: { readonly queue: string; readonly id: string },
  after: string | undefined,
  signal: AbortSignal,
): AsyncGenerator<JobEventBatch> {
  const [fromRevision, seen = 0] = after?.split('-').map(Number) ?? []
  const range = prefixRange(`${prefixOf(queue)}news/events/`)
  // Returns the job's end events in this change, or `undefined` if the job has ended but its event is missing.
  const endsIn = async (change: WatchEvent): Promise<StoredJobEvent[] | undefined> => {
    const to = change.type === 'put' ? decodeJob(id, textOf(change.kv)).state : 'removed'
    const revision = change.type === 'put' ? change.kv.modRevision : change.modRevision
    if (to === 'active') return []
    const { kvs } = await store.range({ ...range, revision }, { signal }).catch(() => ({ kvs: [] }))
    const parts = kvs.flatMap((kv) => (kv.modRevision === revision ? ({ type: 'put', kv } as const) : []))
    const ends = eventsIn(parts, fromRevision, seen).filter((event) => event.id === id && endsJob(event))
    return ends.length === 0 && endsJob({ to }) ? undefined : ends
  }
  let position: string | undefined
  for await (const batch of store.watch({ key: `${prefixOf(queue)}job/${id}`, fromRevision, signal })) {
    if (position === undefined) {
      position = after ?? `${batch.revision + 1}-0`
      yield { kind: 'watching', position }
    }
    const found = await Promise.all(batch.kind === 'events' ? batch.events.map(endsIn) : [])
    const events = found.flatMap((ends) => ends ?? [])
    if (events.length > 0) yield { kind: 'events', events }
    if (batch.kind === 'resync' || found.includes(undefined)) break
  }
  for await (const batch of followEvents(store, queue, position, signal))
    if (batch.kind !== 'watching') yield batch
}

/** Returns the first revision after `lost` that the history still has. */
async function oldestKept(store: Store, key: string, lost: number, newest: number): Promise<number> {
  try {
    await store.range({ key, revision: lost })
    return lost + 1
  } catch (error) {
    if (!isAlthingError(error, 'compacted')) throw error
    return Math.max(lost, Number(error.details?.['compactRevision'] ?? newest)) + 1
  }
}

/** Decodes and numbers the events, and skips the `seen` first ones of the revision `first`. */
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

/** Passes on the notices for all workers, or for one. It ends when the signal fires or the store closes. */
export function followNotices(
  { store, world }: { readonly store: Store; readonly world: JobWorld },
  { queue, worker }: { readonly queue: string; readonly worker: string | undefined },
  onNotice: (notice: QueueNotice) => void,
  signal: AbortSignal,
): void {
  const { clock, timers, random, logger = { log() {} } } = world
  const follow = (
    range: KeyRange,
    kinds: readonly QueueNotice[],
    isNotice: (kv: KeyValue, kind: QueueNotice) => boolean = ({ key }, kind) => key.endsWith(kind),
  ): void =>
    void keepWatching({
      store,
      world: { clock, timers, random, logger },
      range,
      signal,
      failure: 'could not watch a queue; retrying',
      subject: { queue },
      onBatch: (batch) => {
        const announces = (event: WatchEvent, kind: QueueNotice) =>
          event.type === 'delete' || isNotice(event.kv, kind)
        for (const kind of kinds)
          if (batch.kind !== 'events' || batch.events.some((event) => announces(event, kind))) onNotice(kind)
      },
    })
  const prefix = prefixOf(queue)
  if (worker === undefined) return follow(prefixRange(`${prefix}news/notice/`), notices)
  follow({ key: `${prefix}news/notice/taken` }, ['taken'])
  // An idle worker has an empty key. Deleting it, or giving it a value, offers the worker jobs.
  follow({ key: prefix + idleKey(worker) }, ['work'], ({ value }) => value.length > 0)
}
