// BullMQ's job schedulers. A scheduler has one job in the queue, with the id `repeat:ID:TIME`, and the worker that
// starts it adds the next one. The functions stage their writes in an `Edit`, a transaction on jobs and keys.
import { exactJson } from '../../../core/base/exact-json.ts'
import { withDefaults } from '../../../core/base/with-defaults.ts'
import { recordIn } from '../../../core/block/key-operations.ts'
import { readWholeRange } from '../../../core/block/range-pages.ts'
import { valueIn } from '../../../blocks/queues/job-record.ts'
import type { Any } from '../any.ts'
import type { JobsOptions } from '../job-options.ts'
import { getNextMillis, nextInterval, type Repeat, type RepeatStrategy } from '../repeat-times.ts'
import { BullKeys } from './bull-keys.ts'
import type { Edit } from './edit.ts'
import type { Entry } from './entry.ts'
import { erase } from './erase.ts'
import type { JobPlace } from './job-place.ts'
import { headerOf, newEntry, type NewJob } from './new-job.ts'
import type { QueueData } from './queue-data.ts'

export interface JobTemplate<DataType = Any> {
  readonly name?: string
  readonly data?: DataType
  readonly opts?: Omit<JobsOptions, 'jobId' | 'delay' | 'deduplication'>
}

export interface JobSchedulerJson<DataType = Any> extends Omit<Repeat, 'count' | 'immediately'> {
  readonly key: string
  readonly name: string
  readonly next: number
  readonly iterationCount?: number
  readonly template: { readonly data: DataType; readonly opts: JobsOptions }
}

/** The record in the key `schedulers/ID`. Its `id` is the scheduler's. */
export interface Scheduler extends NewJob {
  /** Its `count` includes the job for `nextMs`. */
  readonly repeat: Repeat
  readonly nextMs: number
  readonly iterations: number
  /** The time zone of a migrated pattern without `tz`. It is kept, so that the upsert at each start shifts no times. */
  readonly defaultTz?: string | undefined
}

const keyOf = ({ queue, id }: JobPlace): string => new BullKeys(queue).of('schedulers', id)
const jobAt = ({ queue, id }: JobPlace, ms: number): JobPlace => ({ queue, id: `repeat:${id}:${ms}` })

/** Replaces the scheduler and its job, unless that has started. Returns the next job. */
export async function upsertScheduler(
  edit: Edit,
  template: NewJob,
  given: Repeat,
  strategy?: RepeatStrategy,
): Promise<NewJob | undefined> {
  const before = await edit.read<Scheduler>(keyOf(template))
  const defaultTz = before?.defaultTz
  const repeat = defaultTz && given.pattern && !given.tz ? { ...given, tz: defaultTz } : given
  const job = before && (await edit.job(jobAt(before, before.nextMs)))
  const unstarted = job?.state === 'waiting' || job?.state === 'delayed' ? job : undefined
  const keptIntervalMs = repeat.every && before?.repeat.every === repeat.every ? before.nextMs : undefined
  const draft = { ...template, repeat, defaultTz, iterations: before?.iterations ?? 1 }
  // An unchanged interval keeps its time, however often processes restart.
  const nextMs =
    unstarted && keptIntervalMs !== undefined
      ? keptIntervalMs
      : await nextFreeTime(edit, draft, strategy, keptIntervalMs, unstarted)
  if (nextMs === undefined) return undefined
  const next = schedule(edit, { ...draft, nextMs })
  if (unstarted?.id === next.id) {
    // The time is the same, so update the existing job in place.
    unstarted.header = headerOf(next, edit.nowMs)
    unstarted.set({ priority: unstarted.header.priority ?? 0 }).setBody({}, next.data)
    if (unstarted.state === 'waiting' && nextMs > edit.nowMs) unstarted.toDelayed(nextMs)
  } else {
    if (unstarted !== undefined) erase(edit, unstarted)
    edit.include(newEntry(next, edit.nowMs))
  }
  return next
}

/** Adds the job that follows `jobId`, once. */
export async function advanceScheduler(
  edit: Edit,
  place: JobPlace,
  jobId: string,
  strategy?: RepeatStrategy,
): Promise<void> {
  const scheduler = await edit.read<Scheduler>(keyOf(place))
  if (scheduler === undefined || jobAt(place, scheduler.nextMs).id !== jobId) return
  const nextMs = await nextFreeTime(edit, scheduler, strategy, scheduler.nextMs)
  if (nextMs === undefined) return
  const next = schedule(edit, { ...scheduler, nextMs, iterations: scheduler.iterations + 1 })
  edit.include(newEntry(next, edit.nowMs))
}

