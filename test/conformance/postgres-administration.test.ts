import * as current from 'althing'
import { migratePostgres } from 'althing/engines'
import { createNodeWorld } from 'althing/world'
import { postgres } from 'althing/transactions'
import pg from 'pg'
import { describe, expect, test } from 'vitest'
import { Bank } from '../engines/restore/bank.ts'
import { dump as dumpOf, newDatabase, restore } from '../engines/restore/incidents.ts'
import { postgresUnavailable, query } from '../engines/servers/postgres-server.ts'
import { importOf03, importOfPrevious } from './last-release.test-support.ts'
import {
  connect,
  dataOf,
  numberOf,
  paid,
  server,
  session,
  types,
  useServer,
} from './shared-postgres.test-support.ts'

describe.skipIf(postgresUnavailable() !== undefined)("an administrator's changes to PostgreSQL", () => {
  useServer()

  test('migratePostgres can wait for a dump, and fails if that lasts too long', async ({ skip }) => {
    await (await connect('dumped', await importOf03({ skip }))).close()
    const world = createNodeWorld({ dataFolder: '.' })
    const options = { url: server.url, schema: 'dumped' }
    const dump = await session('begin; lock dumped.meta in access share mode')
    await migratePostgres(world, options)
    await expect(migratePostgres(world, options, 0)).rejects.toMatchObject({ code: 'timeout' })
    const logger = Object.create(world.logger, { log: { value: () => void dump.query('rollback') } })
    await migratePostgres({ ...world, logger }, options, '10m')
    expect(await numberOf('select dumped.flushed_revision()')).toBeGreaterThanOrEqual(0)
  })

  test('queues and topics stay apart when sequences start again, as after logical replication', async () => {
    const { queues, topics } = await connect('moved')
    const transaction = await session('select')
    const fill = async (name: string) => {
      const [queue, topic] = [queues.open(name), topics.open(name, { partitions: 1 })]
      await Promise.all([queue.add(`${name} 1`), topic.publish(`${name} 1`)])
      await transaction.query('begin')
      for (const data of [`${name} 2`, `${name} 3`]) {
        await queue.add(data, { transaction })
        await topic.publish(data, { transaction })
        await transaction.query(
          `select setval(oid, 1, false) from pg_class where relkind = 'S' and relnamespace = 'moved'::regnamespace`,
        )
      }
      await transaction.query('commit')
    }
    await fill('old')
    await fill('new')
    for (const name of ['new', 'old']) {
      const expected = [1, 2, 3].map((number) => `${name} ${number}`)
      const ran: unknown[] = []
      queues.open(name).process(({ data }) => void ran.push(data))
      await expect.poll(() => ran).toEqual(expected)
      await expect
        .poll(() => dataOf(topics.open(name).read({ from: 'start', until: 'end' })))
        .toEqual(expected)
      await topics.open(name).remove()
    }
  })

  test('a copy skips its tokens, and gets a copy of the home but not the original', async () => {
    const urls = { store: await newDatabase(server), home: await newDatabase(server) }
    const options = { name: 'bank', only: ['actors', 'keys'] }
    const pay = async (at: typeof urls, ...ledger: number[]) => {
      await using bank = await Bank.open(at, options)
      await bank.pay(...ledger.slice(-1))
      return { stops: await bank.audit(() => ledger), token: await bank.token() }
    }
    await pay(urls, 1)
    const [main, east] = [dumpOf(urls.store), dumpOf(urls.home)]
    await query(urls.store, 'vacuum full althing.sessions')
    const original = await pay(urls, 1, 2)
    const alone = await pay({ ...urls, store: restore(await newDatabase(server), main) }, 1, 3)
    const both = await pay(
      { store: restore(await newDatabase(server), main), home: restore(await newDatabase(server), east) },
      1,
      4,
    )
    expect([original.stops, alone.stops, both.stops]).toEqual([[], ['actors'], []])
    expect([original.token < 1_000, alone.token > 1e10, both.token > alone.token + 1_000]).toEqual([
      true,
      true,
      true,
    ])
  })

  test('a stored origin from another database counts as a copy', async () => {
    await (await connect('sampled')).close()
    const sample =
      '{"copy": "a", "since": "2027-01-01T00:00:00+00:00", "origin": {"major": 15, "table": "1", "system": "7", "database": "5"}, "isSynchronous": false}'
    await server.query(`update sampled.sessions set reply = '${sample}' where used_at = 'infinity'`)
    expect((await (await connect('sampled')).raw.incarnation?.())?.copy).toHaveLength(36)
  })

  test('a running client notices a restore in place', async () => {
    const { store } = await connect('replaced')
    const saved = dumpOf(server.url, '-n', 'replaced')
    await store.put('lost', 1)
    await expect.poll(() => server.query('drop schema replaced cascade')).toEqual([])
    await expect(store.get('lost')).rejects.toMatchObject({ code: 'not-found' })
    restore(server.url, saved)
    expect(await store.put('new', 1)).toBeGreaterThan(1e10)
  })

  test('a restored dump of 0.3 skips its tokens, and its original does not', async ({ skip }) => {
    await (await connect('early', await importOf03({ skip }))).close()
    const copy = restore(await newDatabase(server), dumpOf(server.url, '-n', 'early'), '--single-transaction')
    await using restored = await current.open(`${copy}?schema=early`, { timeout: '2m' })
    expect(await restored.store.put('a', 1)).toBeGreaterThan(1e10)
    expect(await (await connect('early')).store.put('a', 1)).toBeLessThan(100)
  })

  test('a running client keeps the tokens of a store that is created again rising', async () => {
    const { store } = await connect('again')
    for (let i = 0; i < 5; i++) await store.put('lost', i)
    await expect.poll(() => server.query('drop schema again cascade')).toEqual([])
    await expect(store.get('lost')).rejects.toMatchObject({ code: 'not-found' })
    await connect('again')
    expect(await store.put('new', 1)).toBeGreaterThan(1e9)
  })

  test('a dump of 0.3 that was restored over the updated schema is refused after a write', async ({
    skip,
  }) => {
    await (await connect('cleaned', await importOf03({ skip }))).close()
    const saved = dumpOf(server.url, '-n', 'cleaned')
    await (await connect('cleaned')).close()
    expect(() => restore(server.url, saved, '--clean')).toThrow('errors ignored')
    await server.query(`select cleaned.apply_puts(gen_random_uuid(), 1, '{a}', '{7}')`)
    await expect(connect('cleaned')).rejects.toThrow('drop schema "cleaned" cascade')
  })

  test('an outbox keeps its order when its sequence starts again', async ({ onTestFinished }) => {
    const pool = new pg.Pool({ connectionString: server.url })
    onTestFinished(() => pool.end())
    const [{ transactions }, database] = [await connect('sent'), postgres(pool)]
    for (const data of [1, 2]) {
      const outbox = await transactions.outbox('orders', database, { table: 'unsent' })
      await database.transaction((client) => outbox.add(client, { topic: 'orders', data }))
      await pool.query(`select setval('unsent_seq_seq', 1, false)`)
    }
    expect(await numberOf('select max(seq) from unsent')).toBe(2)
  })

  test('a renamed schema is refused until it has its name again', async () => {
    await (await connect('tenant')).close()
    await server.query('alter schema tenant rename to archived')
    await expect(connect('archived')).rejects.toThrow('was created as tenant')
    await server.query('alter schema archived rename to tenant')
    await (await connect('tenant')).store.put('a', 1)
  })

  test('grants on each table reach the views, and allow no more than the tables do', async (context) => {
    await (await connect('listed')).store.put('a', 1)
    const urlOf = (username: string) =>
      Object.assign(new URL(server.url), { username, password: 'x', search: 'schema=listed' }).href
    const eachTable = (sql: string) =>
      server.query(`do $$ declare t text; begin
      for t in select 'listed.' || tablename from pg_tables where schemaname = 'listed' loop execute format('${sql}', t); end loop; end $$`)
    const grant = async (role: string, privileges: string) => {
      await server.query(`create role ${role} login password 'x'; grant usage on schema listed to ${role}`)
      await eachTable(`grant ${privileges} on %s to ${role}`)
    }
    await grant('auditor', 'select')
    await server.query('alter role auditor set default_transaction_read_only = on')
    await using early = await current.open(urlOf('auditor'), { timeout: '2m' })
    expect((await early.store.get('a'))?.value).toBe(1)
    await server.query('alter role auditor reset all')
    await grant('clerk', 'select, insert, update, delete')
    for (const { open } of [current, await importOfPrevious(context)]) {
      await using reader = await open(urlOf('auditor'), { timeout: '2m' })
      await using writer = await open(urlOf('clerk'), { timeout: '2m' })
      await writer.locks.with('l', ({ fence }) => writer.store.put('a', 2, { fence }))
      expect((await reader.store.get('a'))?.value).toBe(2)
      await expect(reader.store.put('a', 3)).rejects.toMatchObject({ code: 'permission-denied' })
    }
    await server.query('revoke all on listed.flushed from clerk')
    await expect(current.open(urlOf('clerk'))).rejects.toThrow('lacks privileges on flushed in')
    await eachTable('revoke all on %s from clerk')
    for (const view of ['meta', 'leases'])
      await expect(query(urlOf('clerk'), `table listed.${view}`)).rejects.toThrow('permission denied')
    // Before PostgreSQL 15, a view acts with its owner's privileges.
    await server.query('alter view listed.meta reset (security_invoker)')
    await grant('latecomer', 'all')
    await expect(current.open(urlOf('latecomer'))).rejects.toThrow('lacks privileges on meta in')
  })

  test('views and functions follow the tables to a new owner', async () => {
    await server.query(`create role giver login password 'x'; create role heir login password 'x';
      create schema given authorization giver; alter role giver set quote_all_identifiers = on; alter role heir set array_nulls = off`)
    const use = async (username: string) => {
      const url = Object.assign(new URL(server.url), { username, password: 'x', search: 'schema=given' })
      await using althing = await current.open(url.href, { timeout: '2m' })
      await althing.locks.with('l', ({ fence }) => althing.store.put('a', 1, { fence }))
      await Promise.all([althing.queues.open(username).add(1), althing.topics.open(username).publish(1)])
    }
    await use('giver')
    const eachTable = (sql: string) =>
      server.query(`do $$ declare t text; begin
      for t in select 'given.' || tablename from pg_tables where schemaname = 'given' loop execute format('${sql}', t); end loop; end $$`)
    const triggers = () =>
      server.query(
        `select pg_get_triggerdef(oid), tgenabled from pg_trigger where tgrelid::regclass::text ~ '^given' order by 1`,
      )
    await server.query("create role guest login password 'x'; grant usage on schema given to guest")
    await server.query('grant select, insert, update, delete on all tables in schema given to guest')
    await use('guest')
    const before = await triggers()
    await eachTable('alter schema given owner to heir; alter table %s owner to heir')
    await expect(use('guest')).rejects.toThrow('have a new owner')
    await use('heir')
    await use('guest')
    expect(await triggers()).toEqual(before)
    expect(
      await numberOf(`select cardinality(reloptions) from pg_class where oid = 'given.meta'::regclass`),
    ).toBe(1)
    await eachTable('alter schema given owner to giver; alter table %s owner to giver')
    await connect('given')
    await use('guest')
  })

  test.each([
    ['imported', 'set local session_replication_role = replica', ''],
    ['switched', '', 'set local role pg_monitor'],
  ])('a commit appends events and checks its job: %s', async (schema, before, after) => {
    const { topics, queues } = await connect(schema)
    const transaction = await session(`begin; ${before}`)
    const events = topics.events('e', { types })
    await events.append('a', paid(1), { expectedVersion: 0 })
    await events.append('a', paid(2), { expectedVersion: 1, transaction })
    await transaction.query(`${after}; commit`)
    expect(await dataOf(events.read('a'))).toEqual([1, 2])
    const queue = queues.open<boolean>('q')
    const ends: unknown[] = []
    queue.process(async (job) => {
      const own = await session(`begin; ${before}`)
      await job.complete(own)
      if (job.data) await queue.cancel(job.id)
      ends.push(
        await own.query(`${after}; commit`).then(
          () => 'committed',
          ({ code }) => code,
        ),
      )
    })
    for (const isCancelled of [false, true]) await queue.add(isCancelled)
    await expect.poll(() => ends).toEqual(['committed', 'AL001'])
  })
})
