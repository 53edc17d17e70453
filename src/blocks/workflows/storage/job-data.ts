// The stored form of the jobs in a workflow's queue. Most carry only a run's path; some carry a start or a signal.
import { type FlatRun, fromFlatRun, toFlatRun } from '../model/flat-run.ts'
import {
  jobKeyOf,
  type RepeatedStart,
  type Staged,
  type StagedJob,
  type StagedSignal,
  type Wake,
} from './run-jobs.ts'
import type { QueueLink } from '../../queues/queue-link.ts'
import { type Addition, additionOf } from '../../queues/job-addition.ts'
import { headerFrom } from '../../queues/job-options.ts'
import { jobBody } from '../../queues/job-record.ts'

type Start = { readonly path: string; readonly record: FlatRun }
type DelayedStart = { readonly path: string; readonly delayed: FlatRun }
type DueRun = { readonly due: string }

export type JobData = string | DueRun | Start | DelayedStart | StagedSignal | RepeatedStart

export function wakeText({ path, isStartTimer }: Wake): string {
  return JSON.stringify(isStartTimer === true ? { due: path } : path)
}

export function stagedText(staged: Staged): string {
  if (!('record' in staged)) return JSON.stringify(staged)
  const { path } = staged
  const record = toFlatRun(staged.record)
  return JSON.stringify(record.dueMs === undefined ? { path, record } : { path, delayed: record })
}

/** Decodes a job's data. A string is the path of the run to advance. */
export function workIn(data: JobData): string | Staged | RepeatedStart {
  if (typeof data === 'string') return data
  if ('due' in data) return data.due
  if ('delayed' in data) return { path: data.path, record: fromFlatRun(data.delayed) }
  return 'record' in data ? { path: data.path, record: fromFlatRun(data.record) } : data
}

export function jobOf(link: QueueLink, job: StagedJob & Pick<Wake, 'delayMs'>, data: string): Addition {
  const { id, path, delayMs, priority } = job
  const atMs = link.world.clock.wallMs()
  const header = headerFrom({ key: jobKeyOf(path), priority, delay: delayMs || undefined }, atMs)
  return additionOf(link.keys, id, jobBody(header, data), atMs, true, header)
}
