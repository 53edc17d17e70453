import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { BusService } from '../../src/blocks/bus/bus.ts'
import { migratePostgres, openPostgresStore } from '../../src/blocks/open-outside-stores.ts'
import { NodeLogger } from '../../src/world/logger.ts'
import { createNodeWorld } from '../../src/world/node-world.ts'
import { bouncerUnavailable, PgBouncer } from '../engines/servers/pg-bouncer.ts'
import { PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'

const world = createNodeWorld({ dataFolder: '.', logger: new NodeLogger('error') })
const isAbsent = (postgresUnavailable() ?? bouncerUnavailable()) !== undefined

describe.skipIf(isAbsent)('PostgreSQL behind a PgBouncer', () => {
  let server: PostgresServer

  beforeAll(async () => {
    server = await PostgresServer.start()
  })

  afterAll(async () => {
    await server?.stop()
  })

  /** Statements that the server has refused. */
  async function refusals(): Promise<number> {
    const [row] = await server.query('select sum(xact_rollback)::int as refusals from pg_stat_database')
    return row?.['refusals'] as number
  }

  test('passes broadcasts on where it keeps sessions, and otherwise says that it cannot', async () => {
    for (const mode of ['session', 'transaction']) {
      const bouncer = await PgBouncer.start(server, `pool_mode = ${mode}`)
      const store = await openPostgresStore(world, { url: `${bouncer.url}?schema=told`, timeoutMs: 60_000 })
      try {
        const heard: number[] = []
        const listening = store.broadcast?.listen((message) => heard.push(...message), { timeoutMs: 10_000 })
        if (mode === 'transaction') {
          await expect(listening).rejects.toMatchObject({
            code: 'unavailable',
            message: expect.stringContaining('pool_mode = session') as string,
          })
          await using bus = new BusService({ store, world })
          await expect(bus.subscribe('news', () => {})).rejects.toThrow('pool_mode = session')
          continue
        }
        await listening
        await store.broadcast?.send(new Uint8Array([7]))
        await expect.poll(() => heard).toEqual([7])
      } finally {
        await store.close()
        await bouncer.stop()
      }
    }
  })

  test.each([
    ['by_session', 'pool_mode = session'],
    ['by_transaction', 'pool_mode = transaction'],
    ['ignoring', 'pool_mode = transaction\nignore_startup_parameters = options, statement_timeout'],
  ] as const)(
    'serves a store by its URL alone, with a thread for the leases: %s',
    async (schema, settings) => {
      const bouncer = await PgBouncer.start(server, settings)
      const before = await refusals()
      const options = { url: `${bouncer.url}?schema=${schema}`, timeoutMs: 60_000 }
      await migratePostgres(world, options)
      const store = await openPostgresStore(world, options)
      try {
        expect(store.renewal).toBeDefined()
        const watch = store.watch({ key: 'k0', end: 'k9' })[Symbol.asyncIterator]()
        await watch.next()
        const { lease } = await store.grantLease({ ttlMs: 60_000 })
        // Statements of many sessions of the server, each of which another client has used before.
        await Promise.all(
          Array.from({ length: 200 }, async (_, i) => {
            const key = `k${i % 8}`
            await store.txn({ then: [{ op: 'put', key, value: new Uint8Array(1), lease }] })
            expect((await store.range({ key })).count).toBe(1)
            expect((await store.range({ key: 'k0', end: 'k9' })).count).toBeGreaterThan(0)
          }),
        )
        expect((await watch.next()).value).toMatchObject({ kind: 'events' })
        await watch.return?.()
        expect((await store.keepLeaseAlive(lease)).lease).toBe(lease)
        await store.revokeLease(lease)
        expect((await store.range({ key: '', end: null })).count).toBe(0)
      } finally {
        await store.close()
        await bouncer.stop()
      }
      // Prepared statements that are not where they were are given up, and not tried again and again.
      expect((await refusals()) - before).toBeLessThan(100)
    },
  )
})
