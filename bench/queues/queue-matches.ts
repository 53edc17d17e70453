import type { EngineName } from '../engines/engine.ts'
import type { Goal } from '../goals.ts'
import type { QueueOperation } from '../options.ts'
import type { QueueTarget } from './queue-driver.ts'

export interface Subject extends Pick<QueueTarget, 'kind' | 'prefetch'> {
  readonly engine: EngineName
}

export interface Match {
  readonly title: string
  readonly ours: Subject
  readonly peer: Subject
  /** The operations to compare. `null`: for the record. */
  readonly goals: Partial<Record<QueueOperation, Goal | null>>
}

const level: Goal = { must: 1 }
const bullmq: Subject = { kind: 'bullmq', engine: 'redis' }
const postgres: Subject = { kind: 'althing', engine: 'postgres' }

export const matches: readonly Match[] = [
  {
    title: 'Redis / BullMQ',
    ours: { kind: 'althing', engine: 'redis' },
    peer: bullmq,
    goals: { done: { must: 1.2, aim: 2 }, add: level, delay: level, serial: null, mixed: null },
  },
  {
    title: 'embedded / BullMQ',
    ours: { kind: 'althing', engine: 'file' },
    peer: bullmq,
    goals: { done: { must: 3 }, add: level, delay: { must: 2 }, serial: null, mixed: { must: 1.5 } },
  },
  {
    title: 'three nodes / BullMQ',
    ours: { kind: 'althing', engine: 'cluster' },
    peer: bullmq,
    goals: { done: null, add: null, delay: null, serial: null, mixed: null },
  },
  {
    title: 'PostgreSQL / pg-boss',
    ours: postgres,
    peer: { ...postgres, kind: 'pg-boss' },
    goals: { done: { must: 1.5 }, add: level, cold: level },
  },
  {
    title: 'PostgreSQL / graphile-worker',
    ours: postgres,
    peer: { ...postgres, kind: 'graphile' },
    goals: { done: level, add: level, delay: level },
  },
  {
    title: 'PostgreSQL / graphile-worker, both with a prefetch of 500',
    ours: { ...postgres, prefetch: 500 },
    peer: { ...postgres, kind: 'graphile', prefetch: 500 },
    goals: { done: level },
  },
]
