import { describe, expect, test } from 'vitest'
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
import type { OperationContext } from '../../core/block/operation.ts'
import { reject, retryAfter } from '../queues/job-errors.ts'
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
import { requestDestroy } from './stored-actor.ts'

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
      const { counters, inside, script } = await hostScripted(app)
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

  test('gets the whole grace period, and is reported if that is too short', async () => {
    await simulate(async (app) => {
      const service = new ActorService(app)
      const agents = service.open('agents', {
        state: {},
        methods: { think: (self, ms: number) => pause(app.world, ms, self.signal) },
      })
      await agents.host()
      const calls = [40_000, 55_000].map((ms) => agents.call(`a${ms}`, 'think', ms, { timeout: 50_000 }))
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

test.each([1, 2])('running methods can still delegate when all %i hosts shut down', async (count) => {
  await simulate(async (app) => {
    const nodes = idsOf(count).map(() => {
      const service = new ActorService(app)
      const experts = service.open('experts', {
        state: { asked: 0 },
        partitions: 4,
        methods: { ask: (self) => self.set('asked', self.state.asked + 1) },
      })
      const work = async ({ id }: { id: string }): Promise<void> => {
        await sleep(app.world, 3_000)
        await experts.tell('later', 'ask')
        await experts.call(id, 'ask')
        await sleep(app.world, 3_000)
        await experts.call(id, 'ask')
      }
      return {
        service,
        experts,
        tickets: service.open('tickets', { state: {}, partitions: 4, methods: { work } }),
      }
    })
    for (const { experts, tickets } of nodes) await Promise.all([experts.host(), tickets.host()])
    await sleep(app.world, 3_000)
    const calls = Promise.all(idsOf(8).map(async (id) => await nodes[0]?.tickets.call(id, 'work')))
    await sleep(app.world, 500)
    await Promise.all([calls, ...nodes.map(({ service }) => Service.drain(service))])
    expect(await nodes[0]?.experts.list()).toEqual(idsOf(8))
    expect(await nodes[0]?.service.overview()).toMatchObject([{ hosts: [], tells: 8 }, { hosts: [] }])
  })
})

test('a drain ends although the process keeps calling two types', async () => {
  await simulate(async (app) => {
    const service = new ActorService(app)
    for (const ms of [1_000, 1_700]) {
      const actors = service.open(`a${ms}`, {
        state: {},
        partitions: 1,
        methods: { work: () => sleep(app.world, ms) },
      })
      await actors.host()
      for (const _ of idsOf(50)) actors.call('a', 'work', undefined, { timeout: 60_000 }).catch(() => {})
    }
    await sleep(app.world, 100)
    expect(
      await Promise.race([Service.drain(service), sleep(app.world, 15_000).then(() => 'endless')]),
    ).toBeUndefined()
    await service.close()
  })
})

test('the last host serves the calls of methods that start while it closes, and no endless traffic', async () => {
  await simulate(async (app) => {
    const { counters, inside, host } = await hostScripted(app)
    let starts = 0
    const delegate = async (): Promise<void> => {
      starts++
      await sleep(app.world, 1_000)
      await counters.call('b', 'add', 1)
    }
    const calls = Promise.allSettled(idsOf(5).map(() => inside('a', delegate)))
    await sleep(app.world, 100)
    await Promise.all([host.close(), calls])
    expect([starts, await storedCount(app.store, 'b')]).toEqual([2, 2])
  })
})

test.each(['tell', 'timer'])('a %s is not lost when an actor that it calls is cancelled', async (type) => {
  await simulate(async (app) => {
    const { counters, inside, script } = await hostScripted(app, { attempts: 1 })
    const input = script(() => inside('b', (self) => aborted(self.signal)))
    await inside('a', (self) =>
      type === 'tell' ? self.tell('a', 'run', input) : self.timers.set('run', { after: 0, input }),
    )
    await sleep(app.world, 500)
    await counters.cancel('b')
    await sleep(app.world, 500)
    expect(await counters.deadLetters()).toMatchObject([{ actor: 'a', type }])
  })
})

describe('destroying an actor', () => {
  test('ends a loop of tells at any moment', async () => {
    await simulate(async (app) => {
      const run = (self: Counter) => [self.set('count', 1), self.tell(self.id, 'run')]
      const counters = openCounters(app, { run })
      await counters.host()
      for (const [index, id] of idsOf(30).entries()) {
        await counters.tell(id, 'run')
        await sleep(app.world, 3 * index)
        if (index % 2 === 0) await counters.destroy(id)
        else await requestDestroy(app as unknown as OperationContext, 'counters', id, {})
      }
      await sleep(app.world, 3_000)
      expect(await counters.list()).toEqual([])
    })
  })

  test('discards its backlog and its retries, but no other tell', async () => {
    await simulate(async (app) => {
      const { starts, hooks } = slowTurns(app, 5_000)
      const { counters, inside, script } = await hostScripted(app, { partitions: 1 })
      await counters.tell(
        'a',
        'run',
        script(() => Promise.reject(retryAfter('1h', 'busy'))),
      )
      await sleep(app.world, 100)
      for (const sender of idsOf(3))
        await inside(sender, (self) => idsOf(100).map(() => self.tell('a', 'run', script(hooks.run))))
      await sleep(app.world, 500)
      await inside('s', (self) => [self.tell('b', 'run', script(hooks.run)), self.tell('b', 'add', 1)])
      await counters.destroy('a')
      await counters.tell('a', 'add', 7)
      await sleep(app.world, 10_000)
      expect([starts, await storedCount(app.store, 'a'), await storedCount(app.store, 'b')]).toEqual([
        ['a', 'b'],
        7,
        2,
      ])
    })
  })

  test('while no host runs keeps the tells that were sent afterwards', async () => {
    await simulate(async (app) => {
      const counters = openCounters(app)
      await counters.tell('a', 'note', 'before')
      await requestDestroy(app as unknown as OperationContext, 'counters', 'a', {})
      await counters.tell('a', 'note', 'after')
      await counters.host()
      await sleep(app.world, 5_000)
      expect(await counters.call('a', 'notes')).toEqual(['after'])
    })
  })
})

test.each(['tell', 'timer'])('a %s obeys retryAfter and reject', async (type) => {
  await simulate(async (app) => {
    const { counters, inside, script } = await hostScripted(app, { attempts: 2 })
    let runs = 0
    const input = script(() => {
      throw ++runs < 4 ? retryAfter('10s', 'over budget', { counts: false }) : reject('bad prompt')
    })
    await inside('a', (self) =>
      type === 'tell' ? self.tell('a', 'run', input) : self.timers.set('run', { after: 0, input }),
    )
    await sleep(app.world, 29_000)
    expect(runs).toBe(3)
    await sleep(app.world, 6_000)
    expect([runs, await counters.deadLetters()]).toMatchObject([
      4,
      [{ type, attempts: 1, error: 'bad prompt' }],
    ])
  })
})

describe('a tell', () => {
  test.each([
    [{}, 2],
    [{ timeout: '5m' }, 2],
    [{ attempts: 3 }, 2],
    [{ attempts: 1 }, 1],
  ])('that throws once, with the options %j, has %i runs', async (options, expected) => {
    await simulate(async (app) => {
      let runs = 0
      const counters = openCounters(app, {
        ...options,
        run: () => ++runs > 1 || Promise.reject(new Error('503')),
      })
      await counters.host()
      await counters.tell('a', 'run')
      await sleep(app.world, 5_000)
      expect(runs).toBe(expected)
      expect(await counters.deadLetters()).toHaveLength(expected === 1 ? 1 : 0)
    })
  })

  test('that keeps failing delays only its own sender, and then becomes a dead letter', async () => {
    await simulate(async (app) => {
      const { counters, inside, script } = await hostScripted(app, {
        attempts: 3,
        backoff: '5s',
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
  test('that repeats keeps its schedule after retries', async () => {
    await simulate(async (app) => {
      const { inside, script } = await hostScripted(app)
      let runs = 0
      const input = script(() => ++runs > 2 || Promise.reject(new Error('503')))
      const at = Math.ceil(app.world.clock.wallMs())
      await inside('a', ({ timers }) => timers.set('run', { at, every: '1d', input }))
      await sleep(app.world, 5_000)
      expect(await inside('a', ({ timers }) => timers.list())).toMatchObject([{ atMs: at + 86_400_000 }])
    })
  })

  test('never fires early, repeats, and is not held up by one that fails', async () => {
    await simulate(async (app) => {
      const { counters, inside, script } = await hostScripted(app, { attempts: 2, backoff: '30s' })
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
      const { counters, inside, host } = await hostScripted(app, { wake, attempts: 2 })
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
