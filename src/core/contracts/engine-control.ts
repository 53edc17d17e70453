import type { SealedPart } from './seals.ts'
import type { Store } from './store.ts'
import type { HealthSlot } from './store-health.ts'

/** The internal side of an engine, for safety checks and migrations. An engine omits what it cannot offer. */
export interface EngineControl extends Pick<Store, 'incarnation'> {
  /** Present if the engine reports its calls to a view of the store's health. */
  readonly healthSlot?: HealthSlot | undefined
  /** Present while the store is not open yet. `check` is called before the real one is used, and may refuse it. */
  whenOpen?(check: (store: Store) => void): void
  /** Returns the ids of the latest server processes that this client has used, ending with the current one. */
  serverRuns?(): Promise<readonly string[]>
  /** Returns the servers' own names, which do not depend on the host name that was dialled. Default: `serverRuns`. */
  serverNames?(): readonly string[]
  /** Whether the server has recorded that it lost the write of this revision. */
  hasLost?(revision: number): Promise<boolean>
  /** From now on, keeps fencing tokens rising even after the server loses writes. */
  protectTokens?(): void
  /** Skips ahead to a revision, and never back. A call may drop the history, or do only part of the work. */
  skipTo?(revision: number): Promise<unknown>
  /** The `RunFormat` of workflows, if the engine has tables for them. */
  runFormat?(): Promise<unknown>
  /** Raises the format level of a store that nothing has used yet. */
  beginAtNewestLevel?(): Promise<void>
  /** True if the engine has seen, as it opened, that the store lists no encryption keys. That saves a read. */
  readonly openedUnencrypted?: boolean
  /** Makes the server refuse writes with this note. Without a note, lifts the seal. Idempotent. */
  seal?(part: SealedPart, note?: string): Promise<unknown>
}
