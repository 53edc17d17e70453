import { expect, test } from 'vitest'
import { type App, failureOf, simulate, sleep } from '../../../core/block/test-bed.test-support.ts'
import { trackAttempts } from '../../../core/retries/work-attempt.ts'
import { ActorService } from '../actor-service.ts'
import { type Counter, type Counters, hostScripted, openCounters } from '../actors.test-support.ts'

type Ask = (app: App, counters: Counters, self: Counter) => unknown

test.each<[string, Ask]>([
  ['returned', (_, counters, { signal }) => counters.call('a', 'add', 1, { signal })],
  [
    'made later',
    ({ world }, counters) => sleep(world, 100).then(async () => await counters.call('a', 'add', 1)),
  ],
  ['one of several', (_, counters) => Promise.all(['a', 'c'].map((id) => counters.call(id, 'add', 1)))],
])('a call that closes a cycle fails, names it and never runs: %s', (_, ask) =>
  simulate(async (app) => {
    const { counters, inside } = await hostScripted(app, { timeout: '10m' })
    const startMs = app.world.clock.monotonicMs()
    const error = await failureOf(inside('a', () => inside('b', (self) => ask(app, counters, self))))
    const cycle = ['counters/b.run', 'counters/a.add']
    expect(error).toMatchObject({ code: 'timeout', outcome: 'none', details: { cycle } })
    expect(app.world.clock.monotonicMs() - startMs).toBeLessThan(13_000)
    expect(await counters.call('a', 'get')).toBe(0)
  }),
)

test.each<[string, Ask]>([
  ['is not awaited', (_, counters) => void (async () => await counters.call('a', 'add', 1))()],
  [
    'races a timer',
    ({ world }, counters) => Promise.race([counters.call('a', 'add', 1), sleep(world, 10_000)]),
  ],
  ['only reads', (_, counters) => counters.call('a', 'get').then(() => counters.tell('a', 'add', 1))],
])('a cycle finishes if its last call %s', (_, ask) =>
  simulate(async (app) => {
    const { counters, inside } = await hostScripted(app, {
      timeout: '10m',
      readOnly: ['get'],
    })
    const slowly = async (self: Counter): Promise<void> => {
      await ask(app, counters, self)
      await sleep(app.world, 25_000)
    }
    await inside('a', () => inside('b', slowly))
    expect(await counters.call('a', 'add', 0)).toBe(1)
  }),
)

test('two requests that lock each other across types and processes are noticed', () =>
  simulate(async (app, bed) => {
    const open = (on: App) => {
      const run = (): Promise<unknown> => sleep(on.world, 2_000).then(() => others.call('b', 'ping'))
      const counters = openCounters(on, { timeout: '10m', run })
      const methods = {
        ping: () => {},
        ask: () => sleep(on.world, 500).then(() => counters.call('a', 'get')),
      }
      const others = new ActorService(on).open('others', {
        state: {},
        timeout: '10m',
        methods,
      })
      return { counters, others }
    }
    bed.spawn('other', async (on) => void (await open(on).others.host()))
    const { counters, others } = open(app)
    await counters.host()
    const errors = await Promise.all([counters.call('a', 'run'), others.call('b', 'ask')].map(failureOf))
    expect(String(errors)).toContain('counters/a.get -> others/b.ping')
  }))

test.each([
  ['a handle', 'counters'],
  ['self', 'self'],
])('a told method calls back while its teller calls it, with the tell of %s', (_, teller) =>
  simulate(async (app) => {
    // As in a process that has a rate limit.
    trackAttempts()
    const failures: unknown[] = []
    const counters = openCounters(app, {
      timeout: '10m',
      async run(self) {
        if (self.id === 'b')
          return await counters.call('a', 'add', 1).catch((error: unknown) => failures.push(error))
        if (teller === 'self') self.tell('b', 'run', undefined)
        else await counters.tell('b', 'run')
        return await counters.call('b', 'add', 1)
      },
    })
    await counters.host()
    expect(await counters.call('a', 'run')).toBe(1)
    await sleep(app.world, 1_000)
    const cycle = ['counters/b.add', 'counters/a.add']
    expect(failures).toMatchObject(teller === 'self' ? [] : [{ code: 'timeout', details: { cycle } }])
  }),
)
