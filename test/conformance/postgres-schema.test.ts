import * as current from 'althing'
import * as engines from 'althing/engines'
import { Queue } from 'althing/bullmq'
import { createNodeWorld } from 'althing/world'
import pg from 'pg'
import { beforeAll, describe, expect, test, type TestContext } from 'vitest'
import { newestRelease, releaseHistory } from '../compatibility/release-history.ts'
import { inspectBackends } from '../../src/engines/postgres/inspect-backends.ts'
import { sealing } from '../../src/engines/postgres/sql/sealing.ts'
import { dump, newDatabase, restore } from '../engines/restore/incidents.ts'
import { postgresUnavailable, query } from '../engines/servers/postgres-server.ts'
import { effort } from '../levels/level.ts'
import { importOf, importOfPrevious, topicOf } from './last-release.test-support.ts'
import { connect, dataOf, paid, server, types, useServer } from './shared-postgres.test-support.ts'

const world = createNodeWorld({ dataFolder: '.' })
const release04 = '5f4eb5b7'
const commits = new Set([
  ...releaseHistory.filter(({ version }) => version).map(({ commit }) => commit),
  release04,
])
const timeout = '2m'

/** Each dump has a random key in its commands for `psql`. Comments change no function, and an upgrade leaves the old ones. */
const schemaOf = (url: string): string =>
  String(dump(url, '-Fp', '--schema-only')).replaceAll(
    /^(\\| *--|COMMENT ON TABLE \S*migrations ).*\n|^\n/gm,
    '',
  )

async function migrated(url: string, { migratePostgres } = engines): Promise<string> {
  await migratePostgres(world, { url, timeoutMs: 120_000 })
  return url
}

async function use(url: string, { open } = current): Promise<void> {
  await using althing = await open(url, { timeout })
  await althing.locks.with('l', () => althing.store.put('a', 1))
  const queue = althing.queues.open<number>('q')
  const ran: number[] = []
  queue.process(({ data }) => void ran.push(data))
  await queue.add(7)
  await expect.poll(() => ran).toContain(7)
}

async function useBlocks({ topics, queues, workflows }: current.Althing, name: string): Promise<void> {
  await topics.open(name).publish(1)
  expect(await dataOf(topics.open(name).read({ until: 'end' }))).toEqual([1])
  await topics.events(`${name}-events`, { types }).append('a', paid(1), { expectedVersion: 0 })
  expect(await dataOf(topics.events(`${name}-events`, { types }).read('a'))).toEqual([1])
  expect(await workflows.open(name, (workflow, n: number) => workflow.step('s', () => n)).run(2)).toBe(2)
  const ran: unknown[] = []
  queues.open(name).process(({ data }) => void ran.push(data))
  for (const n of [1, 2, 3]) await queues.open(name).add(n)
  await expect.poll(() => ran).toEqual([1, 2, 3])
}

async function fill(url: string, name: string, { open } = current): Promise<void> {
  await using althing = await open(url, { timeout })
  await althing.store.put('from', name)
  const { lease } = await althing.raw.grantLease({ ttlMs: name === 'production' ? 3_600_000 : 600_000 })
  await althing.raw.txn({ then: [{ op: 'put', key: name, value: new Uint8Array(1), lease }] })
  for (const each of [name, 'both']) {
    await althing.queues.open(each).add(name)
    await topicOf(althing, each).publish(name)
  }
}

