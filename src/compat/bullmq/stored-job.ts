import { exactJson } from '../../core/base/exact-json.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import { nameOfSegment } from '../../core/block/names.ts'
import {
  type ActiveRecord,
  bodyOf,
  type DeadHeader,
  encodeRecord,
  headerOf,
  type JobHeader,
  jsonIn,
  type TriesRecord,
} from '../../blocks/queues/job-record.ts'
import type { JobsOptions } from './job-options.ts'

export type JobState =
  | 'active'
  | 'completed'
  | 'delayed'
  | 'failed'
  | 'prioritized'
  | 'waiting'
  | 'waiting-children'

/** Which job waits for this one. */
export interface ParentLink {
  readonly queue: string
  readonly id: string
}

/** The record of a job in Althing's queue, with what only BullMQ knows. */
export interface BullHeader extends JobHeader {
  readonly bullmq?: {
    readonly opts: JobsOptions
    readonly parent?: ParentLink | undefined
    readonly hasChildren?: true | undefined
    readonly scheduler?: string | undefined
    /** A child has failed, and this one is to fail with it. */
    readonly failure?: string | undefined
  }
}

export interface StoredJob {
  readonly id: string
  readonly state: JobState
  readonly header: BullHeader
  readonly data: unknown
  readonly attemptsMade: number
  /** Before its next attempt, where one has failed. */
  readonly delay?: number | undefined
  readonly progress?: unknown
  readonly returnvalue?: unknown
  readonly failedReason?: string | undefined
  readonly stack?: string | undefined
  readonly processedOn?: number | undefined
  readonly finishedOn?: number | undefined
  readonly processedBy?: string | undefined
}

type EndedHeader = Omit<StoredJob, 'id' | 'state' | 'data'>

type Written = Pick<KeyValue, 'key' | 'value'>

/** A job that has not ended: what its keys say of it. */
export function waitingJob(
  job: Written,
  tries: KeyValue | undefined,
  active: KeyValue | undefined,
  nowMs: number,
): StoredJob {
  const header = headerOf<BullHeader>(job.value)
  const tried = tries && headerOf<TriesRecord>(tries.value)
  const given = active && (jsonIn(active.value) as ActiveRecord)
  return {
    id: idOf(job),
    state: active === undefined ? waitingState(header, tried, nowMs) : 'active',
    header,
    data: jsonIn(bodyOf(job.value)),
    attemptsMade: tried?.attempts ?? 0,
    delay: tried?.delayMs || undefined,
    progress: given?.progress,
    failedReason: tried?.last.message,
    stack: tried?.last.stack,
  }
}

export function waitingState(
  header: BullHeader,
  tried: TriesRecord | undefined,
  nowMs: number,
): 'delayed' | 'prioritized' | 'waiting' {
  if (startMsOf(header, tried) > nowMs) return 'delayed'
  return (header.priority ?? 0) < 0 ? 'prioritized' : 'waiting'
}

export function startMsOf({ notBeforeMs = 0 }: BullHeader, tried: TriesRecord | undefined): number {
  return Math.max(notBeforeMs, tried?.notBeforeMs ?? 0)
}

export function parentJob(job: Written): StoredJob {
  const data = jsonIn(bodyOf(job.value))
  return { id: idOf(job), state: 'waiting-children', header: headerOf(job.value), data, attemptsMade: 0 }
}

export function deadJob(dead: KeyValue): StoredJob {
  const { atMs, attempts, message, stack, worker } = headerOf<DeadHeader>(dead.value)
  const record = bodyOf(dead.value)
  return {
    id: idOf(dead),
    state: 'failed',
    header: headerOf(record),
    data: jsonIn(bodyOf(record)),
    attemptsMade: attempts,
    failedReason: message,
    stack,
    finishedOn: atMs,
    processedBy: worker,
  }
}

export function completedJob(ended: KeyValue): StoredJob {
  const header = headerOf<EndedHeader>(ended.value)
  return { ...header, id: idOf(ended), state: 'completed', data: jsonIn(bodyOf(ended.value)) }
}

export function encodeCompleted(job: StoredJob): Uint8Array {
  const { data, id: _id, state: _state, ...header } = job
  return encodeRecord(header satisfies EndedHeader, exactJson(data))
}

function idOf({ key }: Written): string {
  return nameOfSegment(key.slice(key.lastIndexOf('/') + 1))
}
