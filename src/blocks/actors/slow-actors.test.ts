import { describe, expect, test } from 'vitest'
import { putJson } from '../../core/block/key-operations.ts'
import { Service } from '../../core/block/service.ts'
import { ShutdownBudget } from '../../core/block/shutdown-budget.ts'
import {
  aborted,
  type App,
  eventually,
  failureOf,
  overriding,
  simulate,
  sleep,
} from '../../core/block/test-bed.test-support.ts'
import { pause } from '../../core/contracts/waiting.ts'
import { ActorService } from './actor-service.ts'
import {
  type Counter,
  hostScripted,
  idsOf,
  openCounters,
  spawnHost,
  storedCount,
  untilShared,
} from './actors.test-support.ts'

/** A method that takes `ms`, and counts its starts. */
function slowTurns({ world }: App, ms: number) {
  const starts: string[] = []
  const run = async (self: Counter): Promise<void> => {
    starts.push(self.id)
    await pause(world, ms, self.signal)
    self.set('count', self.state.count + 1)
  }
  return { starts, hooks: { run, timeout: '2h', readOnly: ['get'] } }
}

describe('a slow method', () => {
  test('runs once for a remote caller, while read-only methods answer', async () => {
    await simulate(async (app, bed) => {
      const { starts, hooks } = slowTurns(app, 300_000)
      await spawnHost(bed, 'host', { hooks })
      const counters = openCounters(app, hooks)
      const calls = [counters.call('a', 'run'), counters.call('a', 'add', 1)]
      await sleep(app.world, 100_000)
      expect(await counters.call('a', 'get')).toBe(0)
      expect([await Promise.all(calls), starts]).toEqual([[undefined, 2], ['a']])
    })
  })

  test('does not get the calls behind it shed while they can still wait', async () => {
    await simulate(async (app) => {
      const counters = openCounters(app, slowTurns(app, 30_000).hooks)
      await counters.host()
      const calls = idsOf(20).map((_, index) =>
        sleep(app.world, index * 5_000).then(() => counters.call('a', 'run')),
      )
      await Promise.all(calls)
      expect(await counters.call('a', 'get')).toBe(20)
    })
  })

  test('can be cancelled while it stays behind, even if a timer started it', async () => {
    await simulate(async (app) => {
      const { starts, hooks } = slowTurns(app, 30_000)
      const { inside, script, host } = await hostScripted(app)
      await inside('a', ({ timers }) => timers.set('run', { after: 0, input: script(hooks.run) }))
      await sleep(app.world, 100)
      const counters = openCounters(app, hooks)
      const [heir, closed] = [await counters.host(), host.close()]
      await untilShared(app, [heir], [8])
      expect(await counters.cancel('a')).toBe(true)
      await Promise.all([closed, sleep(app.world, 5_000)])
      expect(starts).toEqual(['a'])
    })
  })

  test('counts once if its answer is lost and no host is up for minutes', async () => {
    await simulate(async (app, bed) => {
      const hooks = { timeout: '10m' }
      const change = (own: App): App => {
        const txn: App['store']['txn'] = async (request, options) => {
          const reply = await own.store.txn(request, options)
          if (!request.then?.some(({ op, key }) => op === 'put' && key.startsWith('/actors/'))) return reply
          app.world.timers.immediate(() => bed.process('first').crash())
          return await new Promise(() => {})
        }
        return { ...own, store: overriding(own.store, { txn }) }
      }
      await spawnHost(bed, 'first', { hooks, change })
      const call = openCounters(app, hooks).call('a', 'add', 1)
      await sleep(app.world, 120_000)
      await spawnHost(bed, 'second', { hooks })
      expect([await call, await storedCount(app.store, 'a')]).toEqual([1, 1])
    })
  })

  test('is cancelled for good, and the next method starts only after its end', async () => {
    await simulate(async (app) => {
      const { counters, inside, script } = await hostScripted(app, { retry: { onThrow: true } })
      const events: string[] = []
      const endless = async (self: Counter): Promise<void> => {
        self.set('count', 1)
        await aborted(self.signal)
        await sleep(app.world, 1_000)
        events.push('ended')
      }
      const call = failureOf(inside('a', endless))
      void inside('a', () => events.push('next'))
      await counters.tell('b', 'run', script(endless))
      await inside('c', (self) => self.timers.set('run', { after: 0, input: script(endless) }))
      await sleep(app.world, 1_000)
      for (const id of ['a', 'b', 'c']) expect(await counters.cancel(id)).toBe(true)
      await sleep(app.world, 10_000)
      for (const id of ['a', 'b', 'c'])
        expect([await counters.cancel(id), await counters.call(id, 'get')]).toEqual([false, 0])
      expect([await call, events]).toMatchObject([{ code: 'aborted' }, ['ended', 'next', 'ended', 'ended']])
    })
  })

  test('is not repeated by a rebalance or a rolling deploy, nor does it delay them', async () => {
    await simulate(async (app) => {
      const { starts, hooks } = slowTurns(app, 30_000)
      const counters = openCounters(app, hooks)
      const host = () => openCounters(app, hooks).host()
      const first = await host()
      const ids = idsOf(300)
      const turn = (id: string, index: number) =>
        index % 2 === 0 ? counters.call(id, 'run') : counters.tell(id, 'run')
      const turns = Promise.all([...ids.map(turn), ...ids.map(turn)])
      await sleep(app.world, 1_000)
      const second = await host()
      await untilShared(app, [first, second], [4, 4])
      expect(await storedCount(app.store, 'actor-0')).toBeUndefined()
      await first.close()
      await host()
      await Promise.all([second.close(), turns])
      await sleep(app.world, 35_000)
      expect(new Set(await Promise.all(ids.map((id) => counters.call(id, 'get'))))).toEqual(new Set([2]))
      expect(starts).toHaveLength(600)
    })
  })

  test('that stays behind cannot write once a host of 0.2 has joined', async () => {
    await simulate(async (app) => {
      const { starts, hooks } = slowTurns(app, 10_000)
      const counters = openCounters(app, { ...hooks, partitions: 1 })
      const [first, second] = [
        await counters.host(),
        await openCounters(app, { ...hooks, partitions: 1 }).host(),
      ]
      const call = counters.call('a', 'run')
      await sleep(app.world, 100)
      const closed = first.close()
      await untilShared(app, [second], [1])
      await app.store.txn({
        then: [putJson('/althing/actors/counters/parts', { parts: ['count', 'notes'] })],
      })
      await Promise.all([closed, call])
      expect([starts, await storedCount(app.store, 'a')]).toEqual([['a', 'a'], 1])
    })
  })

  test('gets the whole grace period, and is reported if that is too short', async () => {
    await simulate(async (app) => {
      const service = new ActorService(app)
      const agents = service.open('agents', {
        state: {},
        methods: { think: (self, ms: number) => pause(app.world, ms, self.signal) },
      })
      await agents.host()
      const calls = [40_000, 55_000].map((ms) => agents.call(`a${ms}`, 'think', ms, { timeoutMs: 50_000 }))
      const ends = Promise.allSettled(calls)
      await sleep(app.world, 100)
      const budget = new ShutdownBudget(app.world)
      const drained = Service.drain(service, budget)
      await sleep(app.world, 45_000)
      expect(budget.expire()).toEqual([{ block: 'actors', name: 'agents', ids: ['a55000.think'] }])
      await drained
      expect(await ends).toMatchObject([{ status: 'fulfilled' }, { status: 'rejected' }])
    })
  })
})

