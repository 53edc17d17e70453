// `althing upgrade`, and who decides a PostgreSQL store's format level.
import { type Althing, open } from 'althing'
import { upgradeStore } from 'althing/migration'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { commandOptions } from '../../src/core/contracts/format-level.ts'
import { importOf, importOfPrevious } from '../conformance/last-release.test-support.ts'
import { PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { Child, killAllChildren } from '../processes/support/child.ts'
import { eventually, within } from '../processes/support/eventually.ts'
import { althingCommand, connected, levelOf, openAtLevel1 } from './format-level.test-support.ts'

const patient = { timeout: '1m' } as const
const upgrade = ({ raw, world }: Althing) => upgradeStore({ store: raw, world })
const waiting = ({ workflows }: Althing) => workflows.open('wait', (workflow) => workflow.waitFor('go'))

afterAll(killAllChildren)

test('other engines have nothing to upgrade', async () => {
  const { code, out } = await althingCommand('memory:', ['upgrade'])
  expect([code, out]).toEqual([0, 'Nothing to do: format level 1 is the newest for this engine.'])
})

describe.skipIf(postgresUnavailable() !== undefined)('on PostgreSQL', () => {
  let server: PostgresServer
  let databases = 0
  beforeAll(async () => void (server = await PostgresServer.start()))
  afterAll(() => server.stop())

  async function emptyDatabase(): Promise<string> {
    const name = `level${++databases}`
    await server.query(`create database ${name}`)
    return Object.assign(new URL(server.url), { pathname: `/${name}` }).href
  }

  test('commands and a console leave the level of an empty database to the application', async () => {
    const url = await emptyDatabase()
    const none = await althingCommand(url, ['upgrade', '--dry-run'])
    expect(none.err).toContain('no store to upgrade')
    await using sql = await connected(url)
    expect((await sql.query(`select from pg_tables where tablename = 'keys'`)).rowCount).toBe(0)

    const web = Child.command(['console', '--json', '--listen', '127.0.0.1:0', '--url', url])
    const { url: address } = await web.event({ event: 'ready' })
    for (const path of ['workflows', 'queues', 'health']) await fetch(`${address as string}api/v1/${path}`)
    for (const args of [['workflows', 'list'], ['doctor']])
      expect((await althingCommand(url, args)).code).toBe(0)
    await using bystander = await open(url, { ...patient, ...commandOptions })
    const evaluator = { key: '/althing/alerts/evaluator' }
    await eventually('the console writes', async () => (await bystander.raw.range(evaluator)).count > 0)
    expect(await levelOf(bystander)).toBeUndefined()

    await using app = await open(url, patient)
    expect(await levelOf(app)).toEqual({ level: 2 })
    await web.kill()
    await bystander.workflows.open('one', (workflow) => workflow.step('only', () => 1)).run(null, { id: 'a' })
    expect((await sql.query('select from runs')).rowCount).toBe(1)
  })

  test('a dry run changes nothing, and a damaged run is named and holds up no other', async () => {
    const url = await emptyDatabase()
    await using app = await openAtLevel1(url)
    const handle = waiting(app)
    for (const id of ['a', 'b', 'c']) await handle.start(null, { id })
    const newest = { name: 'wait', order: 'newest', limit: 2 } as const
    const { cursor } = await app.workflows.search(newest)
    const key = '/althing/transactions/ended/wait/bad'
    await app.raw.txn({ then: [{ op: 'put', key, value: Buffer.from('{"cut') }] })
    const doctor = async () => {
      const { findings } = JSON.parse((await althingCommand(url, ['doctor', '--json'])).out)
      return (findings as { subject?: string }[]).filter(({ subject }) => subject === 'format level')
    }
    expect(await doctor()).toMatchObject([{ severity: 'ok', command: 'althing upgrade' }])

    const dry = await althingCommand(url, ['upgrade', '--dry-run', '--json'])
    expect(JSON.parse(dry.out)).toMatchObject({ from: 1, to: 2, steps: [{ count: 4 }], obstacles: [] })
    await using sql = await connected(url)
    expect((await sql.query(`select from pg_tables where tablename = 'runs'`)).rowCount).toBe(0)

    await expect(upgrade(app)).rejects.toMatchObject({
      code: 'corrupt',
      message: expect.stringContaining(key),
    })
    expect((await sql.query('select from runs')).rowCount).toBe(3)
    expect(await doctor()).toMatchObject([
      { severity: 'warning', isAdvisory: true, message: expect.stringContaining('left to move: 1') },
    ])
    await handle.signal('a', 'go', 1)
    expect(await handle.result('a')).toBe(1)

    expect((await althingCommand(url, ['del', key, '--force'])).code).toBe(0)
    const rest = await althingCommand(url, ['upgrade'])
    expect([rest.code, rest.out]).toEqual([0, expect.stringContaining('format level 2 now')])
    expect(await levelOf(app)).toEqual({ level: 2 })
    expect((await app.workflows.search({ ...newest, cursor })).runs).toMatchObject([{ id: 'a' }])
    expect(await upgrade(app)).toMatchObject({ from: 2, to: 2, steps: [] })
  })

  test('the previous release works beside this one before and after the upgrade', async (context) => {
    const url = await emptyDatabase()
    await using old = await (await importOfPrevious(context)).open(url, patient)
    const handle = waiting(old)
    for (const id of ['before', 'after']) await handle.start(null, { id })
    await using app = await open(url, patient)
    const own = app.workflows.open('wait')
    await own.signal('before', 'go', 1)
    expect([await own.result('before'), await levelOf(app)]).toEqual([1, undefined])
    await upgrade(app)
    await own.signal('after', 'go', 2)
    expect([await handle.result('after'), await levelOf(app)]).toEqual([2, { level: 2 }])
  })

  test('a worker of 0.5 delays the upgrade, and that release is refused afterwards', {
    tags: 'long',
  }, async (context) => {
    const url = await emptyDatabase()
    const { open: openOld } = await importOf('3928da52', context)
    await using old = await openOld(url, patient)
    const handle = old.workflows.open('wait')
    await handle.start(null, { id: 'waits' })
    await using app = await open(url, patient)
    const worker = old.queues.open('mail').process(() => {})
    const dry = await eventually('the worker is listed', async () => {
      const run = await althingCommand(url, ['upgrade', '--dry-run'])
      return run.code === 1 && run
    })
    expect(dry.out).toContain(`process ${process.pid} (0.5.0). Follow "Upgrade from an older release"`)
    await expect(upgrade(app)).rejects.toMatchObject({ code: 'incompatible-peer', outcome: 'none' })
    expect(await levelOf(app)).toBeUndefined()
    await worker.close()
    await eventually('the upgrade', () => upgrade(app))

    await expect(openOld(url, patient)).rejects.toMatchObject({ code: 'incompatible-peer' })
    const calls = {
      start: () => handle.start(null, { id: 'new' }),
      status: () => handle.status('waits'),
      signal: () => handle.signal('waits', 'go', 0),
      terminate: () => handle.terminate('waits'),
      search: () => old.workflows.search({}),
    }
    for (const [name, call] of Object.entries(calls))
      await expect
        .soft(within(name, call() as Promise<unknown>), name)
        .rejects.toMatchObject({ code: 'permission-denied' })
    const own = waiting(app)
    await own.signal('waits', 'go', 2)
    expect(await own.result('waits')).toBe(2)
  })
})
