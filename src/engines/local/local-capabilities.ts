import type { StoreCapabilities } from '../../core/contracts/store.ts'

/** The guarantees of the embedded engine. See `docs/guides/store.md`. */
export function localCapabilities(durability: StoreCapabilities['durability']): StoreCapabilities {
  return {
    linearizable: true,
    durability,
    leaseSurvivesFailover: true,
    timeAuthority: 'server',
    leaseExpiryResolutionMs: 50,
    fencing: true,
    watchResume: true,
    exactlyOnce: true,
  }
}