describe('a tell', () => {
  test('that keeps failing delays only its own sender, and then becomes a dead letter', async () => {
    await simulate(async (app) => {
      const { counters, inside, script } = await hostScripted(app, {
        retry: { attempts: 3, backoff: '5s', onThrow: true },
      })
      let attempts = 0
      const flaky = script((self) => {
        self.set('count', ++attempts)
        if (attempts <= 3) throw new Error('the model is down')
      })
      await inside('s', (self) => [self.tell('a', 'run', flaky), self.tell('a', 'note', 'same')])
      await inside('t', (self) => self.tell('a', 'note', 'other'))
      await sleep(app.world, 14_000)
      expect([attempts, await counters.call('a', 'notes')]).toEqual([2, ['other']])
      await sleep(app.world, 3_000)
      expect([await counters.call('a', 'get'), await counters.call('a', 'notes')]).toEqual([
        0,
        ['other', 'same'],
      ])
      const letters = await counters.deadLetters()
      expect(letters).toMatchObject([
        { actor: 'a', type: 'tell', target: 'run', attempts: 3, error: 'the model is down' },
      ])
      const id = letters[0]?.id as string
      expect(await counters.deadLetters({ after: id })).toEqual([])
      await Promise.allSettled([counters.replayDeadLetter(id), counters.replayDeadLetter(id)])
      await sleep(app.world, 1_000)
      expect(await counters.call('a', 'get')).toBe(4)
      await expect(counters.dropDeadLetter(id)).rejects.toMatchObject({ code: 'not-found' })
    })
  })

  test('that exceeds the timeout runs three times', async () => {
    await simulate(async (app) => {
      const { starts, hooks } = slowTurns(app, 7_000)
      const counters = openCounters(app, { ...hooks, timeout: '5s' })
      await counters.host()
      await counters.tell('a', 'run')
      await sleep(app.world, 60_000)
      const [letter] = await counters.deadLetters()
      expect([starts.length, letter?.error]).toEqual([3, expect.stringContaining('5000 ms')])
      await counters.dropDeadLetter(letter?.id as string)
      expect(await counters.deadLetters()).toEqual([])
    })
  })

  test('passes the backlog of a busy actor in its partition, which keeps its order', async () => {
    await simulate(async (app) => {
      const { counters, inside, script } = await hostScripted(app, { partitions: 1 })
      const seen: number[] = []
      const busy = inside('busy', () => sleep(app.world, 12_000))
      for (let first = 0; first < 2_500; first += 100)
        await inside('s', (self) =>
          idsOf(100).map((_, index) =>
            self.tell(
              'busy',
              'run',
              script(() => seen.push(first + index)),
            ),
          ),
        )
      await inside('s', (self) => self.tell('free', 'add', 1))
      await sleep(app.world, 5_000)
      expect([await counters.call('free', 'get'), seen]).toEqual([1, []])
      await busy
      await sleep(app.world, 10_000)
      expect(seen).toEqual(idsOf(2_500).map((_, index) => index))
    })
  })
})

