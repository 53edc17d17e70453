// The data of the jobs in a workflow's queue.
import type { RunRecord } from '../model/run-record.ts'
import type { RepeatedStart, Staged, Wake } from './run-jobs.ts'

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
