// Migrations, dumps, grants and poolers, on stores whose runs are in tables.
import { type Althing, open, reject } from 'althing'
import { migratePostgres, postgresMigrationSql } from 'althing/engines'
import { Migration } from 'althing/migration'
import { createNodeWorld } from 'althing/world'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { keys } from '../../src/blocks/workflows/adapters/keys/run-keys.ts'
import { runFormatOf } from '../../src/blocks/workflows/storage/run-tables.ts'
import { Service } from '../../src/core/block/service.ts'
import { prefixRange } from '../../src/core/base/bytes.ts'
import { decorated } from '../../src/core/base/decorated.ts'
import { commandOptions } from '../../src/core/contracts/format-level.ts'
import { openDumpSource } from '../../src/engines/postgres/dump-source.ts'
import { dump, newDatabase, restore } from '../engines/restore/incidents.ts'
import { asApplication, profiles, startHosted } from '../engines/servers/hosted-postgres.ts'
import { bouncerUnavailable, PgBouncer } from '../engines/servers/pg-bouncer.ts'
import { PostgresServer, postgresUnavailable, query } from '../engines/servers/postgres-server.ts'

const world = createNodeWorld({ dataFolder: '.' })
const large = 'x'.repeat(200_000)
const notes = ['c', 'a', 'b']

async function opened(url: string, options = {}): Promise<Althing> {
  const althing = await open(url, { timeout: '2m', ...options })
  onTestFinished(() => althing.close())
  return althing
}

/** Creates the schema without the tables of workflows, as earlier releases did. */
async function createWithoutRunTables(url: string): Promise<void> {
  await using command = await open(url, { timeout: '2m', ...commandOptions })
  await command.queues.open('mail').cancel('none')
  expect(await hasTables(url)).toBe(false)
}

const valueOf = async (url: string, expression: string) =>
  (await query(url, `select ${expression} as it`))[0]?.['it']
const runsIn = (url: string) => valueOf(url, '(select count(*)::int from althing.runs)')
const isRaised = (url: string) => valueOf(url, 'exists (select from althing.migrations where version = 1002)')
const hasTables = (url: string) => valueOf(url, `to_regclass('althing.runs') is not null`)

async function migrate(from: Althing, to: Althing, options: { replace?: true; seal?: string } = {}) {
  return await (await Migration.begin({ from: from.raw, to: to.raw, world, ...options })).cutOver()
}

/** The workflows of one application. `calls` lists the steps that have run in this process. */
function define(althing: Althing, isFixed: boolean) {
  const calls: string[] = []
  const order = althing.workflows.open('order', async (workflow, input: string) => {
    const step = (name: string, result: string) => workflow.step(name, () => (calls.push(name), result))
    if (workflow.id === 'done') return await step('echo', input)
    if (workflow.id === 'held')
      return await workflow.step('work', ({ signal }) =>
        isFixed ? 'worked' : new Promise<string>((_, stop) => signal.addEventListener('abort', stop)),
      )
    if (workflow.id === 'failed') {
      await workflow.waitFor('go')
      await workflow.step('pay', () => (isFixed ? 'paid' : Promise.reject(reject('declined'))))
      return String(await workflow.waitFor('note'))
    }
    const fence = await workflow.lock('stock')
    for (let i = 0; i < 20; i++) await step(`part ${i}`, 'y'.repeat(300))
    await (await workflow.waitForUpdate('ask')).reply('answer')
    await workflow.waitFor('go')
    await workflow.step('fenced', () => althing.store.put('stock', 1, { fence }).then(() => 0))
    const heard: unknown[] = []
    do heard.push(await workflow.waitFor('note'))
    while (heard.at(-1) !== 'end')
    return JSON.stringify(heard)
  })
  return { order, calls }
}

/** Leaves five runs, in the states whose data lies in different places. */
async function seed(althing: Althing): Promise<void> {
  const { order } = define(althing, false)
  await order.run(large, { id: 'done', tags: ['vip'] })
  await order.start('', { id: 'waiting' })
  await order.update('waiting', 'ask', 1, { key: 'question' })
  for (const [i, note] of notes.entries()) await order.signal('waiting', 'note', note, { key: `note ${i}` })
  await order.signalWithStart('waiting', 'note', 'attached', { input: large })
  await order.start('', { id: 'failed' })
  await order.signal('failed', 'note', 'kept')
  await order.signal('failed', 'go')
  await expect(order.result('failed')).rejects.toThrow('declined')
  await order.signal('failed', 'note', 'late').catch(() => {})
  const idle = althing.workflows.open('idle')
  await idle.start(undefined, { id: 'cancelled' })
  await idle.cancel('cancelled')
  await order.start('', { id: 'held' })
  await expect.poll(async () => (await order.status('held'))?.steps.length).toBe(1)
}

