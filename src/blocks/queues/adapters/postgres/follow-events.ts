// Streams a queue's events from the table `job_events`, and waits for a notification at its end. The position `12-3`
// means that the first three events of the row at offset 12 were seen. Offset 0 asks for the oldest.
import { reportFailure } from '../../../../core/contracts/background-failure.ts'
import { asAlthingError } from '../../../../core/contracts/errors.ts'
import type { JobEventBatch, JobEventsOptions, StoredJobEvent } from '../../../../core/contracts/job-store.ts'
import { settledWithin } from '../../../../core/contracts/waiting.ts'
import type { World } from '../../../../core/contracts/world.ts'
import type { JobCalls } from './job-calls.ts'
import { states } from './job-json.ts'
import type { QueueNotices } from './queue-notices.ts'
import { followedMs } from './sql/reading.ts'

type Parts = { world: World; calls: JobCalls; notices: QueueNotices }
type Row = readonly [offset: number, events: readonly string[]]
/** A page of `job_events`: the offsets of its start, of the next page and of the log's end, and its rows. */
type Page = readonly [from: number, next: number, end: number, rows: readonly Row[]]

export async function* followEvents(
  { world, calls, notices }: Parts,
  queue: string,
  { after, signal, ...options }: JobEventsOptions,
): AsyncGenerator<JobEventBatch> {
  let [start, seenInRow = 0] = after?.split('-').map(Number) ?? []
  // Only a schema with offers can filter for the end of one job.
  const endOf = calls.hasOffers ? options.endOf : undefined
  // When one job is followed, its end comes without an index within its row. So resume at a row's boundary.
  if (endOf !== undefined && start !== undefined && seenInRow > 0) {
    start += 1
    seenInRow = 0
  }
  let wasAnnounced = false
  let woken = Promise.withResolvers<void>()
  const wake = (): void => woken.resolve()
  const isOver = (): boolean => signal?.aborted === true
  const stop = notices.listen(queue, [endOf === undefined ? 'all' : `ends/${endOf}`], () => {
    wasAnnounced = true
    wake()
  })
  signal?.addEventListener('abort', wake)
  try {
    for (let isFirst = true; !isOver(); isFirst = false) {
      woken = Promise.withResolvers()
      const query = endOf === undefined ? { from: start } : { from: start, endOf, wasAnnounced }
      wasAnnounced = false
      const [from, next, end, rows] = await readPage({ world, calls }, queue, query, signal)
      if (isFirst) yield { kind: 'watching', position: after ?? `${from}-0` }
      const wasTrimmed = start !== undefined && start !== 0 && start !== from
      if (wasTrimmed) yield { kind: 'missed', position: `${from}-0` }
      const events = rows.flatMap(([at, texts]) =>
        texts.map((text, i) => eventOf(`${at}-${i + 1}`, text)).slice(at === start ? seenInRow : 0),
      )
      if (events.length > 0) yield { kind: 'events', events }
      start = next
      seenInRow = 0
      // The server notifies only for `followedMs` after a read, so read again before that ends.
      if (next === end) await settledWithin(world, woken.promise, followedMs / 2)
    }
  } catch (error) {
    if (!isOver()) throw error
  } finally {
    signal?.removeEventListener('abort', wake)
    stop()
  }
}

/** Retries through an outage, as a watch does. */
async function readPage(
  { world, calls }: Omit<Parts, 'notices'>,
  queue: string,
  query: object,
  signal?: AbortSignal,
): Promise<Page> {
  for (;;) {
    try {
      return (await calls.read(queue, 'events', query, signal && { signal })) as Page
    } catch (error) {
      if (!asAlthingError(error).retryable) throw error
      reportFailure(world, 'could not read the events of a queue; retrying', error, { queue })
    }
  }
}

function eventOf(position: string, text: string): StoredJobEvent {
  const [id = '', from, to, attempts, ...rest] = text.split('/')
  return {
    position,
    id,
    from: states[Number(from)],
    to: id === '' ? undefined : (states[Number(to)] ?? 'removed'),
    attempts: Number(attempts),
    text: rest.join('/'),
  }
}
