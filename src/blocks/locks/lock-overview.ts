import type { Store } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { LineOverview } from './line-overview.ts'
import { lockAuditRange, locksPrefix } from './lock-entry.ts'
import { lockParties, modeOfKey } from './lock-line.ts'
import type { LockExplanation, LockParty } from './lock-types.ts'

/** What an operator sees of the locks of a store, and can do about them. */
export class LockOverview extends LineOverview<LockParty, LockExplanation> {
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