describe.skipIf(postgresUnavailable() !== undefined)("PostgreSQL's schema", () => {
  useServer()
  let fresh: string
  beforeAll(async () => void (fresh = schemaOf(await migrated(await newDatabase(server)))))
  const createdBy = async (commit: string, context: TestContext) =>
    migrated(await newDatabase(server), await importOf(commit, context, 'engines'))

  for (const commit of commits) {
    const tags = commit === newestRelease.commit ? [] : ['long' as const]

    test(`equals a new one after an upgrade from ${commit}`, { tags }, async (context) => {
      const url = await migrated(await createdBy(commit, context))
      expect(schemaOf(url), 'a changed function needs a higher functionsVersion').toBe(fresh)
      await use(url)
    })
  }

  test('stays as it is when the previous release uses it', async (context) => {
    const url = await migrated(await newDatabase(server))
    await migrated(url, await importOfPrevious(context, 'engines'))
    await use(url, await importOfPrevious(context))
    expect(schemaOf(url)).toBe(fresh)
  })

  test("lets the previous release add its blocks' tables to a new store", async (context) => {
    const [url, own] = [await newDatabase(server), await newDatabase(server)]
    for (const each of [url, own]) await (await current.open(each, { timeout })).close()
    await migrated(url, await importOfPrevious(context, 'engines'))
    await use(url, await importOfPrevious(context))
    expect(schemaOf(await migrated(url))).toBe(schemaOf(await migrated(own)))
  })

  test.for(effort([release04], ['90648135', release04]))(
    'gives way to pg_restore --clean of a dump of %s',
    async (commit, context) => {
      const [production, laptop] = [
        await createdBy(commit, context),
        // Without a setting, it creates no tables of workflows.
        await createdBy(newestRelease.commit, context),
      ]
      await fill(production, 'production', await importOf(commit, context))
      await fill(laptop, 'laptop', await importOfPrevious(context))
      const clean = () => restore(laptop, dump(production), '--clean')
      if (commit === release04) clean()
      else expect(clean).toThrow('errors ignored')

      await using althing = await current.open(laptop, { timeout })
      const { store, raw, queues, topics } = althing
      expect([(await store.get('from'))?.value, (await raw.range({ key: 'laptop' })).count]).toEqual([
        'production',
        0,
      ])
      expect(await raw.leases()).toMatchObject([{ keys: ['production'], ttlMs: 3_600_000 }])
      expect(await store.put('new', 1)).toBeGreaterThan(1e10)
      const ran: unknown[] = []
      for (const name of ['laptop', 'both']) queues.open(name).process(({ data }) => void ran.push(data))
      await queues.open('both').add('new')
      await expect.poll(() => ran).toEqual(['production', 'new'])
      await topics.open('both').publish('new')
      expect(await dataOf(topics.open('both').read({ until: 'end' }))).toEqual(['production', 'new'])
      expect(schemaOf(await migrated(laptop))).toBe(fresh)
    },
  )

  test('with workflows in tables, takes the data of a dump without them, although pg_restore --clean reports errors', async (context) => {
    const [production, laptop] = [await newDatabase(server), await newDatabase(server)]
    const begin = async (url: string, id: string, { open } = current) => {
      await using althing = await open(url, { timeout })
      await althing.workflows.open('order').start(id, { id })
    }
    await begin(production, 'production', await importOfPrevious(context))
    await begin(laptop, 'laptop')
    expect(() => restore(laptop, dump(production), '--clean')).toThrow('errors ignored')

    await using althing = await current.open(laptop, { timeout })
    const orders = althing.workflows.open('order', (workflow, id: string) => workflow.step('s', () => id))
    expect([await orders.result('production'), await orders.run('new')]).toEqual(['production', 'new'])
    expect((await althing.workflows.search({})).runs.map(({ id }) => id)).not.toContain('laptop')
  })

  test('keeps its history when tokens skip, and skips job numbers only after a proven restore', async () => {
    const write = async (url: string) => {
      await using connection = await current.open(url, { timeout })
      const queue = new Queue('mails', { connection })
      const { id } = await queue.add('welcome', {})
      await queue.close()
      const revisions: number[] = []
      for (let i = 0; i < 20; i++) revisions.push(await connection.store.put('a', i))
      return { id, revisions }
    }
    const original = await newDatabase(server)
    const before = await write(original)
    const copy = restore(await newDatabase(server), dump(original))
    const after = await write(copy)
    expect([before.id, Number(after.id) > 1e10, after.revisions[0]! > 1e10]).toEqual(['1', true, true])
    const movedBy03 = restore(await newDatabase(server), dump(original))
    await query(movedBy03, `update althing.sessions set reply = reply - 'origin' where reply ? 'origin'`)
    const upgraded = await write(movedBy03)
    expect([upgraded.id, upgraded.revisions[0]! > 1e10]).toEqual(['2', true])
    const keptOf = async (count: number) => {
      await query(copy, `select althing.mark_and_compact(${count}, 0)`)
      return (
        await query(
          copy,
          'select distinct h.revision from althing.history h, althing.meta where h.revision > compact_revision',
        )
      ).length
    }
    expect([(await keptOf(1_000)) >= 40, await keptOf(30), await keptOf(5)]).toEqual([true, 30, 5])
  })

  test('is the same from the printed SQL, and printing changes nothing', async (context) => {
    for (const url of [await newDatabase(server), await createdBy('90648135', context)]) {
      const before = schemaOf(url)
      const sql = await engines.postgresMigrationSql(world, { url })
      expect(schemaOf(url)).toBe(before)
      await query(url, sql)
      expect(schemaOf(url)).toBe(fresh)
      expect(await engines.postgresMigrationSql(world, { url })).toBe('')
    }
  })

  test("keeps a later release's functions, and the application's own", async () => {
    const url = await migrated(await newDatabase(server))
    await query(url, `comment on function althing.keep_alive is 'Version 99 of Althing''s functions'`)
    expect(await engines.postgresMigrationSql(world, { url })).toBe('')
    await query(url, 'create function public.now_ms() returns bigint language sql as $$ select 1 $$')
    await expect(engines.migratePostgres(world, { url, schema: 'public' })).rejects.toMatchObject({
      code: 'conflict',
    })
  })

  test('keeps the seal of a log through an upgrade, until it is lifted', async (context) => {
    await using older = await connect('sealed', await importOf(release04, context))
    await topicOf(older, 't').publish(1)
    await older.close()
    await server.query(sealing('"sealed"', 'log', 'topics moved'))
    expect(await dataOf((await connect('sealed')).topics.open('t').read({ until: 'end' }))).toEqual([1])
    const readBeyond = () => server.query(`select from sealed.log_read('t', 0, 99, 1)`)
    await expect(readBeyond()).rejects.toThrow('topics moved')
    await server.query(sealing('"sealed"', 'log', undefined))
    expect(await readBeyond()).toHaveLength(1)
  })

  test.for(effort(['published'], ['published', 'locked', 'of another role']))(
    'of 0.3 gets its first queues and topics while it is %s',
    async (obstacle, context) => {
      const admin = await newDatabase(server)
      await (await (await importOf<typeof current>('90648135', context)).open(admin, { timeout })).close()
      const isOwner = obstacle !== 'of another role'
      const url = isOwner
        ? admin
        : Object.assign(new URL(admin), { username: 'guest', password: 'guest' }).href
      const other = new pg.Client(admin)
      await other.connect()
      context.onTestFinished(() => other.end())
      if (obstacle === 'published') await other.query('create publication p for table althing.meta')
      else if (isOwner) await other.query('begin; lock althing.meta in access share mode')
      else
        await other.query(`create role guest login password 'guest'; grant all on schema althing to guest;
          grant select, insert, update, delete on all tables in schema althing to guest`)

      await using althing = await current.open(url, { timeout })
      await useBlocks(althing, 'before')
      const tables = `select from pg_tables where tablename in ('store_head', 'jobs')`
      expect(await query(admin, tables)).toHaveLength(isOwner ? 1 : 0)
      const installed = schemaOf(admin)
      const missing = [...fresh.matchAll(/^CREATE (?:FUNCTION|TABLE) althing\.(\w+)/gm)]
        .filter(([head]) => !new RegExp(`${head}\\b`).test(installed))
        .map(([, name]) => `\\b${name}\\(|"\\.${name}\\b`)
      expect(installed.match(new RegExp(missing.join('|'), 'g'))).toBeNull()

      await other.query('rollback')
      await using older = await (await importOfPrevious(context)).open(url, { timeout })
      await useBlocks(older, 'older')
      await useBlocks(althing, 'beside')
      await other.query('drop publication if exists p')
      await migrated(admin)
      await useBlocks(althing, 'after')
      if (isOwner) expect(schemaOf(admin)).toBe(fresh)
    },
  )

  test('grants what 0.4 did, and keeps what an administrator has revoked', async (context) => {
    const rightsOf = (url: string) =>
      query(
        url,
        `select concat_ws(' ', proname, prosecdef, has_function_privilege('public', oid, 'execute')) as rights
        from pg_proc where pronamespace = 'althing'::regnamespace order by 1`,
      )
    const [older, newer] = [await newDatabase(server), await newDatabase(server)]
    for (const url of [older, newer])
      await query(url, 'alter default privileges revoke execute on functions from public')
    await migrated(older, await importOf(release04, context, 'engines'))
    expect(await rightsOf(await migrated(newer))).toEqual(
      expect.arrayContaining([...(await rightsOf(older))]),
    )

    await query(older, 'revoke execute on all routines in schema althing from public')
    const revoked = await rightsOf(older)
    expect(await rightsOf(await migrated(older))).toEqual(expect.arrayContaining([...revoked]))
    await query(
      older,
      'create role adder; grant usage on schema althing to adder; grant insert on all tables in schema althing to adder',
    )
    await query(older, `insert into althing.store_leases values (1, 1000, 'infinity')`)
    await expect(
      query(older, 'set role adder; insert into althing.leases values (1, 0, now())'),
    ).rejects.toMatchObject({ code: '42501' })
  })

  test('does not take a statement for gone when its lookup is refused', async () => {
    const url = await newDatabase(server)
    await query(
      url,
      `create role blind login password 'blind'; revoke select on pg_stat_activity from public`,
    )
    const statesAt = (connectionString: string) =>
      inspectBackends(
        world,
        new pg.Pool({ connectionString }),
        [{ id: 1, text: 'select nothing', ageMs: 0 }],
        new AbortController().signal,
      )
    const blind = Object.assign(new URL(url), { username: 'blind', password: 'blind' }).href
    await expect.poll(() => statesAt(url)).toEqual(['gone'])
    await expect.poll(() => statesAt(blind)).toEqual(['unknown'])
  })
})
