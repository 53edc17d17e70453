// A stream job's records, as JSON under `/althing/streams/jobs/NAME/`. Each of its processes watches them all.
//
//     job                   its stages. Every commit compares it, so a change fences all instances
//     members/ID            a process that runs the job, on that process's lease
//     owners/INSTANCE       on the lease of the member that runs the instance; its revision is the fencing token
//     checkpoints/INSTANCE  the instance's last checkpoint
//     pause                 present while a savepoint is taken
//     copies/ID             marks state that was copied for a savepoint, until the savepoint is stored
//     failure               the last failure
//     skips                 the ids of the bad events that an operator has told the job to skip
import { type ByteString, prefixRange } from '../../../core/base/bytes.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import type { CallOptions, Compare, KeyValue, Store } from '../../../core/contracts/store.ts'
import { isAsRead, recordIn } from '../../../core/block/key-operations.ts'
import { byCreation, readWholeRange } from '../../../core/block/range-pages.ts'
import type { Anchor } from '../../topics/anchor.ts'
import type { OperatorShape } from '../graph.ts'
import type { RunInfo } from '../state/run-format.ts'
import { maxInstances } from '../stream-options.ts'
import type { JobSummary } from '../stream-types.ts'

export const jobsPrefix = '/althing/streams/jobs/'

/** A source or an operator, with the stateless steps after it. It runs as one instance for each partition. */
export interface StageRecord {
  readonly name: string
  readonly shape: OperatorShape | { readonly kind: 'source' }
  readonly partitions: number
  /** Each is a topic of the user, or the stage that sends events through the topic {@link shuffleTopic}. */
  readonly inputs: readonly ({ readonly topic: string } | { readonly stage: string })[]
  readonly sinks: readonly string[]
  /** Absent in the first format: see `migrations/job-format.ts`. */
  readonly format?: 2
}

export interface JobRecord {
  /** Distinguishes the job from an earlier one of the same name. */
  readonly id: string
  readonly checkpoints: string
  readonly stages: readonly StageRecord[]
  /** For a batch run: the offset at which each partition of each topic ends. */
  readonly ends?: readonly (readonly [topic: string, offsets: readonly number[]])[]
  /** The savepoint from which the job's instances start. */
  readonly savepoint?: string
  readonly isStopped?: true
  /** True if the job has always committed through the log's own transactions. */
  readonly isTransactional?: true
}

export interface InputCheckpoint {
  readonly offset: number
  readonly anchor?: Anchor | undefined
  /** One watermark for a topic of the user. Otherwise, one for each sending instance. */
  readonly watermarksMs: readonly number[]
  /** The bytes received from each sending instance. */
  readonly receivedBytes: readonly number[]
  /** For each watermark, the rest of its `Progress`. */
  readonly progressMs?: readonly (readonly [readMs: number, aheadMs: number, quietMs: number])[] | undefined
  /** See `SourceTime`. */
  readonly wrongSinceMs?: number | undefined
  readonly futureMs?: number | undefined
  /** Messages before this offset are preloaded. */
  readonly loadUntil?: number | undefined
}

/** Everything that an instance needs to resume. It is committed together with the instance's output. */
export interface Checkpoint {
  /** The number of the last Kafka transaction that it covers. */
  readonly transaction?: number | undefined
  readonly inputs: readonly InputCheckpoint[]
  readonly watermarkMs: number
  readonly latestMs: number
  /** See `InstanceTime`. The first format has neither. */
  readonly firedAheadMs?: number | undefined
  readonly firstFormatUntilMs?: number | undefined
  /** How many events wait in the state for their turn. */
  readonly held?: number | undefined
  /** No window, timer or held event is due before this event time. Absent if unknown. */
  readonly nextDueMs?: number | undefined
  /** The key up to which the state's windows and timers have fired. */
  readonly frontier: string
  readonly runs: readonly RunInfo[]
  /** The bytes sent to each partition of each topic between stages. */
  readonly sentBytes: Readonly<Record<string, readonly number[]>>
  /** The field keeps this name in the store. */
  readonly figures: InstanceMetrics
  /** Replaces this checkpoint if the log has committed this number. See `commits.ts`. */
  readonly prepared?: { readonly number: number; readonly checkpoint: Checkpoint }
}

export interface InstanceMetrics {
  readonly eventsIn: number
  readonly eventsOut: number
  readonly eventsLate: number
  readonly eventsBad?: number
  readonly eventsDropped?: number
  readonly eventsPerSecond: number
  readonly busy: number
  readonly atMs: number
}

export interface InstanceId {
  readonly stage: StageRecord
  readonly partition: number
}

export function instanceName({ stage, partition }: InstanceId): string {
  return `${stage.name}/${partition}`
}

