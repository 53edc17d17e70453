import type { CallOptions, Store } from '../contracts/store.ts'
import type { World } from '../contracts/world.ts'
import type { LeaseKeeper } from '../coordination/leases/lease-keeper.ts'
import type { Topic } from './topics/topic.ts'
import type { TopicCatalog } from './topics/topic-catalog.ts'
import type { TopicOptions } from './topics/topic-types.ts'
import type { TransactionWork } from './topics/transactions.ts'

/** What event stores and change feeds use of the topic service. */
export interface TopicAccess {
  readonly store: Store
  readonly world: World
  readonly catalog: TopicCatalog
  /** Fires when the service is closed. */
  readonly closing: AbortSignal
  /** What the service closes. */
  readonly held: Map<object, () => unknown>
  keeper(): LeaseKeeper
  topic<Data>(name: string, options: TopicOptions<Data>): Topic<Data>
  transaction<Result>(run: TransactionWork<Result>, call: CallOptions): Promise<Result>
  whileOpen<T>(signal: AbortSignal | undefined, work: (either: AbortSignal) => Promise<T>): Promise<T>
}
