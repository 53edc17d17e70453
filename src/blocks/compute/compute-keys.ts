import type { Operation } from '../../core/contracts/store.ts'
import { Expiry } from '../../core/block/expiry.ts'
import { deleteKey, putJson } from '../../core/block/key-operations.ts'
import type { DeadRecord, EndRecord, TaskRecord } from './records.ts'

const root = '/althing/compute/'
/** The scheduler mirrors every key below this prefix in memory, so inputs and results are stored elsewhere. */
const live = `${root}live/`

/** The block's store keys. Those that end in `/` are prefixes, followed by an id encoded with `keySegment`. */
export const keys = {
  live,
  tasks: `${live}tasks/`,
  /** One key for each attempt, followed by `WORKER/ID`. Its create revision is the attempt's fencing token. */
  runs: `${live}runs/`,
  /** Each key is attached to its worker's lease. */
  workers: `${live}workers/`,
  services: `${live}services/`,
  metrics: `${live}metrics/`,
  /** Each key is attached to the lease of the process that started the job. */
  jobs: `${live}jobs/`,
  settings: `${live}settings`,
  scheduler: `${root}scheduler`,
  /**
   * The summary of a large backlog, on the scheduler's lease. It is below `live`, so the scheduler sees its own write.
   */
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

/** The writes that replace a task by the record of its end, and by a dead letter if it keeps failures. */
export function ending(id: string, task: TaskRecord, end: Omit<EndRecord, 'name' | 'attempts'>): Operation[] {
  const attempts = (task.retry?.failures ?? 0) + (end.worker === undefined ? 0 : 1)
  const record: EndRecord = { ...end, name: task.name, attempts }
  const endWrites = endedTasks.put(id, record, end.atMs + task.keepMs)
  if (end.failure === undefined || task.keepsFailure !== true) return [...removal(id), ...endWrites]
  const dead: DeadRecord = { task: { ...task, retry: undefined }, atMs: end.atMs, error: end.failure.message }
  return [deleteKey(keys.tasks + id), deleteKey(keys.saved + id), putJson(keys.dead + id, dead), ...endWrites]
}

/** The ids of all members of a task's gang, or only the task's own id if it has no gang. */
export function membersOf(id: string, { gang }: TaskRecord): readonly string[] {
  return gang === undefined ? [id] : Array.from({ length: gang.size }, (_, i) => `${gang.id}.${i}`)
}
