import type { Store } from '../contracts/store.ts'
import type { World } from '../contracts/world.ts'
import type { LeaseKeeper } from '../leases/lease-keeper.ts'

/** The dependencies of a block's part that reads or writes the store. */
export interface StoreParts {
  readonly store: Store
  readonly world: World
}

/** The dependencies of a part that also holds leases. */
export interface LeaseParts extends StoreParts {
  readonly keeper: LeaseKeeper
}
