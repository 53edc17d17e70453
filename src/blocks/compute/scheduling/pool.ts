import { firstWhere } from '../../../core/base/first-where.ts'
import type { KeyValue } from '../../../core/contracts/store.ts'
import { recordIn } from '../../../core/block/key-operations.ts'
import { keys } from '../compute-keys.ts'
import type { JobRecord, RunRecord, ServiceRecord, TaskRecord, WorkerRecord } from '../records.ts'
import { defaultSettings, type SchedulerSettings } from './settings.ts'

export interface Task extends TaskRecord {
  readonly id: string
  /** Lower was submitted earlier. */
  readonly order: number
  readonly revision: number
  /** When it was submitted, or last failed. */
  readonly sinceMs: number
  /** Tasks of one shape fit the same workers. */
  readonly shape: string
}

export interface Run extends RunRecord {
  readonly id: string
  readonly worker: string
  readonly key: string
  readonly revision: number
  readonly sinceMs: number
}

/** Waiting tasks of one shape, oldest first. If the first cannot start, none can: so planning costs the same for ten of them as for a hundred thousand. */
export interface Line {
  readonly tasks: Task[]
  /** Since when its first task is the first. */
  sinceMs: number
}

/** Workers, tasks and attempts as the store has them. Pure: it is told each change. */
export class Pool {
  settings: SchedulerSettings = defaultSettings
  readonly workers = new Map<string, WorkerRecord>()
  readonly tasks = new Map<string, Task>()
  /** By task id. Two where a straggler has a copy. */
  readonly runs = new Map<string, readonly Run[]>()
  readonly lines = new Map<string, Line>()
  readonly services = new Map<string, ServiceRecord>()
  readonly metrics = new Map<string, number>()
  readonly jobs = new Map<string, JobRecord>()
  readonly #timeOf: (wallMs: number) => number

  /** `timeOf` turns the wall time in a record into the time by which this pool is planned. */
  constructor(timeOf: (wallMs: number) => number) {
    this.#timeOf = timeOf
  }

  /** `kv` is absent when the key was deleted. */
  apply(key: string, kv: KeyValue | undefined): void {
    const [kind, id = '', taskId = ''] = key.slice(keys.live.length).split('/')
    if (kind === 'tasks') this.#change(id, () => assign(this.tasks, id, kv && this.#taskIn(id, kv)))
    else if (kind === 'runs') this.#change(taskId, () => this.#setRun(id, taskId, kv))
    else if (kind === 'settings') this.settings = kv === undefined ? defaultSettings : recordIn(kv)
    else if (kind === 'workers' || kind === 'services' || kind === 'metrics' || kind === 'jobs')
      assign<unknown>(this[kind], id, kv && recordIn(kv))
  }

  /** `undefined` when the task has ended. */
  taskOf(run: Run): Task | undefined {
    const task = this.tasks.get(run.id)
    return task?.nonce === run.nonce ? task : undefined
  }

  allRuns(): Run[] {
    const all: Run[] = []
    for (const runs of this.runs.values()) all.push(...runs)
    return all
  }

  #taskIn(id: string, kv: KeyValue): Task {
    const record = recordIn<TaskRecord>(kv)
    const { name, args, needs, priority, tenant, labels, near, gang, service, retry } = record
    const traits = [
      name,
      args && 1,
      needs,
      priority,
      tenant,
      labels,
      near,
      service?.name,
      retry?.workers,
      retry?.pauseMs,
      record.depth,
    ]
    const shape = gang?.id ?? JSON.stringify(traits)
    const sinceMs = this.#timeOf(retry?.atMs ?? record.atMs)
    return { ...record, id, order: kv.createRevision, revision: kv.modRevision, sinceMs, shape }
  }

  #setRun(worker: string, id: string, kv: KeyValue | undefined): void {
    const before = this.runs.get(id) ?? []
    const runs = before.filter((run) => run.worker !== worker)
    if (kv !== undefined) {
      const record = recordIn<RunRecord>(kv)
      const sinceMs = before.find((run) => run.worker === worker)?.sinceMs ?? this.#timeOf(record.atMs)
      runs.push({ ...record, id, worker, key: kv.key, revision: kv.modRevision, sinceMs })
    }
    assign(this.runs, id, runs.length > 0 ? runs : undefined)
  }

  /** A task stands in its line exactly while it has no run. */
  #change(id: string, change: () => void): void {
    const waiting = (): Task | undefined => (this.runs.has(id) ? undefined : this.tasks.get(id))
    const before = waiting()
    change()
    const now = waiting()
    if (before !== undefined) this.#leave(before)
    if (now === undefined) return
    const line = this.lines.get(now.shape) ?? { tasks: [], sinceMs: now.sinceMs }
    line.tasks.splice(placeIn(line, now), 0, now)
    this.lines.set(now.shape, line)
  }

  #leave(task: Task): void {
    const line = this.lines.get(task.shape) as Line
    const place = placeIn(line, task)
    line.tasks.splice(place, 1)
    const [first] = line.tasks
    if (first === undefined) this.lines.delete(task.shape)
    else if (place === 0) line.sinceMs = this.#timeOf(first.atMs)
  }
}

/** It has neither failed nor been told to stop. */
export function isActive({ stop, failure }: Run): boolean {
  return stop === undefined && failure === undefined
}

function placeIn({ tasks }: Line, { order, id }: Task): number {
  return firstWhere(tasks.length, (index) => {
    const other = tasks[index] as Task
    return other.order > order || (other.order === order && other.id >= id)
  })
}

function assign<Value>(map: Map<string, Value>, key: string, value: Value | undefined): void {
  if (value === undefined) map.delete(key)
  else map.set(key, value)
}
