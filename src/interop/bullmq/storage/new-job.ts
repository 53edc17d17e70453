import { currentTraceparent } from '../../../core/messages/message.ts'
import { backoffOf, type JobsOptions } from '../job-options.ts'
import { type BullHeader, Entry } from './entry.ts'
import type { JobPlace } from './job-place.ts'

/** A checked BullMQ job that is about to be added. If its id is empty, the queue numbers it. */
export interface NewJob extends JobPlace {
  readonly name: string
  /** The job's data as JSON. */
  readonly data: string
  readonly opts: JobsOptions
  /** How many children the job waits for. They are added after it. */
  readonly children?: number | undefined
  readonly scheduler?: string | undefined
}

export function newEntry(job: NewJob, nowMs: number): Entry {
  const entry = new Entry(job, headerOf(job, nowMs), job.data).emit('added', { name: job.name })
  const { priority, notBeforeMs } = entry.header
  if (priority !== undefined) entry.set({ priority })
  if (job.children) return entry.set({ state: 'blocked' }).emit('waiting-children')
  if (notBeforeMs === undefined) return entry.toWaiting()
  return entry.toDelayed(notBeforeMs, job.opts.timestamp ? undefined : entry.delay)
}

/** Builds the job's header. Its native fields let native workers and the console handle the job too. */
export function headerOf({ name, opts, scheduler }: NewJob, nowMs: number): BullHeader {
  const atMs = opts.timestamp || nowMs
  const delayMs = Number(opts.delay)
  const backoff = backoffOf(opts)
  const minMs = Math.max(0, backoff?.delay ?? 0)
  return {
    atMs,
    type: name,
    priority: opts.priority ? -opts.priority : undefined,
    notBeforeMs: delayMs > 0 ? atMs + delayMs : undefined,
    attemptsMax: Math.max(1, opts.attempts ?? 0),
    lossesMax: 1,
    backoff: { minMs, maxMs: backoff?.type === 'exponential' ? Math.max(minMs, 3_600_000) : minMs },
    // A trace through all the jobs of a scheduler would never end.
    traceparent: scheduler === undefined ? currentTraceparent() : undefined,
    bullmq: { layout: 2, opts, scheduler },
  }
}
