import type { SealedPart } from './seals.ts'
import type { Store } from './store.ts'
import type { HealthSlot } from './store-health.ts'

/** What guards and migrations ask of an engine. An engine leaves out the methods that it cannot offer. */
export interface EngineControl extends Pick<Store, 'incarnation'> {
  /** Present if the engine reports its calls to a view of the store's health. */
  readonly healthSlot?: HealthSlot | undefined
  /** Present while the store is not open yet. `check` is called before the real one is used, and may refuse it. */
  whenOpen?(check: (store: Store) => void): void
  /** Names the latest server processes that this client has used, ending with the present one. */
  serverRuns?(): Promise<readonly string[]>
  /** What the servers call themselves, under whichever host name a client reaches them. Default: `serverRuns`. */
  serverNames?(): readonly string[]
  /** Whether the server has recorded that it lost the write of this revision. */
  hasLost?(revision: number): Promise<boolean>
  /** From now on, keeps tokens rising after lost writes. */
  protectTokens?(): void
  /** Skips ahead to a revision, and never back. A call may drop the history, or do only part of the work. */
  skipTo?(revision: number): Promise<unknown>
  /** The `RunFormat` of workflows, if the engine has tables for them. */
  runFormat?(): Promise<unknown>
  /** Raises the format level of a store that nothing has used yet. */
  beginAtNewestLevel?(): Promise<void>
  /** Makes the server refuse writes with this note. Without a note, lifts the seal. Idempotent. */
  seal?(part: SealedPart, note?: string): Promise<unknown>
}
