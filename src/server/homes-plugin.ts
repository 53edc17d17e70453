import type { OperationContext, OpenHome } from '../core/block/operation.ts'
import type { Store } from '../core/contracts/store.ts'
import type { World } from '../core/contracts/world.ts'
import type { EngineAdapters } from '../engines/engine-adapters.ts'
import type { Finding } from './diagnosis/finding.ts'

/** A further store that holds part of the main store's data, such as partitions of actors. */
export interface Home {
  readonly name: string
  /** For messages, such as "the home 'a' of the actor type 'cart'". */
  readonly title: string
  isIn(store: Store): Promise<boolean>
}

export type HomeAccess = Pick<OperationContext, 'store' | 'world' | 'openHome'>

/** Lets backup, migration and `doctor` reach the homes. A block declares it as `homeTools`. */
export interface HomesPlugin {
  /** The homes that hold data, without the main store. */
  list(store: Store): Promise<Home[]>
  /** Looks up a home's URL in this process's environment. */
  urlOf(name: string): string | undefined
  /** Opens homes by those URLs, when they are first needed. */
  connect(world: World, adapters: () => EngineAdapters): { open: OpenHome; close(): Promise<void> }
  findings(access: HomeAccess): Promise<Finding[]>
  /**
   * Runs `work` while no data moves between the stores, so that snapshots taken at different instants are consistent.
   * `work` must snapshot the main store last. Rejects if the pause did not hold throughout.
   */
  whilePaused(access: HomeAccess, work: (homes: readonly string[]) => Promise<void>): Promise<void>
}
