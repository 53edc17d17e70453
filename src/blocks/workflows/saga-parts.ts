import type { SharedReads } from '../../core/block/shared-reads.ts'
import type { SharedWrites } from '../../core/block/shared-writes.ts'
import type { Store } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import type { SagaJobs } from './saga-jobs.ts'

/** What all sagas of a service share. */
export interface SagaParts {
  readonly store: Store
  readonly world: World
  readonly reads: SharedReads
  readonly writes: SharedWrites
  readonly jobs: SagaJobs
  /** The number of this process's callers that wait for each saga, by path. */
  readonly awaited: Map<string, number>
}
