import type { BudgetUsage } from '../althing.ts'

/** What the wall's process tells its page, once a second. */
export interface WallState {
  readonly nowMs: number
  /** Where the platform's page and the console are, while a gateway and a node are known. */
  readonly links: { readonly agora?: string | undefined; readonly console?: string | undefined }
  /** Oldest first. A second without a report is missing. */
  readonly seconds: readonly Second[]
  readonly run: Run
  readonly agents: { readonly all?: number | undefined; readonly awake?: number | undefined }
  /** Absent when no supervisor answers. */
  readonly processes?: readonly ShownProcess[] | undefined
  readonly events: readonly ClusterEvent[]
  /** Absent unless agents think. */
  readonly thinking?: Thinking | undefined
}

export interface Thinking {
  readonly model: string
  readonly isScripted: boolean
  /** Of all workers, over the last seconds. */
  readonly turnsPerSecond: number
  /** Its keys are the owners. */
  readonly budget: BudgetUsage
}

/** All load processes together, in one second. */
export interface Second {
  /** Seconds since 1970. */
  readonly at: number
  readonly due: number
  readonly answered: number
  readonly writes: number
  readonly errors: number
  /** Answered after more than a second. */
  readonly slow: number
  readonly retries: number
  readonly pushed: number
  readonly online: number
  readonly sockets: number
  /** Absent when nothing was answered. */
  readonly p50Ms?: number | undefined
  readonly p99Ms?: number | undefined
}

/** Everything that was reported since the wall started. */
export interface Run {
  readonly answered: number
  readonly errors: number
  readonly slow: number
  readonly p99Ms: number
  /** The share answered within a second, from 0 to 1. Absent before the first request. */
  readonly availability?: number | undefined
}

export const faults = ['kill', 'pause', 'resume', 'start'] as const
export type Fault = (typeof faults)[number]

/** As the supervisor lists it. */
export interface SupervisedProcess {
  readonly name: string
  readonly kind: string
  readonly state: 'running' | 'paused' | 'stopped'
  readonly pid?: number | undefined
  readonly starts: number
  readonly lastExit?: string | undefined
}

export interface ShownProcess extends SupervisedProcess {
  /** Of a node or worker that answered just now. */
  readonly node?: NodeFacts | undefined
  readonly worker?: WorkerFacts | undefined
  /** On Linux only. 100 is one core. */
  readonly cpuPercent?: number | undefined
  readonly memoryBytes?: number | undefined
}

export interface NodeFacts {
  readonly role: string
  readonly term: number
  readonly keys: number
}

export interface WorkerFacts {
  readonly online: number
  readonly awake?: number | undefined
}

export interface ClusterEvent {
  readonly atMs: number
  readonly process: string
  readonly kind: 'stopped' | 'paused' | 'resumed' | 'started' | 'leads'
}
