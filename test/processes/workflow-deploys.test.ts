// Versions, facts, tags and restarts on PostgreSQL's tables, beside the last release and through the command.
import { open } from 'althing'
import type { WorkflowContext } from 'althing/workflows'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { althingCommand } from '../compatibility/format-level.test-support.ts'
import { importOfPrevious } from '../conformance/last-release.test-support.ts'
import { PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { bookingAt } from './fixtures/booking-workflow.ts'
import { fixture } from './support/child.ts'
import { eventually } from './support/eventually.ts'

describe.skipIf(postgresUnavailable() !== undefined)('on PostgreSQL', () => {
  let server: PostgresServer
  let stores = 0
  const lines: string[] = []
  const options = {
    timeout: '1m',
    logger: { log: (_: string, message: string) => void lines.push(message) },
  } as const
  const emptyStore = () => `${server.url}?schema=store${++stores}`
  beforeAll(async () => void (server = await PostgresServer.start()))
  afterAll(() => server.stop())

  test('a run of the last release ends on its version, and that release leaves a versioned run alone', async (context) => {
    const url = emptyStore()
    await using old = await (await importOfPrevious(context)).open(url, { ...options, compatibility: '0.7' })
    await using althing = await open(url, options)
    const before = old.workflows.open('booking', bookingAt(100))
    for (const id of ['kept', 'changed']) await before.start(2, { id })
    for (const id of ['kept', 'changed'])
      await eventually('it waits', async () => (await before.status(id)).openSteps[0] === 'arrived')

    await althing.workflows.open('booking', undefined, { version: 2 }).start(2, { id: 'new' })
    await eventually('the old worker leaves it', () => lines.some((line) => line.includes('leaving it')))
    expect((await before.status('new')).steps).toEqual([])
    await before.close()

    const careless = althing.workflows.open('booking', bookingAt(150))
    await careless.signal('changed', 'arrived')
    await eventually('it parks', async () =>
      (await careless.status('changed')).parked?.includes('from 200 to 300'),
    )
    const bookings = althing.workflows.open('booking', bookingAt(150), {
      version: 2,
      earlier: { 1: bookingAt(100) },
      replace: true,
    })
    await bookings.retry('changed')
    for (const id of ['kept', 'new']) await bookings.signal(id, 'arrived')
    expect(await Promise.all(['kept', 'changed', 'new'].map((id) => bookings.result(id)))).toEqual([
      200, 200, 300,
    ])
  })

  test('the command sends an update, once for each key, and a cleanup changes the tags', async () => {
    const url = emptyStore()
    await using althing = await open(url, options)
    const counters = althing.workflows.open('counter', async (workflow) => {
      let total = 0
      workflow.defer('close', () => workflow.setTags(['closed']))
      workflow.onUpdate<number>('add', (more) => ({ total: (total += more) }), {
        validate: (more) => more > 0,
      })
      await workflow.waitFor('end')
    })
    await counters.start(null, { id: '1' })
    const add = (value: string) =>
      althingCommand(url, ['workflows', 'update', 'counter', '1', 'add', '--value', value, '--key', 'a'])
    expect((await add('0')).code).toBe(1)
    expect([(await add('2')).out, (await add('2')).out]).toEqual(['{"total":2}', '{"total":2}'])
    await counters.cancel('1')
    await eventually('it has ended with the tag', async () => {
      const { runs } = await althing.workflows.search({ tags: ['closed'] })
      return runs[0]?.runState === 'cancelled'
    })
  })

  test('the check, doctor, upgrade and accept work from the command', async () => {
    const url = emptyStore()
    const command = async (...args: string[]) => await althingCommand(url, args)
    await using althing = await open(url, options)
    const define = (cents: number, version?: number) =>
      althing.workflows.open('booking', bookingAt(cents), { version, replace: true })
    for (const [id, cents, version] of [
      ['a', 100, 2],
      ['b', 120, 3],
    ] as const) {
      const bookings = define(cents, version)
      await bookings.start(2, { id })
      await eventually('it waits', async () => (await bookings.status(id)).openSteps[0] === 'arrived')
    }
    const { code, out } = await command('workflows', 'check', fixture('versioned-service'))
    expect([code, ...out.split('\n').slice(0, 4)]).toEqual([
      1,
      expect.stringContaining('booking: the replay changes cents in the published state from 240 to 300'),
      '  b',
      'booking: version 1 is needed by no open run, and can go',
      'booking: version 2 is needed by 1 open run',
    ])

    await define(100, 3).close()
    const bookings = define(100, 3)
    expect((await command('doctor')).out).toContain(
      "runs of version 2, such as 'a', but no process has that version",
    )
    expect((await command('workflows', 'upgrade', 'booking', 'a')).out).toBe('moved from version 2 to 3')
    expect((await command('doctor')).out).not.toContain('no process has that version')

    await bookings.cancel('b')
    await eventually(
      'the rollback parks',
      async () => (await althing.workflows.search({ state: 'parked', error: 'from 240' })).runs.length > 0,
    )
    expect((await command('workflows', 'bulk', 'accept', 'parked')).out).toContain('accepted for 1')
    await expect(bookings.result('b')).rejects.toThrow('cancelled')
  })

  test('tags change in a long run, which keeps its steps and messages through a restart', async () => {
    await using althing = await open(emptyStore(), options)
    const orders = althing.workflows.open('order', async (workflow: WorkflowContext) => {
      const notes: string[] = []
      workflow.onUpdate<string>('note', (note) => notes.push(note))
      for (let i = 0; i < 30; i++) await workflow.step('fill', () => 'x'.repeat(2_000))
      for (const phase of ['paid', 'packed']) {
        workflow.setTags([`awaits:${phase}`])
        notes.push(await workflow.waitFor(phase))
      }
      workflow.setTags([])
      return notes
    })
    const isTagged = async (tag: string) =>
      (await althing.workflows.search({ tags: [tag] })).runs.length === 1
    const order = async (key: string) => {
      await eventually('the first tag', () => isTagged('awaits:paid'))
      expect([
        await orders.update('1', 'note', 'fragile', { key: 'n' }),
        await orders.signal('1', 'paid', 'paid', { key }),
      ]).toEqual([1, true])
      await eventually('the second tag', () => isTagged('awaits:packed'))
    }
    await orders.start(null, { id: '1', tags: ['web'] })
    await order('p')
    expect([await isTagged('awaits:paid'), (await orders.status('1')).steps.length]).toEqual([false, 34])
    await orders.restart('1', { step: 'paid' })
    expect(await orders.sendSignal('1', 'paid', 'paid', { key: 'p' })).toBe('duplicate')
    await orders.signal('1', 'packed', 'packed')
    expect(await orders.result('1')).toEqual(['fragile', 'paid', 'packed'])
    expect([await isTagged('awaits:packed'), await isTagged('web')]).toEqual([false, true])
    await orders.start(null, { id: '1', replaceEnded: true })
    expect(await orders.sendSignal('1', 'paid', 'paid', { key: 'p' })).toBe('duplicate')
    await order('q')
  })
})
