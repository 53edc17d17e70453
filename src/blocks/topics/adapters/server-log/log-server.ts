import { type AlthingError, refusal } from '../../../../core/contracts/errors.ts'
import type {
  AppendRequest,
  LogCapabilities,
  NativeTransactions,
  Partition,
  PartitionState,
  ReadReply,
  ReadRequest,
  SharedTopics,
  TopicSettings,
  TransactionMarker,
} from '../../../../core/contracts/log.ts'
import type { LogCall } from './log-calls.ts'

// An external server that stores topics: PostgreSQL, Redis, NATS or Kafka. Each method is one attempt, with validated
// arguments. `ServerLog` makes a `Log` of them, with `LogCalls` for timeouts and retries, and `RetentionUpkeep`.
export interface LogServer {
  /** Changes after a failover, even if that failed no call. See `Log.continuity`. */
  continuity?(): string
  readonly capabilities: LogCapabilities
  readonly native?: NativeTransactions
  readonly shared?: SharedTopics
  /** A waiting read polls this often, since the notice of an append can be lost. Default: 1,000. */
  readonly lookEveryMs?: number
  create(topic: TopicSettings, call: LogCall): Promise<void>
  /** In any order. */
  topics(): Promise<readonly TopicSettings[]>
  remove(topic: string, call: LogCall): Promise<void>
  /** Resolves with the offset of the first record. */
  append(to: Partition, request: AppendRequest, call: LogCall): Promise<number>
  /** `waitMs` is at most `lookEveryMs`. After a wait, it may answer without reading again. */
  read(from: Partition, request: Required<ReadRequest>, call: LogCall): Promise<ReadReply>
  state(of: Partition): Promise<PartitionState>
  offsetAt(of: Partition, timeMs: number): Promise<number>
  trim(of: Partition, offset: number, call: LogCall): Promise<void>
  endTransaction?(of: Partition, marker: TransactionMarker, call: LogCall): Promise<void>
  /** Only for servers that do not delete old records themselves. It uses the server's current settings of the topic. */
  applyRetention?(topic: TopicSettings, call: LogCall): Promise<void>
  close(): Promise<void>
}

export function keyOf({ topic, partition }: Partition): string {
  return `${topic}:${partition}`
}

export function noTopic(topic: string): AlthingError {
  return refusal('not-found', `there is no topic '${topic}'`)
}

export function noPartition({ topic, partition }: Partition): AlthingError {
  return refusal('not-found', `there is no topic '${topic}' with a partition ${partition}`)
}

export function otherPartitions({ name, partitions }: TopicSettings, found: number): AlthingError {
  return refusal('conflict', `the topic '${name}' already exists with ${found} partitions, not ${partitions}`)
}

export function beforeStart(of: Partition, offset: number, start: number): AlthingError {
  return refusal('compacted', `${nameOf(of)} starts at offset ${start}, after ${offset}`, { start })
}

export function pastEnd(of: Partition, offset: number, highWatermark: number): AlthingError {
  return refusal('future-revision', `${nameOf(of)} ends at offset ${highWatermark}, before ${offset}`, {
    highWatermark,
  })
}

export function nameOf({ topic, partition }: Partition): string {
  return `partition ${partition} of the topic '${topic}'`
}
