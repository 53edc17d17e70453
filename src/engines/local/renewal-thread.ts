import type { World } from '../../core/contracts/world.ts'
import type { LeaseStore } from '../../core/leases/renewal/renewal-runner.ts'
import { renewalThread } from '../renewal.ts'
import { OwnerLink } from './owner-link.ts'

/** Renews the leases of a shared folder's guest. */
function connectLeaseStore(world: World, { directory }: { readonly directory: string }): LeaseStore {
  const link = new OwnerLink(world, directory, 'store')
  return { keepLeaseAlive: (lease, options) => link.call('keepLeaseAlive', [lease], options) }
}

export const { renewLeases, renewalEntry } = renewalThread(import.meta.url, connectLeaseStore)
