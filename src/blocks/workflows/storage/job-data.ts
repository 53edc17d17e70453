// The jobs in a workflow's queue, and their data.
import type { RunRecord } from '../model/run-record.ts'
import { jobKeyOf, type RepeatedStart, type Staged, type StagedJob, type Wake } from './run-jobs.ts'
import type { QueueLink } from '../../queues/queue-link.ts'
import { type Addition, additionOf } from '../../queues/job-addition.ts'
import { headerFrom } from '../../queues/job-options.ts'
import { jobBody } from '../../queues/job-record.ts'

type DelayedStart = { readonly path: string; readonly delayed: RunRecord }
type DueRun = { readonly due: string }

export type JobData = string | DueRun | DelayedStart | Staged | RepeatedStart

export function wakeText({ path, isStartTimer }: Wake): string {
  return JSON.stringify(isStartTimer === true ? { due: path } : path)
}

export function stagedText(staged: Staged): string {
  const isDelayed = 'record' in staged && staged.record.dueMs !== undefined
  return JSON.stringify(isDelayed ? { path: staged.path, delayed: staged.record } : staged)
}

/** A string is the path of the run to look at. */
export function workIn(data: JobData): string | Staged | RepeatedStart {
  if (typeof data === 'string') return data
  if ('due' in data) return data.due
  return 'delayed' in data ? { path: data.path, record: data.delayed } : data
}

export function jobOf(link: QueueLink, job: StagedJob & Pick<Wake, 'delayMs'>, data: string): Addition {
  const { id, path, delayMs, priority } = job
  const atMs = link.world.clock.wallMs()
  const header = headerFrom({ key: jobKeyOf(path), priority, delay: delayMs || undefined }, atMs)
  return additionOf(link.keys, id, jobBody(header, data), atMs, true, header)
}
