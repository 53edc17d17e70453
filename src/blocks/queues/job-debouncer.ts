// Implements `queue.debounce`. A key under `duplicates/` names the job that owns each debounce id. A call replaces
// that job if it has not started, and otherwise adds a job that runs after it. It is a method, since an option of `add`
// would have to work in transactions, exchanges and actors too.
import { detached } from '../../core/base/async-context.ts'
import { backoffMs } from '../../core/base/backoff.ts'
import type { Duration } from '../../core/base/duration.ts'
import { putJson, recordIn, writtenAt } from '../../core/block/key-operations.ts'
import { checkedName, keySegment } from '../../core/block/names.ts'
import { callOptions, writeNames } from '../../core/contracts/known-options.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import type { JobStep, JobToAdd, StoredJob } from '../../core/contracts/job-store.ts'
import type { WriteOptions } from '../../core/contracts/store.ts'
import { pause, untilAborted } from '../../core/contracts/waiting.ts'
import { sendOptionNames } from '../../core/messages/message.ts'
import type { Addition } from './job-addition.ts'
import type { IdOwner } from './job-duplicates.ts'
import { hasEnded } from './job-end.ts'
import type { JobOptions } from './job-options.ts'
import { dataTextIn, headerIn, jobBody, noteOf, noteText } from './job-record.ts'
import type { QueueLink } from './queue-link.ts'

/** Options for `queue.debounce`. Those of the last call apply to the job. Each `key` has its own ids. */
export interface DebounceOptions
  extends Omit<JobOptions, 'id' | 'delay' | 'at' | 'after' | 'afterAny' | 'onEnd'> {
  /** How long the job waits after the last call. */
  readonly delay: Duration
  /** How long the job waits at most after the first call, however many follow. Default: no limit. */
  readonly maxDelay?: Duration
}

interface Rule {
  readonly id: string
  readonly delayMs: number
  readonly maxDelayMs: number
  readonly call: WriteOptions
}

interface Request extends Rule {
  readonly job: Addition['job']
  /** Waits while the queue is full. */
  makeRoom(): Promise<void>
}

type Added = { readonly id: string; readonly isNew: boolean }

/** This process's latest write for one id. Until the write begins, a later call may replace its `waiting` request. */
export interface DebounceWrite {
  waiting: Request | undefined
  readonly done: Promise<Added>
}

const optionNames = ['delay', 'maxDelay', 'key', 'attempts', 'backoff', 'maxLosses']
const raceBackoff = { minMs: 2, maxMs: 100 }

/** Checks the options, and separates those of the job. Throws `invalid-argument`. */
export function debounceRule(id: string, given: DebounceOptions): Rule & { job: JobOptions } {
  const known = [...optionNames, ...sendOptionNames, ...writeNames]
  const { delay, maxDelay, ...job } = callOptions({ ...given }, known)
  const delayMs = durationArgument('delay', delay)
  const maxDelayMs = maxDelay === undefined ? Infinity : durationArgument('maxDelay', maxDelay, delayMs)
  const { signal, timeoutMs, fence } = job
  return { id: checkedName('id', id), delayMs, maxDelayMs, call: { signal, timeoutMs, fence }, job }
}

/** Stores the calls for one id in their order. Calls that wait together cost one write. */
export async function debounceJob(link: QueueLink, request: Request): Promise<Added> {
  const key = link.keys.of('duplicates', `${request.job.key ?? ''}/${keySegment('id', request.id)}`)
  const writes = link.debounceWrites
  const last = writes.get(key)
  if (last?.waiting !== undefined && hasNoCallOptions(last.waiting) && hasNoCallOptions(request)) {
    last.waiting = request
    return { id: (await last.done).id, isNew: false }
  }
  const write = async (): Promise<Added> => {
    await last?.done.catch(() => {})
    const newest = pending.waiting ?? request
    pending.waiting = undefined
    try {
      return await writeJob(link, key, newest)
    } finally {
      if (writes.get(key) === pending) writes.delete(key)
    }
  }
  const pending: DebounceWrite = { waiting: request, done: detached(write) }
  writes.set(key, pending)
  link.lastAdd = Promise.allSettled([link.lastAdd, pending.done]).then(() => {})
  return await untilAborted(pending.done, request.call.signal)
}

