import pg from 'pg'
import { expect, onTestFinished, test } from 'vitest'
import { Althing, open } from '../../src/blocks/althing.ts'
import { openNatsStore, openPostgresStore } from '../../src/blocks/open-outside-stores.ts'
import { shutdown } from '../../src/frameworks/shutdown/shutdown.ts'
import { NatsServers, natsUnavailable } from '../engines/servers/nats-servers.ts'
import { PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { warnedWorld } from '../engines/warned-world.ts'

/** One step uses Althing and then ends its connection. The write must succeed, and the lock must be released. */
async function expectCleanShutdown(althing: Althing, url: string, end: () => Promise<void>): Promise<void> {
  await using other = await open(url, { world: althing.world, accept: ['fencing'] })
  await althing.locks.acquire('stock', { ttl: '10m' })
  const mails = althing.queues.open('mails')
  mails.process(() => {})
  await (await mails.add(1)).result()
  const step = async (): Promise<void> => {
    await althing.store.put('last', 1)
    await end()
  }
  expect(await shutdown({ althing, close: [step], signals: [] })()).toEqual({ problems: [] })
  expect((await other.store.get('last'))?.value).toBe(1)
  expect(await other.locks.tryAcquire('stock')).toBeTruthy()
}

test.skipIf(postgresUnavailable() !== undefined)("a shutdown step may end the store's pool", async () => {
  const server = await PostgresServer.start()
  onTestFinished(() => server.stop())
  const { world } = warnedWorld()
  const pool = new pg.Pool({ connectionString: server.url })
  const store = await openPostgresStore(world, { pool: pool as never })
  await expectCleanShutdown(new Althing(store, world), server.url, () => pool.end())
  expect(pool.ended).toBe(true)
  expect(Object.hasOwn(pool, 'end')).toBe(false)
})

test.skipIf(natsUnavailable() !== undefined).each(['close', 'drain'] as const)(
  "a shutdown step may %s the store's NATS connection",
  async (method) => {
    const servers = await NatsServers.start({ members: 1 })
    onTestFinished(() => servers.stop())
    const { world } = warnedWorld()
    const connection = await servers.client()
    const store = await openNatsStore(world, { connection: connection as never })
    const althing = new Althing(store, world, { accept: ['fencing'] })
    await expectCleanShutdown(althing, `nats://${servers.addresses[0]}`, () => connection[method]())
    expect(connection.isClosed()).toBe(true)
  },
)
