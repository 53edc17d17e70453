// Helpers for the commands, steps and listings of any job store.
import type {
  JobChange,
  JobCommand,
  JobQuery,
  JobStep,
  JobStore,
  JobToAdd,
} from '../../core/contracts/job-store.ts'
import type { CallOptions, KeyRange } from '../../core/contracts/store.ts'

export type JobReads = Pick<JobStore, 'get' | 'list' | 'status'>

/** Returns the jobs that a command adds, or the changes that it makes. */
export function entriesOf(command: JobCommand): readonly (JobToAdd | JobChange)[] {
  if (command.type === 'add') return command.jobs
  return command.type === 'change' ? command.changes : []
}

/** Joins the two key ranges that a step requires to be empty, for an engine with no job keys between them. */
export function guardedRange({ unlessKeysIn, orKeysIn }: JobStep): KeyRange | undefined {
  return unlessKeysIn && orKeysIn ? { key: unlessKeysIn.key, end: orKeysIn.end } : unlessKeysIn
}

export async function* pagesOf(jobs: JobReads, queue: string, query: JobQuery, call?: CallOptions) {
  let { cursor } = query
  do {
    const page = await jobs.list(queue, { ...query, cursor }, call)
    yield page.jobs
    cursor = page.cursor
  } while (cursor !== undefined)
}
