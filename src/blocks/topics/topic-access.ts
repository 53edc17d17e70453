import type { StoreParts } from '../../core/block/store-parts.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import type { LeaseKeeper } from '../../core/leases/lease-keeper.ts'
import type { Topic } from './topic.ts'
import type { TopicCatalog } from './topic-catalog.ts'
import type { TopicOptions } from './topic-types.ts'
import type { TransactionWork } from './transactions.ts'

/** What event stores and change feeds use of the topic service. */
export interface TopicAccess extends StoreParts {
  readonly catalog: TopicCatalog
  /** Whether the log is the store's own, and not one that was paired with it. */
  readonly isOwnLog: boolean
  /** Fires when the service is closed. */
  readonly closing: AbortSignal
  /** What the service closes. */
  readonly held: Map<object, () => unknown>
  keeper(): LeaseKeeper
  /** `stated` has the options that count for the topic's settings. Default: all. */
  topic<Data>(name: string, options: TopicOptions<Data>, stated?: TopicOptions<Data>): Topic<Data>
  transaction<Result>(run: TransactionWork<Result>, call: CallOptions): Promise<Result>
  whileOpen<T>(signal: AbortSignal | undefined, work: (either: AbortSignal) => Promise<T>): Promise<T>
}
