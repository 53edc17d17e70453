import type { TaskSpec, WorkerRecord } from '../records.ts'
import { plus, type ResourceName, resourceNames, type Resources, shortOf } from '../resources.ts'
import type { Candidate } from './fit-score.ts'
import type { Run } from './pool.ts'

/** Reasons other than capacity why a worker cannot run a task. */
export const mismatches = ['unknown-task', 'labels', 'draining', 'event-loop', 'heap'] as const

export type Mismatch = (typeof mismatches)[number]

/** A worker raises an alarm when its measured use exceeds these shares of its capacity. */
export const alarmLevels: Resources = { cpu: 0.9, memory: 0.85, disk: 0.8, network: 0.8 }

const maxLoopDelayMs = 1_000
const maxHeap = 0.9

export function alarmsOf({ capacity, measured }: WorkerRecord): (ResourceName | 'event-loop' | 'heap')[] {
  const strain = strainOf(measured)
  const full = resourceNames.filter((name) => measured.use[name] > alarmLevels[name] * capacity[name])
  return strain === undefined ? full : [...full, strain]
}

function strainOf({ loopDelayMs, heap }: WorkerRecord['measured']): 'event-loop' | 'heap' | undefined {
  if (loopDelayMs > maxLoopDelayMs) return 'event-loop'
  return heap > maxHeap ? 'heap' : undefined
}

/** The capacity of one worker during one round of planning. */
export class Room implements Candidate {
  readonly id: string
  readonly worker: WorkerRecord
  readonly load: number
  readonly runs: Run[] = []
  /** The service name of each instance on this worker. */
  readonly services: string[] = []
  /** The unreserved resources. Negative if capacity is being reserved for a large task. */
  free: Resources
  /** The resources that are free once all tasks have ended. Services keep theirs. */
  freeWhenIdle: Resources
  /** The id of the large task for which capacity is being reserved. */
  savedFor: string | undefined

  constructor(id: string, worker: WorkerRecord) {
    this.id = id
    this.worker = worker
    this.load = Math.min(1, worker.measured.use.cpu / worker.capacity.cpu)
    this.free = worker.capacity
    this.freeWhenIdle = worker.capacity
  }

  take(needs: Resources, service?: string): void {
    this.free = plus(this.free, needs, -1)
    if (service === undefined) return
    this.services.push(service)
    this.freeWhenIdle = plus(this.freeWhenIdle, needs, -1)
  }

  /** Lowers `free` to the measured memory and disk, since other programs may use the machine too. */
  limitToMeasured(): void {
    const { free } = this
    const { memory, disk } = this.worker.measured.available
    if (memory < free.memory || disk < free.disk)
      this.free = { ...free, memory: Math.min(free.memory, memory), disk: Math.min(free.disk, disk) }
  }

  mismatch({ name, args, labels }: TaskSpec): Mismatch | undefined {
    const { worker } = this
    if (!(args === undefined ? worker.functions : worker.commands).includes(name)) return 'unknown-task'
    for (const label in labels) if (worker.labels[label] !== labels[label]) return 'labels'
    return worker.isDraining ? 'draining' : strainOf(worker.measured)
  }

  fits(task: TaskSpec, free = this.free): boolean {
    return shortOf(task.needs, free) === undefined && this.mismatch(task) === undefined
  }
}
