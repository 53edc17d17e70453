import { type ByteString, prefixRange } from '../../core/base/bytes.ts'
import { exactJson } from '../../core/base/exact-json.ts'
import { grouped } from '../../core/base/grouped.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import type { KeyValue, Store, WatchEvent } from '../../core/contracts/store.ts'
import { nameOfSegment } from '../../core/block/names.ts'
import {
  bodyOf,
  type DeadHeader,
  type DoneHeader,
  headerOf,
  type JobFailure,
  type JobHeader,
  jsonIn,
  type TriesRecord,
} from './job-record.ts'
import { QueueKeys } from './queue-keys.ts'

type JobEvent =
  /** It is new, or a dead one that is to be done again. */
  | { readonly type: 'added'; readonly header: JobHeader }
  | { readonly type: 'active'; readonly worker: string; readonly attempt: number }
  | { readonly type: 'progress'; readonly progress: unknown }
  /** An attempt failed, and there will be another one. */
  | {
      readonly type: 'retrying'
      readonly attempts: number
      readonly notBeforeMs: number
      readonly delayMs: number
      readonly failure: JobFailure
    }
  | { readonly type: 'completed'; readonly result: unknown }
  /** It is with the dead. */
  | { readonly type: 'failed'; readonly attempts: number; readonly failure: JobFailure }
  | { readonly type: 'cancelled' }
  /** A dead one was deleted. */
  | { readonly type: 'purged' }

export type QueueEvent = {
  /** Go on after it with `after`. */
  readonly position: string
} & (
  | (JobEvent & { readonly id: string })
  | { readonly type: 'paused' | 'resumed' }
  /** From here on nothing is left out. It comes first. */
  | { readonly type: 'watching' }
  /** The store has forgotten what came before: events were missed, so look at the queue anew. */
  | { readonly type: 'missed' }
)

export interface QueueEventsOptions {
  /** The position of the last event that was seen; `0-0` for all that the store remembers. Default: only what happens from now on. */
  readonly after?: string | undefined
  readonly signal?: AbortSignal | undefined
}

/** What happens in a queue, in its order, until the signal fires: see {@link QueueEvent}. */
export async function* queueEvents(
  store: Store,
  queue: string,
  { after, signal }: QueueEventsOptions = {},
): AsyncGenerator<QueueEvent, void, undefined> {
  const keys = new QueueKeys(queue)
  const seen = after === undefined ? undefined : placeOf(after)
  const reading = new EventReader(keys)
  const watch = store.watch({ ...prefixRange(keys.prefix), fromRevision: seen?.revision, signal })
  for await (const batch of watch) {
    const position = `${batch.revision + 1}-0`
    if (batch.kind === 'created') yield { type: 'watching', position: after ?? position }
    else if (batch.kind === 'resync') yield { type: 'missed', position }
    else if (batch.kind === 'events')
      for (const [revision, events] of grouped(batch.events, revisionOf))
        for (const [i, event] of reading.read(events).entries())
          if (revision !== seen?.revision || i >= seen.index)
            yield { ...event, position: `${revision}-${i + 1}` }
  }
}

type WithoutPosition<T> = T extends unknown ? Omit<T, 'position'> : never

/** Makes events of what one transaction after the other has changed. */
class EventReader {
  readonly #keys: QueueKeys
  /** As JSON, of the jobs at work: their keys are written for other reasons too. */
  readonly #progress = new Map<string, string>()

  constructor(keys: QueueKeys) {
    this.#keys = keys
  }

  read(changes: readonly WatchEvent[]): readonly WithoutPosition<QueueEvent>[] {
    const touched = new Set(changes.map(keyOf))
    const leftWorkers = new Set(
      changes.flatMap((change) => {
        const [kind, , id] = this.#keys.partsOf(keyOf(change))
        return change.type === 'delete' && kind === 'active' ? [id] : []
      }),
    )
    const events = changes.flatMap((change): readonly WithoutPosition<QueueEvent>[] => {
      const [kind = '', ...ids] = this.#keys.partsOf(keyOf(change))
      if (kind === 'paused') return [{ type: change.type === 'put' ? 'paused' : 'resumed' }]
      const id = ids.at(-1) ?? ''
      const isTouched = (other: 'jobs' | 'done' | 'dead'): boolean => touched.has(this.#keys.of(other, id))
      const event =
        change.type === 'put'
          ? this.#whatWasPut(kind, ids, change.kv, isTouched)
          : this.#whatWasDeleted(kind, id, isTouched, leftWorkers.has(id))
      return event === undefined ? [] : [{ ...event, id: nameOfSegment(id) }]
    })
    return events.toSorted((a, b) => turnOf(a) - turnOf(b))
  }

  #whatWasPut(
    kind: string,
    [first = '', id = '']: readonly string[],
    { value, createRevision, modRevision }: KeyValue,
    isTouched: (other: 'jobs') => boolean,
  ): JobEvent | undefined {
    const isNew = createRevision === modRevision
    switch (kind) {
      case 'jobs':
        return isNew ? { type: 'added', header: headerOf<JobHeader>(value) } : undefined
      case 'active': {
        const { attempt, progress } = jsonIn(value) as { attempt: number; progress?: unknown }
        if (isNew) return { type: 'active', worker: first, attempt }
        const text = exactJson(progress)
        if (text === undefined || this.#progress.get(id) === text) return undefined
        this.#progress.set(id, text)
        return { type: 'progress', progress }
      }
      case 'tries': {
        // One of the dead is done again, and keeps its attempts.
        if (isTouched('jobs')) return undefined
        const { attempts, notBeforeMs, delayMs, last } = headerOf<TriesRecord>(value)
        return { type: 'retrying', attempts, notBeforeMs, delayMs, failure: last }
      }
      case 'done':
        return headerOf<DoneHeader>(value).status === 'cancelled'
          ? { type: 'cancelled' }
          : { type: 'completed', result: jsonIn(bodyOf(value)) }
      case 'dead': {
        const { attempts, reason, message, stack, worker } = headerOf<DeadHeader>(value)
        return { type: 'failed', attempts, failure: { reason, message, stack, worker } }
      }
      default:
        return undefined
    }
  }

  #whatWasDeleted(
    kind: string,
    id: string,
    isTouched: (other: 'jobs' | 'done' | 'dead') => boolean,
    wasAtWork: boolean,
  ): JobEvent | undefined {
    if (kind === 'active') this.#progress.delete(id)
    // Where results are not kept, a job that is done leaves nothing behind.
    if (kind === 'jobs' && !isTouched('done') && !isTouched('dead'))
      return wasAtWork ? { type: 'completed', result: undefined } : { type: 'cancelled' }
    return kind === 'dead' && !isTouched('jobs') ? { type: 'purged' } : undefined
  }
}

/** Of what one transaction did: the ends of jobs make room for others, which may be added and begun at once. */
function turnOf({ type }: WithoutPosition<QueueEvent>): number {
  return type === 'active' ? 2 : type === 'added' ? 1 : 0
}

function keyOf(change: WatchEvent): ByteString {
  return change.type === 'put' ? change.kv.key : change.key
}

export function revisionOf(event: WatchEvent): number {
  return event.type === 'put' ? event.kv.modRevision : event.modRevision
}

function placeOf(position: string): { readonly revision: number; readonly index: number } {
  const [, revision, index] = /^(\d+)-(\d+)$/.exec(position) ?? []
  if (revision === undefined) throw invalidArgument('after', position, 'the position of an event')
  return { revision: Math.max(1, Number(revision)), index: Number(index) }
}
