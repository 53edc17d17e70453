import { AlthingError } from '../../src/core/contracts/errors.ts'
import type { Store } from '../../src/core/contracts/store.ts'
import type { World } from '../../src/core/contracts/world.ts'

export function sleep({ timers }: World, ms: number): Promise<void> {
  return new Promise((resolve) => void timers.after(ms, resolve))
}

/** A process's view of a store in memory. It costs far less than a simulated cluster, and a killed process still hears nothing more. */
export function distantStore(store: Store, world: World, onTxn: () => void, isAway = () => false): Store {
  const travel = () => sleep(world, 2 * world.random.float())
  const reach = async (): Promise<void> => {
    await travel()
    if (isAway()) throw new AlthingError('unavailable', 'the store is away', { outcome: 'unknown' })
  }
  const send = async <T>(call: () => Promise<T>): Promise<T> => {
    await reach()
    try {
      return await call()
    } finally {
      await reach()
    }
  }
  return {
    capabilities: { ...store.capabilities, durability: 'disk' },
    range: (request) => send(() => store.range(request)),
    txn: (request) => send(() => store.txn(request).finally(onTxn)),
    grantLease: (request) => send(() => store.grantLease(request)),
    keepLeaseAlive: (lease) => send(() => store.keepLeaseAlive(lease)),
    revokeLease: (lease) => send(() => store.revokeLease(lease)),
    leases: () => send(() => store.leases()),
    compact: (revision) => send(() => store.compact(revision)),
    close: async () => {},
    watch(request) {
      const watch = store.watch(request)
      return {
        close: () => watch.close(),
        async *[Symbol.asyncIterator]() {
          for await (const batch of watch) yield await travel().then(() => batch)
        },
      }
    },
  }
}
