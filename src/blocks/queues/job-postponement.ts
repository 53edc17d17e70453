// Makes a job wait longer than its backoff: for a hold, which pauses a queue or key for a time (`queue-holds.ts`), or
// for a handler that is still running after its timeout.
import { reportFailure } from '../../core/contracts/background-failure.ts'
import type { JobChange, QueueLimits, StoredJob } from '../../core/contracts/job-store.ts'
import type { WriteOptions } from '../../core/contracts/store.ts'
import { type Claim, unclaimed } from './claims/claim.ts'
import { attemptsOf, noteOf, noteText } from './job-record.ts'
import type { JobUpdate, QueueLink } from './queue-link.ts'

/** A handler that is still running after its timeout. */
export interface Overrun {
  readonly ended: Promise<unknown>
  /** The handler may hang, so its retry waits no longer than this. */
  readonly maxWaitMs: number
}

/** If a hold applies, returns the job to the queue until it ends, without using an attempt. False if it can start. */
export async function postponeIfHeld(
  link: QueueLink,
  claim: Claim,
  { perKey }: QueueLimits,
): Promise<boolean> {
  const atMs = await link.holds.endFor(claim.job)
  // The job may have been lost during that read, and must then go back too.
  if (atMs === undefined && !claim.lost.fired) return false
  const changes: JobChange[] = [unclaimed(claim.job)]
  const isInOrder = link.keepsPlaces && perKey?.concurrency === 1 && claim.job.key !== ''
  const keptOrder = isInOrder ? keptPlace(claim.job, atMs) : {}
  // A single change from `active` to `delayed` would count as a failed attempt.
  if (atMs !== undefined)
    changes.push({ id: claim.job.id, ifState: ['waiting'], state: 'delayed', atMs, ...keptOrder })
  try {
    await link.run({
      commands: changes.map((each) => ({ queue: link.queue, type: 'change', changes: [each] })),
    })
    claim.isOver = true
  } catch {
    await claim.end((job) => ({ change: unclaimed(job) }))
  }
  return true
}

// Keeps the later jobs of the key behind this one. Engines do that only for a job with attempts, so it gets a free one.
function keptPlace(job: StoredJob, heldUntilMs: number | undefined): Pick<JobChange, 'attempts' | 'note'> {
  const attempts = Math.max(1, job.attempts - 1)
  const uncounted = attempts - (attemptsOf(job) - 1) || undefined
  return { attempts, note: noteText({ ...noteOf(job), uncounted, heldUntilMs }) }
}

/** Lifts the hold of a key, or of the queue for `''`, and releases the postponed jobs that others wait behind. */
export async function liftHold(link: QueueLink, key: string, options: WriteOptions): Promise<void> {
  const untilMs = await link.holds.lift(key, options)
  if (untilMs === 0) return
  const call = { signal: options.signal, timeoutMs: options.timeoutMs }
  for await (const jobs of link.pages({ state: 'delayed', limit: link.maxAtomicJobs }, call)) {
    const changes = jobs
      .filter((job) => (key === '' || job.key === key) && noteOf(job).heldUntilMs === job.atMs)
      .map(({ id, version }): JobChange => ({ id, ifVersion: version, state: 'waiting' }))
    await link.changeEach(changes, call)
    if ((jobs.at(-1)?.atMs ?? 0) > untilMs) return
  }
}

/** Fails the attempt and holds its key, or the queue for `''`. The job is due when the hold ends, keeping its place. */
export async function failAndHold(
  link: QueueLink,
  claim: Claim,
  decide: (job: StoredJob) => JobUpdate,
  { key, forMs }: { readonly key: string; readonly forMs: number },
): Promise<void> {
  const atMs = await link.holds.place(key, forMs).catch((error: unknown) => {
    const message =
      'could not put a queue or key on hold as a job handler requested; jobs that should wait may keep starting'
    reportFailure(link.world, message, error, { queue: link.keys.name })
    return undefined
  })
  await claim.end((job) => (atMs === undefined ? decide(job) : rescheduled(decide(job), { atMs })))
}

// Fails the attempt at once, which fences its writes, but delays the retry until the handler has ended. So the retry
// is first set for `maxWaitMs`, and is moved to its normal time when the handler ends.
export async function failAndAwait(
  link: QueueLink,
  claim: Claim,
  decide: (job: StoredJob) => JobUpdate,
  { ended, maxWaitMs }: Overrun,
): Promise<void> {
  const { delayMs = Infinity, attempts } = decide(claim.job).change
  if (delayMs >= maxWaitMs) return void (await claim.end(decide))
  await claim.end((job) => rescheduled(decide(job), { delayMs: maxWaitMs }))
  const bringRetryForward = async (): Promise<void> => {
    const job = await link.get(claim.job.id)
    if (job?.state !== 'delayed' || job.attempts !== attempts) return
    await ended
    const atMs = job.atMs - maxWaitMs + delayMs
    const { id, version: ifVersion } = job
    await link.batcher.change({ id, ifVersion, ifState: ['delayed'], state: 'delayed', atMs })
  }
  // If this fails, the retry comes after `maxWaitMs`.
  bringRetryForward().catch(() => {})
}

function rescheduled(update: JobUpdate, time: Pick<JobChange, 'delayMs' | 'atMs'>): JobUpdate {
  const { delayMs: _, ...change } = update.change
  return change.state === 'delayed' ? { ...update, change: { ...change, ...time } } : update
}
