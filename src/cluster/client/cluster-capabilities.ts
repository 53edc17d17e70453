import type { StoreCapabilities } from '../../core/contracts/store.ts'

/** What a cluster guarantees. See `docs/operations/cluster.md`. */
export const clusterCapabilities: StoreCapabilities = {
  linearizable: true,
  durability: 'quorum-disk',
  leaseSurvivesFailover: true,
  timeAuthority: 'server',
  leaseExpiryResolutionMs: 200,
  fencing: true,
  watchResume: true,
  exactlyOnce: true,
}
