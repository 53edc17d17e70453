import type { Log, Partition, TopicSettings } from '../../core/contracts/log.ts'
import type { KeyRange, Store } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'

export interface TopicMoverOptions {
  readonly from: Store
  readonly to: Store
  readonly world: Pick<World, 'clock' | 'timers' | 'random'>
  /** A topic is moved with its keys. */
  readonly range: KeyRange
  readonly replace: boolean
}

/** What a pass has found. */
export interface TopicsPass {
  readonly topics: readonly TopicSettings[]
  /** Differs between two passes when anything was published, trimmed or configured between them. */
  readonly state: string
  /** Partitions that were copied only up to an open transaction. */
  readonly heldUp: readonly Partition[]
}

/** Seals the old place, and then runs the last steps of a move. */
export type Sealed = (finish: () => Promise<void>) => Promise<void>

/** Moves the data behind `Store.openLog`. The block that keeps offsets and transactions for it declares one. */
export interface LogMover {
  check(mustBeNew: boolean): Promise<void>
  topics(): Promise<readonly TopicSettings[]>
  pass(signal?: AbortSignal): Promise<TopicsPass>
  lowerOffsets(topics: readonly TopicSettings[]): Promise<void>
  /** Moves the topics to a log that cannot keep their offsets, while the old store stays in use. Without `sealed`, a dry run. */
  handOver(
    to: Log,
    sealed: Sealed | undefined,
  ): Promise<{
    readonly topics: readonly string[]
    readonly messages?: number
    readonly lost: readonly string[]
  }>
  rest(): Promise<void>
}
