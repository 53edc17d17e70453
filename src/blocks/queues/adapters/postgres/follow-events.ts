import { reportFailure } from '../../../../core/contracts/background-failure.ts'
import { createDeferred } from '../../../../core/base/deferred.ts'
import { asAlthingError } from '../../../../core/contracts/errors.ts'
import type { JobEventBatch, JobEventsOptions, StoredJobEvent } from '../../../../core/contracts/job-store.ts'
import { settledWithin } from '../../../../core/contracts/waiting.ts'
import type { World } from '../../../../core/contracts/world.ts'
import type { JobCalls } from './job-calls.ts'
import { states } from './job-json.ts'
import type { QueueNotices } from './queue-notices.ts'
import { followedMs } from './sql/reading.ts'

/** A page of `job_events`: the offsets of its start, of the next page and of the log's end, and its rows. */
type Page = readonly [
  from: number,
  next: number,
  end: number,
  rows: readonly (readonly [number, readonly string[]])[],
]

/** Streams a queue's events. A position is the offset of a `job_events` row, and how many of its events were seen. */
export async function* followEvents(
  { world, calls, notices }: { world: World; calls: JobCalls; notices: QueueNotices },
  queue: string,
  { after, signal, ...options }: JobEventsOptions,
): AsyncGenerator<JobEventBatch> {
  let [start, seenInRow = 0] = after?.split('-').map(Number) ?? []
  const endOf = calls.hasOffers ? options.endOf : undefined
  // When one job is followed, its end comes without an index within its row. So resume at a row's boundary.
  if (endOf !== undefined && start !== undefined) [start, seenInRow] = [start + Math.sign(seenInRow), 0]
  let wasAnnounced = false
  let woken = createDeferred<void>()
  const wake = (): void => woken.resolve()
  const isOver = (): boolean => signal?.aborted === true
  const stop = notices.listen(queue, [endOf === undefined ? 'all' : `ends/${endOf}`], () => {
    wasAnnounced = true
    wake()
  })
  signal?.addEventListener('abort', wake)
  try {
    for (let isFirst = true; !isOver(); isFirst = false) {
      woken = createDeferred()
      const query = endOf === undefined ? { from: start } : { from: start, endOf, wasAnnounced }
      wasAnnounced = false
      const [from, next, end, rows] = await readPage(world, calls, queue, query, signal)
      if (isFirst) yield { kind: 'watching', position: after ?? `${from}-0` }
      if (start !== undefined && start !== 0 && start !== from)
        yield { kind: 'missed', position: `${from}-0` }
      const events = rows.flatMap(([at, texts]) =>
        texts.map((text, i) => eventOf(`${at}-${i + 1}`, text)).slice(at === start ? seenInRow : 0),
      )
      if (events.length > 0) yield { kind: 'events', events }
      start = next
      seenInRow = 0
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
  world: World,
  calls: JobCalls,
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
