import type { Reporter } from '../../../core/block/stuck-work.ts'
import type { CallOptions } from '../../../core/contracts/store.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { Encryption } from '../../../core/encryption/encryption.ts'
import type { OwnTasks, RunJobs } from '../storage/run-jobs.ts'
import type { RunCommit, RunHead, RunStore } from '../storage/run-store.ts'
import type { StoreChanges } from '../storage/store-changes.ts'
import type { HeldLock } from '../storage/run-locks.ts'
import type { RunSearch } from '../storage/run-search.ts'

/** The dependencies that all runs of one workflow service share. */
export interface RunParts {
  readonly world: World
  /** Identifies the store. A run's last commit can end only a live stream of the same one. */
  readonly home: object
  readonly runs: RunStore
  readonly jobs: RunJobs
  readonly encryption?: Encryption | undefined
  /** Absent if the store needs a job for every task. */
  readonly ownTasks?: OwnTasks | undefined
  /** Stores a child so that its first task runs here. Returns `undefined`, and stores nothing, if that needs a queue. */
  readonly startHere?: (run: RunHead, guards: RunCommit) => Promise<boolean> | undefined
  /** For a run that this process has just started: resolves once its first task is over, or has not come here. */
  readonly firstTask?: (path: string) => Promise<unknown> | undefined
  /** Where stuck work is reported. Absent in a replay that only checks a history. */
  readonly reporter?: Reporter
  /** True if the store ends with this process, so that no other process could take a run over. */
  readonly isInMemory: boolean
  /** The number of this process's callers that wait for each run, by path. */
  readonly awaited: Map<string, number>
  /** Reads the value of a receipt. */
  readonly search: Pick<RunSearch, 'receipts'>
  /** Begins a user's store transaction, which commits with a step as its `RunCommit.userWrites`. */
  newStoreChanges(this: void): StoreChanges
  heldLock(this: void, key: string, options?: CallOptions): Promise<HeldLock | undefined>
}
