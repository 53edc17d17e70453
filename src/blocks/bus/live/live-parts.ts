import { SharedReads } from '../../../core/block/shared-reads.ts'
import { SharedWrites } from '../../../core/block/shared-writes.ts'
import type { Store } from '../../../core/contracts/store.ts'
import type { World } from '../../../core/contracts/world.ts'
import { HeadWatch } from './head-watch.ts'
import { PacedWrites } from './paced-writes.ts'

/** Shared by all live streams of a process. */
export interface LiveParts {
  readonly store: Store
  readonly world: World
  readonly closing: AbortSignal
  readonly reads: SharedReads
  readonly writes: SharedWrites
  readonly pace: PacedWrites
  readonly heads: HeadWatch
}

export function createLiveParts(store: Store, world: World, closing: AbortSignal): LiveParts {
  return {
    store,
    world,
    closing,
    reads: new SharedReads(store, world),
    writes: new SharedWrites(store, () => false),
    pace: new PacedWrites(world),
    heads: new HeadWatch(store, world),
  }
}
