import { jetstreamManager } from '@nats-io/jetstream'
import { connect } from '@nats-io/transport-node'
import { readFileSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import type { AlthingError } from '../../src/core/contracts/errors.ts'
import type { NatsStore, NatsStoreOptions } from '../../src/engines/nats/open-nats-store.ts'
import { NodeLogger } from '../../src/world/logger.ts'
import { createNodeWorld } from '../../src/world/node-world.ts'
import { LoopThreads } from '../engines/loop-threads.ts'
import { NatsServers, natsUnavailable } from '../engines/servers/nats-servers.ts'
import { slack } from '../engines/slack.ts'
import { openNatsStore } from '../../src/blocks/open-outside-stores.ts'

const nodeWorld = createNodeWorld({ dataFolder: '.', logger: new NodeLogger('error') })
// A thread loads what is built; the sources run in this loop.
const world = { ...nodeWorld, threads: new LoopThreads(nodeWorld) }

/** The lists of subjects in `docs/engines/nats.md`, for the store `orders`: all of JetStream, and each call by name. */
function documented(): { readonly plain: string; readonly narrow: string } {
  const page = readFileSync(new URL('../../docs/engines/nats.md', import.meta.url), 'utf8')
  const [plain = '', narrow = ''] = [...page.matchAll(/```conf\n(.*?)```/gs)].map(([, block]) => block)
  return { plain, narrow: `permissions: { ${narrow} subscribe: ["_INBOX.>"] }` }
}

/** The user `maker` may do everything, as the test's own client, which says no name. */
function users(permissions: string, password = 'secret'): string {
  return `authorization { users: [{ user: maker }, { user: app, password: ${password}, ${permissions} }] }
    no_auth_user: maker`
}

async function put(store: NatsStore, key: string, bytes: number): Promise<void> {
  await store.txn({ then: [{ op: 'put', key, value: new Uint8Array(bytes) }] })
}

/** Several times what the server sends before it wants to hear that it has come. */
async function writeMegabytes(store: NatsStore, key = 'k'): Promise<void> {
  for (let i = 0; i < 40; i++) await put(store, key, 256 * 1024)
}

describe.skipIf(natsUnavailable() !== undefined)('a user of NATS with rights of its own', () => {
  async function withUser(
    permissions: string,
    use: (options: NatsStoreOptions, servers: NatsServers) => Promise<void>,
  ): Promise<void> {
    const servers = await NatsServers.start({ members: 1, configuration: users(permissions) })
    const login = { user: 'app', pass: 'secret' }
    try {
      await use({ url: `nats://${servers.addresses[0]}/orders`, connect: login, timeoutMs: 60_000 }, servers)
    } finally {
      await servers.stop()
    }
  }

  test('needs no more than is documented, for megabytes of writes, snapshots and leases', async () => {
    await withUser(documented().plain, async (options) => {
      const store = await openNatsStore(world, options)
      await writeMegabytes(store)
      expect(await store.copy.makeRoom()).toBe(true)
      const late = await openNatsStore(world, options)
      const { lease } = await late.grantLease({ ttlMs: 60_000 })
      expect((await store.keepLeaseAlive(lease)).lease).toBe(lease)
      expect((await late.range({ key: 'k' })).revision).toBe(41)
      const heard: number[] = []
      await late.broadcast?.listen((message) => heard.push(...message))
      await store.broadcast?.send(new Uint8Array([7]))
      await expect.poll(() => heard).toEqual([7])
      await Promise.all([store.close(), late.close()])
    })
  })

  test('can be held to each call by its name', async () => {
    await withUser(documented().narrow, async (options) => {
      const { connect: _, ...asMaker } = options
      await (await openNatsStore(world, asMaker)).close()
      const store = await openNatsStore(world, options)
      await writeMegabytes(store)
      expect(await store.copy.makeRoom()).toBe(true)
      await store.close()
      const late = await openNatsStore(world, options)
      expect((await late.range({ key: 'k' })).revision).toBe(41)
      const subject = 'althing.orders.broadcasts'
      await expect(late.broadcast?.listen(() => undefined)).rejects.toMatchObject({
        code: 'permission-denied',
        details: { subject },
      })
      await late.close()
    })
  })

  test('is told which right it lacks, before the store stands still for it', async () => {
    const withoutFlow = documented().plain.replace(', "$JS.FC.>"', '')
    await withUser(withoutFlow, async (options) => {
      await expect(openNatsStore(world, options)).rejects.toMatchObject({
        code: 'permission-denied',
        outcome: 'none',
        message: expect.stringContaining("'$JS.FC.>'") as string,
      })
    })
  })

  test('is told of any other right that it lacks, too', async () => {
    const withoutReaders = documented().narrow.replace('CONSUMER.CREATE', 'CONSUMER.INFO')
    await withUser(withoutReaders, async (options) => {
      const { connect: _, ...asMaker } = options
      await (await openNatsStore(world, asMaker)).close()
      await expect(openNatsStore(world, { ...options, timeoutMs: 2_000 * slack })).rejects.toMatchObject({
        code: 'permission-denied',
        message: expect.stringContaining('$JS.API.CONSUMER.CREATE.ALTHING_orders') as string,
      })
    })
  })

  test('in an account that wants bounds is told which streams to make', async () => {
    const configuration = `accounts {
      A: { jetstream: { max_file: 1GB, max_bytes_required: true }, users: [{ user: app, password: secret }] }
      B: { jetstream: enabled, users: [{ user: maker }] }
    }
    no_auth_user: maker`
    const servers = await NatsServers.start({ members: 1, configuration })
    const [address] = servers.addresses as [string]
    const login = { user: 'app', pass: 'secret' }
    const options = { url: `nats://${address}/orders`, connect: login, timeoutMs: 60_000 }
    const connection = await connect({ servers: address, ...login })
    const manager = await jetstreamManager(connection)
    try {
      for (const name of ['ALTHING_orders', 'ALTHING_orders_SNAPSHOTS']) {
        const refusal = await openNatsStore(world, options).catch((error: unknown) => error)
        expect(refusal).toMatchObject({ code: 'incompatible-peer', details: { stream: name } })
        const { subjects } = (refusal as AlthingError).details as { readonly subjects: string[] }
        await manager.streams.add({ name, subjects, discard: 'new', max_bytes: 50_000_000 })
      }
      const store = await openNatsStore(world, options)
      await put(store, 'k', 1)
      await store.close()
    } finally {
      await connection.close()
      await servers.stop()
    }
  })

  test('may have answers under a prefix of its own', async () => {
    const own = documented().plain.replace('_INBOX.>', '_INBOX_app.>')
    await withUser(own, async (options) => {
      const withPrefix = { ...options.connect, inboxPrefix: '_INBOX_app' }
      const store = await openNatsStore(world, { ...options, connect: withPrefix })
      await put(store, 'a', 1)
      await store.close()
    })
  })

  test('goes on when a right is taken from it while it writes, and when it was locked out for a while', async () => {
    const { plain } = documented()
    await withUser(plain, async (options, servers) => {
      const store = await openNatsStore(world, options)
      await put(store, 'k', 1)
      servers.reload(users(plain.replace(', "$JS.FC.>"', '')))
      await writeMegabytes(store)
      servers.reload(users(plain, 'other'))
      await expect.poll(() => store.copy.trouble?.code).toBe('unavailable')
      // Long enough for several refusals.
      await new Promise((resolve) => setTimeout(resolve, 2_000))
      servers.reload(users(plain))
      await put(store, 'k', 2)
      expect((await store.range({ key: 'k' })).kvs[0]?.value.byteLength).toBe(2)
      await store.close()
    })
  })
})
