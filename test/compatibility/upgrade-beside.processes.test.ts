// `althing upgrade` beside the other users of its database, and what must hold before and after it.
import { setTimeout as sleep } from 'node:timers/promises'
import { type Althing, open } from 'althing'
import { migratePostgres } from 'althing/engines'
import { upgradeStore } from 'althing/migration'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { decorated } from '../../src/core/base/decorated.ts'
import { PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { killAllChildren } from '../processes/support/child.ts'
import { eventually } from '../processes/support/eventually.ts'
import { althingCommand, connected, levelOf, openAtLevel1 } from './format-level.test-support.ts'

const patient = { timeout: '1m' } as const
const upgrade = ({ raw, world }: Althing, dryRun = false) => upgradeStore({ store: raw, world, dryRun })
const waiting = ({ workflows }: Althing) => workflows.open('wait', (workflow) => workflow.waitFor('go'))

afterAll(killAllChildren)

describe.skipIf(postgresUnavailable() !== undefined)('on PostgreSQL', () => {
  let server: PostgresServer
  let databases = 0
  beforeAll(async () => void (server = await PostgresServer.start()))
  afterAll(() => server.stop())

  async function emptyDatabase(): Promise<string> {
    const name = `beside${++databases}`
    await server.query(`create database ${name}`)
    return Object.assign(new URL(server.url), { pathname: `/${name}` }).href
  }

  /** The server fails this write if it waits for the store's lock for over two seconds. */
  async function probe(url: string): Promise<void> {
    await using sql = await connected(url)
    for (let i = 0; i < 10; i++)
      await sql.query(`set lock_timeout = '2s'; select pg_sleep(0.1);
        select pg_advisory_xact_lock(hashtextextended('"althing"_write', 0)); lock table keys in row exclusive mode`)
  }

  test('writes go on while another transaction holds a table, and a damaged run can be repaired', async () => {
    const url = await emptyDatabase()
    await using app = await openAtLevel1(url)
    await using holder = await connected(url)
    const [handle, key] = [waiting(app), '/althing/transactions/open/wait/a']
    await handle.start(null, { id: 'a' })
    await eventually('it waits', async () => (await handle.status('a')).steps.length === 1)
    await handle.close()
    const good = Buffer.from((await app.raw.range({ key })).kvs[0]?.value ?? [])
    await app.raw.txn({ then: [{ op: 'put', key, value: good.subarray(0, 20) }] })
    const dry = await althingCommand(url, ['upgrade', '--dry-run'])
    expect([dry.code, dry.out]).toEqual([1, expect.stringContaining(key)])

    await holder.query('begin; lock table keys in row exclusive mode')
    const raising = upgrade(app).catch((error: unknown) => error)
    await probe(url)
    expect(await levelOf(app)).toBeUndefined()
    await holder.query('commit')
    expect(await raising).toMatchObject({ code: 'corrupt' })

    await app.raw.txn({ then: [{ op: 'put', key, value: good }] })
    const added = app.raw.txn({ then: [{ op: 'put', key: `${key}2`, value: good }] })
    await expect(added).rejects.toMatchObject({ code: 'permission-denied' })
    await holder.query('begin; lock table runs in share mode')
    const moving = upgrade(app)
    await probe(url)
    await holder.query('commit')
    await moving
    await waiting(app).signal('a', 'go', 30)
    expect(await app.workflows.open('wait').result('a')).toBe(30)
  })

  test('a dry run names a publication, a taken name and a missing privilege, as the upgrade does', async () => {
    const url = await emptyDatabase()
    await using app = await openAtLevel1(url)
    await using sql = await connected(url)
    const bothFail = async (althing: Althing, text: string) => {
      expect((await upgrade(althing, true)).obstacles).toEqual([expect.stringContaining(text)])
      await expect(upgrade(althing)).rejects.toThrow(text)
      expect(await levelOf(app)).toBeUndefined()
    }
    await app.queues.open('mail').add(1)
    await sql.query(`create role plain login; grant usage on schema althing to plain;
      grant select, insert, update, delete on all tables in schema althing to plain`)
    await using plain = await open(Object.assign(new URL(url), { username: 'plain' }).href, patient)
    await bothFail(plain, 'permission denied')
    await sql.query('create table run_steps (id int)')
    await bothFail(app, '"run_steps" already exists')
    await sql.query('drop table run_steps; create publication named for table keys')
    expect((await upgrade(app, true)).obstacles).toEqual([])
    await sql.query('create publication everything for all tables')
    await bothFail(app, 'the publication everything,')
    await migratePostgres(app.world, { url })
    await upgrade(app)
    expect(await levelOf(app)).toEqual({ level: 2 })
  })

  test('large runs move in small transactions, and a batch that times out is repeated', async () => {
    const url = await emptyDatabase()
    await using app = await openAtLevel1(url)
    await using sql = await connected(url)
    const turns = app.workflows.open('turn', (workflow) => workflow.step('model', () => 'x'.repeat(800_000)))
    for (const id of 'abcde') await turns.run(null, { id })
    let failures = 1
    const store = decorated(app.raw, {
      range: (request, options) =>
        request.key.includes('/history/') && failures-- > 0
          ? app.raw.range(request, { signal: AbortSignal.abort() }).catch((error: Error) => {
              throw Object.assign(error, { code: 'timeout' })
            })
          : app.raw.range(request, options),
    })
    await upgradeStore({ store, world: app.world })
    const { rows } = await sql.query('select count(*)::int as runs from runs group by xmin::text')
    expect([failures < 0, Math.max(...rows.map(({ runs }) => runs as number)) <= 2]).toEqual([true, true])
    expect(await turns.result('e')).toHaveLength(800_000)
  })

  test('a transaction step can update 126 keys, before and after the upgrade', async () => {
    await using app = await openAtLevel1(await emptyDatabase())
    const interest = app.workflows.open('interest', (workflow) =>
      workflow.transaction(
        'credit',
        async (data) => {
          const names = Array.from({ length: 126 }, (_, i) => `balances/${i}`)
          await Promise.all(
            names.map(async (name) => data.put(name, ((await data.get<number>(name)) ?? 0) + 1)),
          )
        },
        { attempts: 1 },
      ),
    )
    await interest.run(null)
    await upgrade(app)
    await interest.run(null)
    expect((await app.store.get('balances/125'))?.value).toBe(2)
  })

  test.for([1, 2])('in tables, a new run does not pass those that wait for %i slots', async (concurrency) => {
    await using app = await open(await emptyDatabase(), patient)
    const [begun, gates] = [[] as number[], new Map<number, () => void>()]
    const step = (n: number) =>
      new Promise<void>((end) => void (begun.push(n), n < 0 ? end() : gates.set(n, end)))
    const events = app.workflows.open(
      'apply',
      (workflow, n: number) => workflow.step('write', () => step(n)),
      {
        concurrency,
      },
    )
    for (let i = 0; i < 3; i++) await events.run(-1)
    for (let n = 0; n < 6; n++) await events.start(n, { id: `${n}` })
    // A job that was claimed too early would go back to the queue meanwhile, and lose its turn.
    await sleep(600)
    for (let n = 0; n < 4; n++) {
      ;(await eventually('it begins', () => gates.get(n)))()
      // A slot is free from this end until the next claim returns.
      await events.result(`${n}`)
      await events.start(n + 6)
    }
    expect(begun.filter((n) => n >= 6)).toEqual([])
  })
})
