import pg from 'pg'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { open } from '../../src/blocks/althing.ts'
import { openPostgresStore } from '../../src/blocks/open-outside-stores.ts'
import { postgres } from '../../src/blocks/transactions/index.ts'
import type { World } from '../../src/core/contracts/world.ts'
import type { PostgresPool } from '../../src/engines/postgres/library.ts'
import { plugin as checkServer } from '../../src/engines/postgres/postgres-checks.ts'
import { PostgresServer, postgresUnavailable, query } from '../engines/servers/postgres-server.ts'
import { TcpProxy } from '../engines/servers/tcp-proxy.ts'
import { warnedWorld } from '../engines/warned-world.ts'

/** Shortens the waits of 10 seconds or more that a caller awaits. */
function impatient(world: World): World {
  const timers: World['timers'] = {
    after: (ms, run, isAwaited) =>
      world.timers.after(isAwaited === true && ms >= 10_000 ? 1_000 : ms, run, isAwaited),
    immediate: (run) => world.timers.immediate(run),
  }
  return { ...world, timers }
}

describe.skipIf(postgresUnavailable() !== undefined)("an application's PostgreSQL", () => {
  let server: PostgresServer
  let databases = 0
  beforeAll(async () => {
    server = await PostgresServer.start()
  })
  afterAll(() => server.stop())

  async function database(setUp = 'select'): Promise<string> {
    const url = `postgres://postgres@${server.address}/app${++databases}`
    await server.query(`create database app${databases}`)
    await query(url, setUp)
    return url
  }

  async function addJob(url: string): Promise<string> {
    const { world, warnings } = warnedWorld()
    await using althing = await open(url, { world })
    await althing.queues.open('mails').add(1)
    return warnings()
  }

  test.each(['sessions', 'jobs', 'migrations'])(
    'a table named %s is left alone, and the refusal names schema',
    async (table) => {
      const url = await database(`create schema shop; create table shop.${table} as select 2 as version`)
      await expect(addJob(`${url}?schema=shop`)).rejects.toMatchObject({
        code: 'conflict',
        message: expect.stringMatching(`${table}.*\`schema\``),
      })
      expect(await query(url, `select * from shop.${table}`)).toEqual([{ version: 2 }])
    },
  )

  test("Prisma's URL leaves the schema public alone, and parameters without effect are named", async () => {
    const url = await database()
    const warnings = await addJob(`${url}?schema=public&connection_limit=5&sslpassword=hunter2`)
    expect(warnings).toMatch(/connection_limit.*maxConnections.*sslpassword/s)
    expect(warnings).not.toContain('hunter2')
    expect(await query(url, 'select from althing.jobs')).toHaveLength(1)
    expect(await query(url, "select from pg_tables where schemaname = 'public'")).toEqual([])
    expect(await addJob(`${url}?schema=own&sslmode=disable`)).toBe('')
  })

  test.each([
    ['public', 'warning'],
    ['shop', 'ok'],
  ])(
    'a pool follows schema=%s to its store, and is refused where there are two',
    async (schema, severity) => {
      const url = `${await database()}?schema=${schema}`
      const { world } = warnedWorld()
      const doctor = async () =>
        (await checkServer(url, world)).filter(({ message }) => message.includes('other Althing'))
      const pool = new pg.Pool({ connectionString: url }) as unknown as PostgresPool
      onTestFinished(() => pool.end())
      const visit = async (target: Parameters<typeof open>[0]) => {
        await using althing = await open(target, { world })
        return await althing.store.update('visits', (count) => Number(count ?? 0) + 1)
      }
      expect([await visit({ pool, schema }), await visit(pool), await visit(url)]).toEqual([1, 2, 3])
      expect([await doctor(), await visit({ pool, schema: 'althing' }), await visit(url)]).toEqual([[], 1, 4])
      await expect(visit(pool)).rejects.toMatchObject({ code: 'conflict', details: { field: 'schema' } })
      expect(await doctor()).toMatchObject([
        { severity, message: expect.stringMatching(`${schema} .* althing$`) },
      ])
    },
  )

  test("a new store is refused Prisma's schema, and a pool keeps the store that it had", async () => {
    const url = await database('create schema shop; create table shop._prisma_migrations ()')
    const pool = new pg.Pool({ connectionString: `${url}?schema=shop` }) as unknown as PostgresPool
    onTestFinished(() => pool.end())
    for (const target of [`${url}?schema=shop`, pool]) await expect(open(target)).rejects.toThrow('Prisma')
    await using before = await open({ pool, schema: 'althing' })
    await before.store.put('a', 1)
    await using after = await open(pool)
    expect(await after.store.get('a')).toMatchObject({ value: 1 })
  })

  test('a URL begins no store beside the one that a pool with the same URL keeps', async () => {
    const url = await database()
    await (await open(url)).close()
    const pool = new pg.Pool({ connectionString: `${url}?schema=shop` }) as unknown as PostgresPool
    onTestFinished(() => pool.end())
    await (await open(pool)).close()
    await expect(open(`${url}?schema=shop`)).rejects.toThrow('Share it with schema=althing')
    await query(
      url,
      `update althing.sessions set reply = reply || '{"poolSchemas": ["old"]}' where used_at = 'infinity'`,
    )
    await expect(open(`${url}?schema=old`)).rejects.toMatchObject({ code: 'conflict' })
    await (await open(`${url}?schema=second`)).close()
  })

  test.each(['fsync', 'full_page_writes'])(
    'with %s off, queues warn and locks name the setting',
    async (name) => {
      await server.set(name, 'off')
      onTestFinished(() => server.set(name, 'on'))
      expect(await addJob(server.url)).toContain(`set ${name} = on in`)
      await using althing = await open(server.url)
      expect(() => althing.locks).toThrow(`set ${name} = on in`)
    },
  )

  test('a worker says why it takes no jobs, and resumes after the repair', async () => {
    const url = await database()
    const { world, warnings } = warnedWorld()
    await using althing = await open(url, { world })
    // Claims without a limit take a shorter path.
    const mails = althing.queues.open('mails', { concurrency: 1 })
    await mails.add(1)
    await query(url, 'alter function althing.claim_jobs rename to gone')
    const done: unknown[] = []
    mails.process(({ data }) => void done.push(data))
    await expect.poll(warnings).toMatch(/could not fetch jobs.*claim_jobs/)
    await query(url, 'alter function althing.gone rename to claim_jobs')
    await expect.poll(() => done).toEqual([1])
  })

  test('an exhausted pool is named by calls and by open, and no connection leaks', async () => {
    const own = new pg.Pool({ connectionString: server.url, max: 3 })
    const pool = own as unknown as PostgresPool
    const { world } = warnedWorld()
    const store = await openPostgresStore(world, { pool, timeoutMs: 2_000 })
    const taken = await Promise.all([own.connect(), own.connect(), own.connect()])
    await expect.poll(() => store.range({ key: 'a' }).catch(String)).toContain('(max: 3)')
    await expect(openPostgresStore(world, { pool, timeoutMs: 20 })).rejects.toThrow('(max: 3)')
    for (const client of taken) client.release()
    expect(await store.range({ key: 'a' })).toMatchObject({ count: 0 })
    await store.close()
    await own.end()
  })

  test('a relay replaces a connection that has gone silent', async () => {
    const proxy = await TcpProxy.start(server.address)
    const pool = new pg.Pool({
      connectionString: server.url.replace(server.address, proxy.address),
      max: 1,
    }).on('error', () => {})
    onTestFinished(() => pool.end().then(() => proxy.close()))
    const { world, warnings } = warnedWorld()
    await using althing = await open('memory:', { world: impatient(world) })
    const outbox = await althing.transactions.outbox('mails', postgres(pool))
    const add = (data: number) => postgres(pool).transaction((db) => outbox.add(db, { topic: 't', data }))
    const sent: unknown[] = []
    await add(1)
    outbox.relay({ to: { send: ({ data }) => sent.push(data) } })
    // Until the relay leads, a standby's check may take the silent connection, and that check reports nothing.
    await expect.poll(() => sent).toContain(1)
    proxy.leaveHalfOpen()
    await expect.poll(warnings).toMatch(/outbox.*no answer/)
    await add(2)
    await expect.poll(() => sent).toContain(2)
  })
})
