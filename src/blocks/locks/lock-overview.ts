import type { Store } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { QueueOverview } from './queue-overview.ts'
import { lockAuditRange, locksPrefix } from './lock-entry.ts'
import { lockParties, modeOfKey } from './lock-wait-queue.ts'
import type { LockExplanation, LockParty } from './lock-types.ts'

/** The operator's view of the locks of a store: it lists and explains them, and releases them by force. */
export class LockOverview extends QueueOverview<LockParty, LockExplanation> {
  constructor(store: Store, world: World) {
    super(store, world, {
      noun: 'lock',
      prefix: locksPrefix,
      releasesPrefix: (name) => lockAuditRange(name).key,
      split: lockParties,
      party: (party, { key }) => ({ ...party, mode: modeOfKey(key) }),
      explain: ({ name, revision, ...parties }) => ({
        name,
        revision,
        holder: parties.holders[0],
        ...parties,
      }),
    })
  }
}