/** Lists each partition of each stage. It checks their number first, since nodes read records that others wrote. */
export function instancesOf(stages: readonly StageRecord[]): InstanceId[] {
  const count = stages.reduce((sum, { partitions }) => sum + Math.max(1, partitions), 0)
  if (!(count <= maxInstances))
    throw refusal(
      'invalid-argument',
      `the stored job has ${count} partitions, but the limit is ${maxInstances}`,
    )
  return stages.flatMap((stage) =>
    Array.from({ length: stage.partitions }, (_, partition) => ({ stage, partition })),
  )
}

export type JobKeys = ReturnType<typeof jobKeys>

export function jobKeys(name: string) {
  const prefix = `${jobsPrefix}${name}/`
  return {
    name,
    all: prefixRange(prefix),
    job: `${prefix}job`,
    pause: `${prefix}pause`,
    failure: `${prefix}failure`,
    skips: `${prefix}skips`,
    /** The name of the merge for each stage with panes and a built-in aggregate. */
    merges: `${prefix}merges`,
    members: `${prefix}members/`,
    copies: `${prefix}copies/`,
    owner: (instance: InstanceId) => `${prefix}owners/${instanceName(instance)}`,
    checkpoint: (instance: InstanceId) => `${prefix}checkpoints/${instanceName(instance)}`,
  }
}

export function shuffleTopic(name: string, { id }: JobRecord, stage: StageRecord, input: number): string {
  return `stream.${name}.${id}.${stage.name}.${input}`
}

/** A job's records at one revision. */
export class JobView {
  readonly keys: JobKeys
  readonly kvs: ReadonlyMap<ByteString, KeyValue>
  /** Results of `source-pacing.ts`, computed once for each view. */
  slowestMs: number | undefined
  neededFromMs: number | undefined
  readonly #parsed: WeakMap<KeyValue, unknown>

  static async read(store: Store, name: string, call: CallOptions): Promise<JobView> {
    const keys = jobKeys(name)
    const { kvs } = await readWholeRange(store, keys.all, call)
    return new JobView(keys, new Map(kvs.map((kv) => [kv.key, kv])))
  }

  /** With `previous`, unchanged records are not parsed again. */
  constructor(keys: JobKeys, kvs: ReadonlyMap<ByteString, KeyValue>, previous?: JobView) {
    this.#parsed = previous === undefined ? new WeakMap() : previous.#parsed
    this.keys = keys
    this.kvs = kvs
  }

  /** Throws `not-found` if the job does not exist. */
  get job(): JobRecord {
    const job = this.record<JobRecord>(this.keys.job)
    if (job === undefined) throw refusal('not-found', `there is no stream job '${this.keys.name}'`)
    return job
  }

  /** The processes that run the job, oldest first. */
  get members(): KeyValue[] {
    return byCreation([...this.kvs.values()].filter(({ key }) => key.startsWith(this.keys.members)))
  }

  get instances(): InstanceId[] {
    return instancesOf(this.job.stages)
  }

  get isPaused(): boolean {
    return this.kvs.has(this.keys.pause)
  }

  get failure(): JobSummary['failure'] {
    return this.record(this.keys.failure)
  }

  get skips(): readonly string[] {
    return this.record(this.keys.skips) ?? []
  }

  revisionOf(key: ByteString): number {
    return this.kvs.get(key)?.modRevision ?? 0
  }

  /** A comparison that holds while the key is as in this view. */
  unchanged(key: ByteString): Compare {
    return isAsRead(key, this.kvs.get(key))
  }

  checkpointOf(instance: InstanceId): Checkpoint | undefined {
    return this.record(this.keys.checkpoint(instance))
  }

  /** For each sender of an input, the bytes that it has sent to the instance and that are not read yet. */
  backlogs(to: InstanceId, input: number): number[] {
    const from = to.stage.inputs[input]
    const { job } = this
    const senders = job.stages.filter(
      ({ name }) => from !== undefined && 'stage' in from && name === from.stage,
    )
    const topic = shuffleTopic(this.keys.name, job, to.stage, input)
    const received = this.checkpointOf(to)?.inputs[input]?.receivedBytes
    return instancesOf(senders).map((sender, i) => {
      const sent = this.checkpointOf(sender)?.sentBytes[topic]?.[to.partition] ?? 0
      // With at-least-once delivery, more may arrive than was committed as sent.
      return Math.max(0, sent - (received?.[i] ?? 0))
    })
  }

  record<Record>(key: ByteString): Record | undefined {
    const kv = this.kvs.get(key)
    if (kv !== undefined && !this.#parsed.has(kv)) this.#parsed.set(kv, recordIn(kv))
    return kv === undefined ? undefined : (this.#parsed.get(kv) as Record)
  }
}