/** Stores the scheduler, and returns the job for its `nextMs`. */
export function schedule(edit: Edit, scheduler: Scheduler): NewJob {
  const { name, data, nextMs } = scheduler
  const repeat = { ...scheduler.repeat, immediately: undefined, count: (scheduler.repeat.count ?? 0) + 1 }
  edit.write(keyOf(scheduler), { ...scheduler, repeat })
  const place = jobAt(scheduler, nextMs)
  const times = { timestamp: edit.nowMs, delay: Math.max(0, nextMs - edit.nowMs), prevMillis: nextMs }
  const opts = { ...scheduler.opts, ...times, jobId: place.id, repeat }
  return { ...place, name, data, opts, scheduler: scheduler.id }
}

/** Returns the scheduler's next time that has no job yet, not counting `ownJob`. */
async function nextFreeTime(
  edit: Edit,
  scheduler: Omit<Scheduler, 'nextMs'>,
  strategy: RepeatStrategy = getNextMillis,
  lastMs?: number,
  ownJob?: Entry,
): Promise<number | undefined> {
  const { repeat, name } = scheduler
  const { every, count = 0, limit, endDate = Infinity } = repeat
  if (count >= (limit ?? Infinity)) return undefined
  for (let afterMs = lastMs; ;) {
    const fromMs = Math.max(edit.nowMs, afterMs ?? 0)
    const ms = every ? nextInterval(every, repeat, edit.nowMs, afterMs) : await strategy(fromMs, repeat, name)
    if (typeof ms !== 'number' || !(ms <= endDate)) return undefined
    afterMs = Math.max(Math.ceil(ms), fromMs, (afterMs ?? -1) + 1)
    const taken = await edit.job(jobAt(scheduler, afterMs))
    if (taken === undefined || taken === ownJob) return afterMs
  }
}

export async function removeScheduler(edit: Edit, place: JobPlace): Promise<boolean> {
  const scheduler = await edit.read<Scheduler>(keyOf(place))
  if (scheduler === undefined) return false
  const job = await edit.job(jobAt(place, scheduler.nextMs))
  if (job?.state === 'delayed') erase(edit, job.emit('removed', { prev: 'delayed' }))
  edit.write(keyOf(place), undefined)
  return true
}

export async function isNextOfScheduler(edit: Edit, { queue, id, bull, hasEnded }: Entry): Promise<boolean> {
  if (bull.scheduler === undefined || hasEnded) return false
  const scheduler = await edit.read<Scheduler>(keyOf({ queue, id: bull.scheduler }))
  return scheduler !== undefined && jobAt(scheduler, scheduler.nextMs).id === id
}

/** Lists the schedulers, by their next time. */
export async function listSchedulers({ link, keys }: QueueData): Promise<readonly Scheduler[]> {
  const { kvs } = await readWholeRange(link.store, keys.range('schedulers'))
  return kvs.map((kv) => recordIn<Scheduler>(kv)).sort((a, b) => a.nextMs - b.nextMs)
}

/** Continues schedulers whose job was ended by a native worker or the console. */
export async function sweepSchedulers(data: QueueData, strategy?: RepeatStrategy): Promise<void> {
  for (const scheduler of await listSchedulers(data)) {
    if (scheduler.nextMs > data.nowMs) return
    const { id } = jobAt(scheduler, scheduler.nextMs)
    if ((await data.find(id))?.hasEnded !== false)
      await data.editor.run((edit) => advanceScheduler(edit, scheduler, id, strategy))
  }
}

export function schedulerJson(scheduler: Scheduler): JobSchedulerJson {
  const { id, name, data, opts, repeat, nextMs, iterations } = scheduler
  const { pattern, every, tz, limit, startDate, endDate } = repeat
  const offset = every ? repeat.offset || nextMs % every : 0
  const times = withDefaults({}, { pattern, every, tz, limit, startDate, endDate, offset })
  const template = withHiddenDefaults({ data: valueIn(data), opts })
  const json = { key: id, name, next: nextMs, iterationCount: iterations, ...times }
  return Object.assign(withHiddenDefaults({ template }), json)
}

/** BullMQ leaves out fields that are `{}`. They stay readable here, as their types promise. */
function withHiddenDefaults<T extends object>(fields: T): T {
  for (const [name, value] of Object.entries(fields))
    Object.defineProperty(fields, name, { enumerable: exactJson(value) !== '{}' })
  return fields
}
