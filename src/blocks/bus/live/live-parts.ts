import { AddressedWatch } from '../../../core/block/addressed-watch.ts'
import { SharedReads } from '../../../core/block/shared-reads.ts'
import { SharedWrites } from '../../../core/block/shared-writes.ts'
import type { StoreParts } from '../../../core/block/store-parts.ts'
import type { Store } from '../../../core/contracts/store.ts'
import type { World } from '../../../core/contracts/world.ts'
import { liveHeadsPrefix } from '../bus-keys.ts'
import { PacedWrites } from './paced-writes.ts'

/** Shared by all live streams of a process. */
export interface LiveParts extends StoreParts {
  readonly closing: AbortSignal
  readonly reads: SharedReads
  readonly writes: SharedWrites
  readonly pace: PacedWrites
  readonly heads: AddressedWatch
}

export function createLiveParts(store: Store, world: World, closing: AbortSignal): LiveParts {
  return {
    store,
    world,
    closing,
    reads: new SharedReads(store, world),
    writes: new SharedWrites(store, () => false),
    pace: new PacedWrites(world),
    heads: new AddressedWatch({
      store,
      world,
      prefix: liveHeadsPrefix,
      failure: 'could not watch live streams; retrying',
    }),
  }
}
