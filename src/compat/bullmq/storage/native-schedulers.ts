// With `compatibility: '0.1'` a scheduler is a repeat of the native queue: any worker advances it, and it has no delayed job.
import { textFromBytes } from '../../../core/base/bytes.ts'
import { deleteKey } from '../../../core/block/key-operations.ts'
import { keySegment } from '../../../core/block/names.ts'
import { readWholeRange } from '../../../core/block/range-pages.ts'
import type { KeyValue } from '../../../core/contracts/store.ts'
import { bodyOf, headerOf as headerIn } from '../../../blocks/queues/job-record.ts'
import { setRepeat } from '../../../blocks/queues/repeats.ts'
import { getNextMillis, type Repeat } from '../repeat-times.ts'
import type { BullHeader } from './entry.ts'
import { addJobs } from './job-addition.ts'
import { removeScheduler, type Scheduler } from './job-schedulers.ts'
import { headerOf, type NewJob } from './new-job.ts'
import type { QueueData } from './queue-data.ts'

interface StoredRepeat {
  readonly cron?: string
  readonly timeZone?: string
  readonly everyMs?: number
  readonly lastMs: number
  readonly job: BullHeader
}

const keyOf = ({ link }: QueueData, id: string): string =>
  link.keys.of('repeats', keySegment('jobSchedulerId', id))

/** Options that 0.1 did not have need a scheduler of BullMQ's kind. */
export function fitsNativeRepeat({ pattern: _pattern, every: _every, tz: _tz, ...others }: Repeat): boolean {
  return Object.values(others).every((value) => value === undefined)
}

/** Returns the next job. A new interval also runs once at once. */
export async function upsertNativeScheduler(
  data: QueueData,
  template: NewJob,
  repeat: Repeat,
): Promise<NewJob> {
  const { link, editor, nowMs } = data
  const { pattern: cron, every, tz: timeZone } = repeat
  const key = keyOf(data, template.id)
  const job = { ...template, scheduler: template.id }
  const { count } = await link.store.range({ key, countOnly: true })
  await setRepeat(link.store, key, { cron, every, timeZone }, headerOf(job, nowMs), job.data)
  const wasConverted = await editor.run((edit) => removeScheduler(edit, template))
  if (every !== undefined && count === 0 && !wasConverted) {
    const first = { ...job, id: `${job.id}@${nowMs}` }
    await addJobs(data, [first], nowMs)
    return first
  }
  const nextMs = getNextMillis(nowMs, { ...repeat, tz: timeZone ?? 'UTC' }) ?? nowMs
  return { ...job, id: `${job.id}@${nextMs}`, opts: { ...job.opts, delay: nextMs - nowMs } }
}

export async function removeNativeScheduler(data: QueueData, id: string): Promise<boolean> {
  const [reply] = (await data.link.store.txn({ then: [deleteKey(keyOf(data, id))] })).replies
  return reply?.op === 'delete' && reply.deleted > 0
}

export async function listNativeSchedulers({ link, name }: QueueData): Promise<Scheduler[]> {
  const { kvs } = await readWholeRange(link.store, link.keys.range('repeats'))
  return kvs.flatMap((kv) => schedulerOfRepeat(name, kv) ?? [])
}

/** `undefined` for a repeat that a native queue made. `nextMs` is `Infinity` if the pattern has no further time. */
export function schedulerOfRepeat(queue: string, { value }: KeyValue): Scheduler | undefined {
  const { cron: pattern, timeZone: tz, everyMs: every, lastMs, job } = headerIn<StoredRepeat>(value)
  const { scheduler: id, opts = {} } = job.bullmq ?? {}
  if (id === undefined) return undefined
  const nextMs = getNextMillis(lastMs, { pattern, every, tz: tz ?? 'UTC' }) ?? Infinity
  const template = { queue, id, name: job.type ?? id, data: textFromBytes(bodyOf(value)), opts }
  return { ...template, repeat: { pattern, every, tz }, nextMs, iterations: 1, defaultTz: 'UTC' }
}
