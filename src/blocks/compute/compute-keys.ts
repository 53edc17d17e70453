import type { Operation } from '../../core/contracts/store.ts'
import { Expiry } from '../../core/block/expiry.ts'
import { deleteKey, putJson } from '../../core/block/key-operations.ts'
import type { DeadRecord, EndRecord, TaskRecord } from './records.ts'

const root = '/althing/compute/'
/** The scheduler keeps a copy of everything below this. So inputs and results lie elsewhere. */
const live = `${root}live/`

/** Keys, and prefixes to which an id is added as `keySegment` writes it. */
export const keys = {
  live,
  tasks: `${live}tasks/`,
  /** Followed by `WORKER/ID`. The create revision is the fencing token of the attempt. */
  runs: `${live}runs/`,
  /** On the worker's lease. */
  workers: `${live}workers/`,
  services: `${live}services/`,
  metrics: `${live}metrics/`,
  /** On the lease of the process that started the job. */
  jobs: `${live}jobs/`,
  settings: `${live}settings`,
  scheduler: `${root}scheduler`,
  /** On the scheduler's lease. The scheduler sees this write too, which keeps the revision of its next report recent. */
  backlog: `${live}backlog`,
  inputs: `${root}inputs/`,
  /** The checkpoints of tasks. */
  saved: `${root}saved/`,
  ended: `${root}ended/`,
  /** Dead letters. Their inputs stay under `inputs`. */
  dead: `${root}dead/`,
  /** Named checkpoints. */
  checkpoints: `${root}checkpoints/`,
} as const

export const endedTasks = new Expiry(keys.ended, `${root}expiry/`)

export function runKey(worker: string, id: string): string {
  return `${keys.runs}${worker}/${id}`
}

export function removal(id: string): Operation[] {
  return [keys.tasks, keys.inputs, keys.saved].map((prefix) => deleteKey(prefix + id))
}

/** Replaces a task by the record of its end. */
export function ending(id: string, task: TaskRecord, end: Omit<EndRecord, 'name' | 'attempts'>): Operation[] {
  const attempts = (task.retry?.failures ?? 0) + (end.worker === undefined ? 0 : 1)
  const record: EndRecord = { ...end, name: task.name, attempts }
  const kept = endedTasks.put(id, record, end.atMs + task.keepMs)
  if (end.failure === undefined || task.keepsFailure !== true) return [...removal(id), ...kept]
  const dead: DeadRecord = { task: { ...task, retry: undefined }, atMs: end.atMs, error: end.failure.message }
  return [deleteKey(keys.tasks + id), deleteKey(keys.saved + id), putJson(keys.dead + id, dead), ...kept]
}

/** The ids of its gang, or its own. */
export function membersOf(id: string, { gang }: TaskRecord): readonly string[] {
  return gang === undefined ? [id] : Array.from({ length: gang.size }, (_, i) => `${gang.id}.${i}`)
}
