import { AddressedWatch } from '../../../core/block/addressed-watch.ts'
import { SharedReads } from '../../../core/block/shared-reads.ts'
import { SharedWrites } from '../../../core/block/shared-writes.ts'
import type { StoreParts } from '../../../core/block/store-parts.ts'
import type { Store } from '../../../core/contracts/store.ts'
import type { World } from '../../../core/contracts/world.ts'
import { liveHeadsPrefix } from '../bus-keys.ts'
import { EndLeases } from './end-leases.ts'
import { LiveDrafts } from './live-drafts.ts'
import { PacedWrites } from './paced-writes.ts'

/** The batched reads and writes, and the one watch, that all live streams of a process share. */
export interface LiveParts extends StoreParts {
  readonly closing: AbortSignal
  readonly reads: SharedReads
  readonly writes: SharedWrites
  readonly pace: PacedWrites
  readonly heads: AddressedWatch
  readonly drafts: LiveDrafts
  readonly leases: EndLeases
}

export function createLiveParts(store: Store, world: World, closing: AbortSignal): LiveParts {
  const failure = 'could not watch live streams; retrying'
  const reads = new SharedReads(store, world)
  const writes = new SharedWrites(store, () => false)
  const heads = new AddressedWatch({ store, world, prefix: liveHeadsPrefix, failure })
  return {
    store,
    world,
    closing,
    reads,
    writes,
    pace: new PacedWrites(world),
    heads,
    drafts: new LiveDrafts(),
    leases: new EndLeases({ store, world }),
  }
}
