import type { StoreParts } from '../../core/block/store-parts.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import type { LeaseKeeper } from '../../core/leases/lease-keeper.ts'
import type { Topic } from './topic.ts'
import type { TopicCatalog } from './topic-catalog.ts'
import type { TopicOptions } from './topic-types.ts'
import type { TransactionWork } from './transactions.ts'

/** The parts of the topic service that event stores, change feeds and sinks use. */
export interface TopicAccess extends StoreParts {
  readonly catalog: TopicCatalog
  /** Whether the log is the store's own, rather than a separate one from the option `log`. */
  readonly isOwnLog: boolean
  /** Fires when the service is closed. */
  readonly closing: AbortSignal
  /** The objects that close with the service, each with its close function. */
  readonly held: Map<object, () => unknown>
  keeper(): LeaseKeeper
  /** Opens a handle. Only the options in `stated` affect the topic's settings. Default: all of `options`. */
  topic<Data>(name: string, options: TopicOptions<Data>, stated?: TopicOptions<Data>): Topic<Data>
  transaction<Result>(run: TransactionWork<Result>, call: CallOptions): Promise<Result>
  whileOpen<T>(signal: AbortSignal | undefined, work: (either: AbortSignal) => Promise<T>): Promise<T>
}