describe('a timer', () => {
  test('never fires early, repeats, and is not held up by one that fails', async () => {
    await simulate(async (app) => {
      const { counters, inside, script } = await hostScripted(app, { retry: { attempts: 2, backoff: '30s' } })
      await inside('a', ({ timers }) => {
        timers.set('run', { after: '1s', input: script(() => Promise.reject(new Error('no'))) })
        timers.set('add', { every: '10s', input: 1 })
      })
      await inside('b', ({ timers }) => timers.set('add', { after: '150s', input: 1 }))
      await sleep(app.world, 149_500)
      expect([await storedCount(app.store, 'a'), await storedCount(app.store, 'b')]).toEqual([14, undefined])
      await sleep(app.world, 1_000)
      expect(await storedCount(app.store, 'b')).toBe(1)
      expect(await counters.deadLetters()).toMatchObject([{ type: 'timer', target: 'run', attempts: 2 }])
    })
  })

  test('can be reached by skipping time', async () => {
    await simulate(async (app) => {
      const { counters, inside } = await hostScripted(app)
      await inside('a', ({ timers }) => {
        timers.set('note', { every: '1d', input: 'daily' })
        timers.set('once', { after: '36h', method: 'note', input: 'once' })
      })
      for (const duration of ['23h', '26h']) await counters.skipTime('a', duration)
      expect(await counters.call('a', 'notes')).toEqual(['daily', 'once', 'daily'])
    })
  })

  test('of an actor that cannot wake becomes a dead letter, and fires after a replay', async () => {
    await simulate(async (app) => {
      let isBroken = false
      const wake = () => (isBroken ? Promise.reject(new Error('no database')) : undefined)
      const { counters, inside, host } = await hostScripted(app, { wake, retry: { attempts: 2 } })
      for (const id of ['a', 'b'])
        await inside(id, ({ timers }) => timers.set('add', { after: '1s', input: 1 }))
      await host.close()
      isBroken = true
      await counters.host()
      await sleep(app.world, 5_000)
      await counters.destroy('b')
      isBroken = false
      const letters = await counters.deadLetters()
      expect(letters).toMatchObject([{ actor: 'a', error: 'no database' }])
      await counters.replayDeadLetter(letters[0]?.id as string)
      await eventually(app.world, async () => expect(await counters.call('a', 'get')).toBe(1))
    })
  })
})
