import type { OperationContext, OpenHome } from '../core/block/operation.ts'
import type { Store } from '../core/contracts/store.ts'
import type { World } from '../core/contracts/world.ts'
import type { EngineAdapters } from '../engines/engine-adapters.ts'
import type { Finding } from './diagnosis/finding.ts'

/** A further store that holds data of the main one. */
export interface Home {
  readonly name: string
  /** For messages, such as "the home 'a' of the actor type 'cart'". */
  readonly title: string
  isIn(store: Store): Promise<boolean>
}

export type HomeAccess = Pick<OperationContext, 'store' | 'world' | 'openHome'>

/** What a block declares as `homeTools`. */
export interface HomesPlugin {
  /** The homes that hold data, without the main store. */
  list(store: Store): Promise<Home[]>
  /** From this process's environment. */
  urlOf(name: string): string | undefined
  /** Opens homes by those URLs, when they are first needed. */
  connect(world: World, adapters: () => EngineAdapters): { open: OpenHome; close(): Promise<void> }
  findings(access: HomeAccess): Promise<Finding[]>
  /**
   * Runs `work` while no data passes between the stores, so snapshots that it takes at different instants fit together.
   * It must take the main store's last. Rejects if the pause did not hold throughout.
   */
  whilePaused(access: HomeAccess, work: (homes: readonly string[]) => Promise<void>): Promise<void>
}