function hasNoCallOptions({ call }: Request): boolean {
  return (call.fence ?? call.signal ?? call.timeoutMs) === undefined
}

// Replaces the job that owns the id, or adds a new one behind it. It starts over if another process gets in between.
async function writeJob(link: QueueLink, key: string, request: Request): Promise<Added> {
  const { world, queue } = link
  const { signal, timeoutMs } = request.call
  for (let tries = 0; ; tries++) {
    const [kv] = (await link.store.range({ key }, { signal, timeoutMs })).kvs
    const owner = kv && recordIn<IdOwner>(kv)
    const earlier = owner && (await link.get(owner.job, { signal, timeoutMs }))
    // A job that its handler has postponed has no attempt, but a failure. It has started, so it is not replaced.
    const isUnstarted = earlier?.attempts === 0 && !hasEnded(earlier) && noteOf(earlier).failure === undefined
    const replaced = isUnstarted ? earlier : undefined
    if (replaced === undefined) await request.makeRoom()
    // A cancelled owner may itself have been waiting for a job, which the new one must then follow.
    const wasOwnerCancelled = owner?.after !== undefined && (earlier?.state ?? 'cancelled') === 'cancelled'
    const predecessor = wasOwnerCancelled
      ? await link.get(owner.after as string, { signal, timeoutMs })
      : earlier
    const after = replaced ? headerIn(replaced.body).after : jobsToFollow(predecessor)
    const fields = fieldsOf(request, replaced, after, world.clock.wallMs())
    const { id } = replaced ?? request.job
    const dependencyWrites =
      fields.state === 'blocked' ? [putJson(link.keys.of('after/due/new', id), true)] : []
    const step: JobStep = replaced
      ? link.stepOf([{ change: { ...fields, id, ifVersion: replaced.version, ifState: [replaced.state] } }])
      : {
          commands: [{ queue, type: 'add', jobs: [{ ...request.job, ...fields }] }],
          txn: {
            compare: [writtenAt(key, kv?.modRevision ?? 0)],
            then: [putJson(key, { job: id, after: after?.[0] }), ...dependencyWrites],
          },
        }
    if ((await link.run(step, request.call)).refused === undefined) return { id, isNew: !replaced }
    await pause(world, backoffMs(world.random, raceBackoff, tries), signal, true)
  }
}

/** Returns the earlier job's id if that job may still run. The new job waits for it, so that older data never wins. */
function jobsToFollow(job: StoredJob | undefined): string[] | undefined {
  return job === undefined || job.state === 'completed' || job.state === 'cancelled' ? undefined : [job.id]
}

/** Marks the dead letter that a starting job follows, so that a replay of all dead letters skips its older data. */
export async function markSuperseded(link: QueueLink, [id = '']: readonly string[]): Promise<void> {
  const job = await link.get(id)
  if (job?.state !== 'dead') return
  const note = noteText({ ...noteOf(job), isSuperseded: true })
  await link.batcher.change({ id, ifVersion: job.version, note })
}

/** Computes the fields of the new or replaced job. A job that was due has waited enough, and keeps its place. */
function fieldsOf(
  { id, job, delayMs: quietMs, maxDelayMs }: Request,
  replaced: StoredJob | undefined,
  after: readonly string[] | undefined,
  nowMs: number,
): Pick<JobToAdd, 'body' | 'priority' | 'state' | 'delayMs'> {
  const before = replaced && headerIn(replaced.body)
  const sinceMs = before?.debounce?.sinceMs ?? nowMs
  const delayMs = Math.max(0, Math.min(quietMs, sinceMs + maxDelayMs - nowMs))
  const isDue = replaced?.state === 'waiting'
  const notBeforeMs = isDue ? before?.notBeforeMs : nowMs + delayMs
  const debounce = { id, sinceMs }
  const header = { ...headerIn(job.body), notBeforeMs, delayMs, debounce, after, afterAny: after && true }
  const fields = { body: jobBody(header, dataTextIn(job.body)), priority: job.priority ?? 0 }
  // A blocked job gets its time from the header.
  if (isDue || replaced?.state === 'blocked') return fields
  if (replaced === undefined && after !== undefined)
    return { ...fields, state: 'blocked', delayMs: undefined }
  return delayMs > 0
    ? { ...fields, state: 'delayed', delayMs: Math.ceil(delayMs) }
    : { ...fields, state: 'waiting' }
}
