import type { World } from '../../core/contracts/world.ts'
import { renewalOf } from '../renewal.ts'
import { NatsBroadcast } from './nats-broadcast.ts'
import { checkNatsOptions, type NatsStoreOptions } from './nats-options.ts'
import { openNatsLog } from './open-nats-log.ts'
import { type NatsRenewalEngine, renewalEntry } from './renewal-thread.ts'
import { NatsStore } from './nats-store.ts'

export type { NatsStore, NatsStoreOptions }

/**
 * Opens a store on NATS JetStream, 2.9 or later: makes its streams where they are missing, and reads them into this process. Rejects with `invalid-argument`, `not-found` (a package that is not
 * installed, a stream that may not be made), `unavailable`, `unauthenticated`, `permission-denied`, `no-space`, `corrupt`, and `incompatible-peer` for servers or streams that cannot carry a
 * store.
 */
export async function openNatsStore(world: World, options: NatsStoreOptions): Promise<NatsStore> {
  const checked = checkNatsOptions(options)
  const { log, connection, capabilities, ownsConnection, access } = await openNatsLog(world, checked)
  const engine: NatsRenewalEngine = { options: { ...options, create: false } }
  const { timeoutMs, streams } = checked
  const subject = streams.broadcastSubject
  return await NatsStore.open(world, log, {
    ...options,
    timeoutMs,
    capabilities,
    broadcast: new NatsBroadcast({ world, connection, subject, capabilities, timeoutMs }),
    async openLog() {
      const { natsLog } = await import('../../blocks/topics/adapters/nats/nats-topics.ts')
      return natsLog(
        access,
        timeoutMs,
        capabilities.durability === 'memory' ? 'buffered' : capabilities.durability,
      )
    },
    ...(ownsConnection ? renewalOf(renewalEntry, engine) : {}),
  })
}
