import { hostsOf } from '../../core/contracts/address.ts'
import type { World } from '../../core/contracts/world.ts'
import { renewalOf } from '../renewal.ts'
import { NatsBroadcast } from './nats-broadcast.ts'
import { checkNatsOptions, type NatsStoreOptions } from './nats-options.ts'
import { openNatsLog } from './open-nats-log.ts'
import { type NatsRenewalEngine, renewalEntry } from './renewal-thread.ts'
import { NatsStore } from './nats-store.ts'
import { noAdapter } from '../../cluster/client/client-adapters.ts'
import type { EngineAdapters, NatsAccess } from '../engine-adapters.ts'
import { withReserve } from '../../cluster/store/store-admission.ts'
import { readSeals, withSeal } from '../../core/contracts/seals.ts'

export type { NatsStore, NatsStoreOptions }

/** Implements `openNatsStore`, with the blocks' adapters passed in. */
export async function connectNats(
  world: World,
  options: NatsStoreOptions,
  { natsLog, reserveShare }: EngineAdapters,
): Promise<NatsStore> {
  const checked = checkNatsOptions(options)
  const { log, connection, capabilities, ownsConnection, access } = await openNatsLog(world, checked)
  const engine: NatsRenewalEngine = { options: { ...options, create: false } }
  const { timeoutMs, streams } = checked
  const subject = streams.broadcastSubject
  const store: NatsStore = await NatsStore.open(world, log, {
    ...withReserve(options, { reserveShare }),
    timeoutMs,
    capabilities,
    serverHosts: hostsOf([connection.getServer()]),
    borrowed: ownsConnection ? undefined : { connection, closers: ['close', 'drain'] },
    broadcast: new NatsBroadcast({ world, connection, subject, capabilities, timeoutMs }),
    control: {
      serverNames: () => connection.info?.connect_urls ?? [connection.info?.server_id ?? []].flat(),
      seal: async (part, note) => part === 'log' && access.attempt(() => sealTopics(access, note)),
    },
    async openLog() {
      if (natsLog === undefined) return noAdapter('topics')
      const seals = await readSeals(store, { consistency: 'serializable' })
      const topics = await natsLog(
        { ...access, healthSlot: store.control?.healthSlot },
        timeoutMs,
        capabilities.durability === 'memory' ? 'buffered' : capabilities.durability,
      )
      return withSeal(topics, ['append'], seals.log)
    },
    ...(ownsConnection ? renewalOf(renewalEntry, engine) : {}),
  })
  return store
}

/** Seals topics by limiting messages to one byte. JetStream's own `sealed` could never be lifted. */
async function sealTopics({ manager: { streams }, store }: NatsAccess, note?: string): Promise<void> {
  for await (const name of streams.names(`althing.${store}.topics.>`))
    await streams.update(name, { max_msg_size: note === undefined ? -1 : 1 })
}