/** Finishes those runs. */
async function expectWhole(althing: Althing): Promise<void> {
  const found = async (by: object) => (await althing.workflows.search(by)).runs.map(({ id }) => id)
  expect(await found({ tags: ['vip'], order: 'newest' })).toEqual(['done'])
  expect(await found({ state: 'failed' })).toEqual(['failed'])
  const { order, calls } = define(althing, true)
  expect(await order.result('done')).toBe(large)
  expect(await order.result('held')).toBe('worked')
  expect(await order.update('waiting', 'ask', 1, { key: 'question' })).toBe('answer')
  await order.signal('waiting', 'note', 'again', { key: 'note 0' })
  await order.signal('waiting', 'note', 'end')
  await order.signal('waiting', 'go')
  expect(await order.result('waiting')).toBe(JSON.stringify([...notes, 'attached', 'end']))
  const { undecided } = await order.resume('failed', { dryRun: true })
  await order.resume('failed', { keep: undecided })
  expect(await order.result('failed')).toBe('kept')
  const idle = althing.workflows.open('idle', (workflow) => workflow.waitFor('never'))
  await expect(idle.result('cancelled')).rejects.toThrow('cancelled')
  expect(calls).toEqual([])
}

describe.skipIf(postgresUnavailable() !== undefined)("operations on PostgreSQL's tables of runs", () => {
  let server: PostgresServer
  beforeAll(async () => {
    server = await PostgresServer.start({ wal_level: 'logical' })
    await server.query(
      'create role app login; create role reader login; create role first login; create role second login',
    )
  })
  afterAll(() => server?.stop())

  async function seeded() {
    const url = await newDatabase(server)
    const althing = await opened(url)
    await seed(althing)
    return { url, althing }
  }

  test('a migration takes the runs out, seals them, and replaces them on the way back', async () => {
    const { url, althing } = await seeded()
    expect(await valueOf(url, `(select array_agg(id) from althing.runs where owner is not null)`)).toEqual([
      'held',
    ])
    const memory = await opened('memory:')
    const move = { from: althing.raw, to: memory.raw, world }
    expect((await Migration.plan(move)).runs).toBe(5)
    const part = await Migration.plan({ ...move, range: { key: 'a', end: 'b' } })
    expect([part.runs, part.stays]).toEqual([
      undefined,
      expect.arrayContaining(['5 workflow runs outside the prefix']),
    ])
    expect((await migrate(althing, memory, { seal: 'memory' })).runs).toBe(5)
    for (const table of ['runs', 'run_signals', 'run_receipts'])
      await expect(query(url, `delete from althing.${table}`)).rejects.toThrow('has moved to memory')
    await althing.close()
    await expectWhole(memory)

    await Service.drain(memory.workflows)
    const back = await opened(url)
    await migrate(memory, back, { replace: true })
    expect(await query(url, 'select id from althing.workflow_runs where is_open')).toEqual([])
    expect(await back.workflows.open('order').result('held')).toBe('worked')
  })

  test('an empty store on tables takes a migration, and refuses the keys of runs afterwards', async () => {
    const [{ althing }, url] = [await seeded(), await newDatabase(server)]
    const target = await opened(url)
    await migrate(althing, target)
    expect(await runsIn(url)).toBe(5)
    const put = { op: 'put', key: '/althing/transactions/open/a/b', value: new Uint8Array() } as const
    await expect(target.raw.txn({ then: [put] })).rejects.toThrow('use Althing 0.6')
    await expectWhole(target)
  })

  test('a migration finds the runs in both places during an upgrade, and leaves a new store on keys', async () => {
    const url = await newDatabase(server)
    const old = await opened(url, commandOptions)
    await old.workflows.open('echo', async (_, text: string) => text).run('in keys', { id: 'old' })
    await (await runFormatOf(old.raw))?.raise(false)
    await seed(await opened(url))
    const newUrl = await newDatabase(server)
    await migrate(old, await opened(newUrl, commandOptions))
    const target = await opened(newUrl)
    expect([await runsIn(url), await isRaised(newUrl)]).toEqual([5, false])
    expect(await target.workflows.open('echo').result('old')).toBe('in keys')
    await expectWhole(target)
  })

  test('a migration copies more runs, bytes and receipts than one page holds', async () => {
    const [source, target] = [await opened(await newDatabase(server)), await opened('memory:')]
    const idle = source.workflows.open<string, void>('idle')
    const ids = Array.from({ length: 130 }, (_, i) => `é ${i}`)
    await Promise.all(ids.map((id, i) => idle.start(i < 25 ? large : '', { id })))
    await Promise.all(ids.map((id) => idle.signal(id, 'go', 1, { key: id })))
    await migrate(source, target)
    for (const prefix of [keys.open, keys.mail, keys.sent])
      expect((await target.raw.range({ ...prefixRange(prefix), countOnly: true })).count, prefix).toBe(
        ids.length,
      )
  })

  test('a cut-over copies a run that has changed during its pass', async () => {
    const url = await newDatabase(server)
    const [source, target] = [await opened(url), await opened('memory:')]
    await source.workflows.open('idle').start(undefined, { id: '1' })
    let hasWritten = false
    const txn: typeof target.raw.txn = async (request) => {
      if (!hasWritten && request.then?.some(({ key }) => key.endsWith('/open/idle/1'))) {
        hasWritten = true
        await query(url, `update althing.runs set input = '"changed"', stamp = stamp + 1`)
      }
      return await target.raw.txn(request)
    }
    const to = decorated(target.raw, { txn })
    await (await Migration.begin({ from: source.raw, to, world })).cutOver()
    expect(await target.workflows.open('idle', async (_, text: string) => text).result('1')).toBe('changed')
  })

  test('a dump keeps the runs, the level and the triggers, with and without --clean', async () => {
    const { url, althing } = await seeded()
    // These are the arguments of `althing backup`. The first names the database.
    const source = await openDumpSource(world, url)
    const [call] = await source.snapshot()
    const saved = dump(url, ...(call?.args.slice(1) ?? []))
    await Promise.all([source.close(), althing.close()])
    const copy = restore(await newDatabase(server), saved, '--single-transaction')
    await query(url, 'delete from althing.runs')
    restore(url, saved, '--clean', '--single-transaction')
    for (const each of [copy, url]) {
      expect([await runsIn(each), await isRaised(each)]).toEqual([5, true])
      const triggers = `(select count(*)::int from pg_trigger where tgname in ('older_releases', 'level_stays'))`
      expect(await valueOf(each, triggers)).toBe(2)
      // The starter of the held run is gone.
      await query(each, `update althing.store_leases set expires_at = now()`)
    }
    await expectWhole(await opened(copy))
  })

  test('logical replication carries the runs and the level', { tags: 'long' }, async () => {
    const url = await newDatabase(server)
    const althing = await opened(url)
    const copy = restore(await newDatabase(server), dump(url, '--schema=althing', '--schema-only'))
    await query(url, 'create publication everything for all tables')
    await query(url, `select pg_create_logical_replication_slot('move', 'pgoutput')`)
    await query(
      copy,
      `create subscription move connection '${url}' publication everything with (create_slot = false)`,
    )
    await seed(althing)
    await query(url, 'update althing.store_leases set ttl_ms = ttl_ms + 7')
    const isCopied = `not exists (select from pg_subscription_rel where srsubstate <> 'r') and exists (select from althing.store_leases where ttl_ms % 10 = 7)`
    await expect.poll(() => valueOf(copy, isCopied)).toBe(true)
    await query(copy, 'drop subscription move')
    await query(copy, 'update althing.store_leases set expires_at = now()')
    await expectWhole(await opened(copy))
    expect([await runsIn(copy), await isRaised(copy)]).toEqual([5, true])
  })

  test('runs from before the restore of an older dump do not come back at the next upgrade', async () => {
    const url = await newDatabase(server)
    await createWithoutRunTables(url)
    const saved = dump(url, '--schema=althing')
    const althing = await opened(url)
    await althing.workflows.open('idle').start(undefined, { id: '1' })
    await althing.close()
    expect(() => restore(url, saved, '--clean')).toThrow('cannot drop schema')
    expect([await runsIn(url), await isRaised(url)]).toEqual([1, false])
    await opened(url)
    expect([await runsIn(url), await isRaised(url)]).toEqual([0, true])
  })

  test('the views and the raise follow the tables to a new owner', async () => {
    const url = await newDatabase(server)
    const as = (role: string) => url.replace('postgres@', `${role}@`)
    await query(url, 'create schema althing authorization first')
    await migratePostgres(world, { url: as('first') })
    const tables = await query(url, `select tablename from pg_tables where schemaname = 'althing'`)
    const changes = tables.map(({ tablename }) => `alter table althing.${String(tablename)} owner to second;`)
    await query(url, `alter schema althing owner to second; ${changes.join('')}`)
    await (await opened(as('second'))).workflows.open('idle').start(undefined, { id: '1' })
    expect(await query(as('second'), 'select id from althing.workflow_runs')).toEqual([{ id: '1' }])
  })

  test('migratePostgres and its script add the tables, and never raise the level', async () => {
    const [url, scripted] = [await newDatabase(server), await newDatabase(server)]
    await migratePostgres(world, { url })
    await query(scripted, await postgresMigrationSql(world, { url: scripted }))
    for (const each of [url, scripted]) {
      expect([await hasTables(each), await isRaised(each)]).toEqual([true, false])
      expect(await postgresMigrationSql(world, { url: each })).toBe('')
    }
    await query(url, 'comment on function althing.commit_runs is null')
    expect(await postgresMigrationSql(world, { url })).toContain('commit_runs')
    await migratePostgres(world, { url })
    expect(await postgresMigrationSql(world, { url })).toBe('')

    const pool = new pg.Pool({ connectionString: scripted })
    onTestFinished(() => pool.end())
    await (await open({ pool, migrate: false }, { timeout: '2m' })).close()
    expect(await isRaised(scripted)).toBe(true)
  })

  test.for(['before', 'after'] as const)(
    'roles work on tables that were made %s their grants',
    async (when) => {
      const url = await newDatabase(server)
      await query(url, 'alter default privileges revoke execute on functions from public')
      await (when === 'before' ? migratePostgres(world, { url }) : createWithoutRunTables(url))
      await query(
        url,
        `grant usage on schema althing to app, reader; grant execute on all routines in schema althing to app, reader;
      grant select, insert, update, delete on all tables in schema althing to app; grant select on all tables in schema althing to reader`,
      )
      const reader = await opened(url.replace('postgres@', 'reader@'))
      expect(await isRaised(url)).toBe(false)
      const app = await opened(asApplication(url))
      expect(await isRaised(url)).toBe(when === 'before')
      await (await runFormatOf((await opened(url, commandOptions)).raw))?.raise(false)

      const order = app.workflows.open('order', (workflow) => workflow.waitFor('go'))
      await order.start(undefined, { id: '1', tags: ['vip'] })
      const seen = reader.workflows.open('order')
      expect(await seen.status('1')).toMatchObject({ id: '1' })
      expect((await reader.workflows.search({ tags: ['vip'] })).runs).toHaveLength(1)
      const result = seen.result('1')
      await expect(seen.signal('1', 'go', 'forged')).rejects.toMatchObject({ code: 'permission-denied' })
      await order.signal('1', 'go', 'gone')
      expect([await result, await runsIn(url)]).toEqual(['gone', 1])
    },
  )

  /** One client runs the workflows, and another starts, signals and awaits them. */
  async function expectRuns(url: string, direct: string): Promise<void> {
    const [worker, caller] = [await opened(url), await opened(url)]
    const own = worker.workflows.open(
      'order',
      async (workflow, n: number) =>
        n + (await workflow.step('double', () => n)) + Number(await workflow.waitFor('go')),
    )
    const numbers = Array.from({ length: 20 }, (_, i) => i)
    const remote = caller.workflows.open<number, number>('order')
    const results = numbers.map(async (n) => {
      await (n % 2 === 0 ? own : remote).start(n, { id: `${n}` })
      const result = remote.result(`${n}`)
      await remote.signal(`${n}`, 'go', 1)
      return await result
    })
    expect(await Promise.all(results)).toEqual(numbers.map((n) => 2 * n + 1))
    expect(await runsIn(direct)).toBe(numbers.length)
  }

  test.skipIf(bouncerUnavailable())('runs, signals and results pass a transaction pooler', async () => {
    const bouncer = await PgBouncer.start(server, 'pool_mode = transaction')
    onTestFinished(() => bouncer.stop())
    await expectRuns(bouncer.url, server.url)
  })

  test('each client keeps to four connections', async () => {
    const url = await newDatabase(server)
    await expectRuns(url, url)
    const open = `(select count(*)::int from pg_stat_activity where datname = current_database() and pid <> pg_backend_pid() and backend_type = 'client backend')`
    await expect.poll(() => valueOf(url, open)).toBeLessThanOrEqual(2 * 4)
  })

  test.skipIf(bouncerUnavailable()).for(Object.entries(profiles))(
    'runs, signals and results work on %s',
    { tags: 'long' },
    async ([, profile]) => {
      const hosted = await startHosted(profile)
      onTestFinished(hosted.stop)
      await expectRuns(hosted.url, hosted.server.url)
    },
  )
})
