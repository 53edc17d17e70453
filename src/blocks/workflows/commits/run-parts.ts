import type { Reporter } from '../../../core/block/stuck-work.ts'
import type { CallOptions } from '../../../core/contracts/store.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { OwnTasks, RunJobs } from '../storage/run-jobs.ts'
import type { RunStore } from '../storage/run-store.ts'
import type { StoreChanges } from '../storage/store-changes.ts'
import type { HeldLock } from '../storage/run-locks.ts'

/** What all runs of a service share. */
export interface RunParts {
  readonly world: World
  readonly runs: RunStore
  readonly jobs: RunJobs
  /** Absent if the store needs a job for every task. */
  readonly ownTasks?: OwnTasks | undefined
  /** For work that is stuck. Absent in a replay that only checks. */
  readonly reporter?: Reporter
  /** The store ends with this process, so no other could take a run over. */
  readonly isInMemory: boolean
  /** The number of this process's callers that wait for each run, by path. */
  readonly awaited: Map<string, number>
  /** For `RunCommit.passenger`. */
  newStoreChanges(this: void): StoreChanges
  heldLock(this: void, key: string, options?: CallOptions): Promise<HeldLock | undefined>
}
