import type { Log, Partition, TopicSettings } from '../../core/contracts/log.ts'
import type { KeyRange, Store } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'

export interface TopicMoverOptions {
  readonly from: Store
  readonly to: Store
  readonly world: Pick<World, 'clock' | 'timers' | 'random'>
  /** The keys to migrate. A topic moves if its keys do. */
  readonly range: KeyRange
  readonly replace: boolean
}

/** The result of one pass over the topics. */
export interface TopicsPass {
  readonly topics: readonly TopicSettings[]
  /** A fingerprint, which changes whenever anything is published, trimmed or configured. */
  readonly state: string
  /** Partitions that were copied only up to an open transaction. */
  readonly heldUp: readonly Partition[]
}

/** Seals the source against writes, and then runs the last steps of a move. */
export type Sealed = (finish: () => Promise<void>) => Promise<void>

/** Migrates the topics behind `Store.openLog`. The topics block implements it. */
export interface LogMover {
  check(mustBeNew: boolean): Promise<void>
  topics(): Promise<readonly TopicSettings[]>
  pass(signal?: AbortSignal): Promise<TopicsPass>
  lowerOffsets(topics: readonly TopicSettings[]): Promise<void>
  /** Moves the topics to a log that cannot keep their offsets; the store stays in use. No `sealed`: a dry run. */
  handOver(
    to: Log,
    sealed: Sealed | undefined,
  ): Promise<{
    readonly topics: readonly string[]
    readonly messages?: number
    readonly lost: readonly string[]
  }>
  disconnect(): Promise<void>
}
