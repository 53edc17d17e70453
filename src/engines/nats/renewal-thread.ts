import { LazyPromise } from '../../core/base/lazy-promise.ts'
import type { World } from '../../core/contracts/world.ts'
import type { LeaseStore } from '../../core/leases/renewal/renewal-runner.ts'
import { renewalThread } from '../renewal.ts'
import { checkNatsOptions, type NatsStoreOptions } from './nats-options.ts'
import { openNatsLog } from './open-nats-log.ts'
import { NatsStore } from './nats-store.ts'

/** The settings that the lease renewal thread of a NATS store gets. */
export interface NatsRenewalEngine {
  readonly options: NatsStoreOptions
}

/**
 * The thread has its own connection and replica, since only a replica knows whether a lease exists. So a process with
 * leases holds the store twice. The replica loads at the start, and after a failure at the next renewal.
 */
function connectLeaseStore(world: World, { options }: NatsRenewalEngine): LeaseStore {
  const store = new LazyPromise(() => openReplica(world, options))
  // Start loading early. A failure is reported to the next renewal.
  store.get().catch(() => undefined)
  return {
    keepLeaseAlive: async (lease, call) => (await store.get()).keepLeaseAlive(lease, call),
    keepLeasesAlive: async (leases, call) => (await store.get()).keepLeasesAlive(leases, call),
  }
}

async function openReplica(world: World, options: NatsStoreOptions): Promise<NatsStore> {
  const { log, capabilities } = await openNatsLog(world, checkNatsOptions(options))
  // The application's own replica compacts the history.
  return await NatsStore.open(world, log, { ...options, keepRevisions: 0, keepMs: 0, capabilities })
}

export const { renewLeases, renewalEntry } = renewalThread(import.meta.url, connectLeaseStore)
