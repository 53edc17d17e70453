import type { World } from '../../core/contracts/world.ts'
import type { LeaseStore } from '../../core/leases/renewal/renewal-runner.ts'
import { renewalThread } from '../renewal.ts'
import { checkNatsOptions, type NatsStoreOptions } from './nats-options.ts'
import { openNatsLog } from './open-nats-log.ts'
import { NatsStore } from './nats-store.ts'

/** What the thread is told of its engine. */
export interface NatsRenewalEngine {
  readonly options: NatsStoreOptions
}

/**
 * The thread renews with a connection and a copy of its own: whether a lease is there still, only a copy can tell. So a process that keeps leases holds the store twice. The copy is read when the
 * thread starts, and again when that has failed and a lease is to be renewed.
 */
function connectLeaseStore(world: World, { options }: NatsRenewalEngine): LeaseStore {
  let store: Promise<NatsStore> | undefined
  const opened = (): Promise<NatsStore> => {
    store ??= openCopy(world, options).catch((error: unknown) => {
      store = undefined
      throw error
    })
    return store
  }
  // Who renews is told of a failure; here it is only tried early.
  opened().catch(() => undefined)
  return {
    keepLeaseAlive: async (lease, call) => (await opened()).keepLeaseAlive(lease, call),
    keepLeasesAlive: async (leases, call) => (await opened()).keepLeasesAlive(leases, call),
  }
}

async function openCopy(world: World, options: NatsStoreOptions): Promise<NatsStore> {
  const { log, capabilities } = await openNatsLog(world, checkNatsOptions(options))
  // The application's own copy keeps the history within its bounds.
  return await NatsStore.open(world, log, { ...options, keepRevisions: 0, keepMs: 0, capabilities })
}

export const { renewLeases, renewalEntry } = renewalThread(import.meta.url, connectLeaseStore)
