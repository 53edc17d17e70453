import { expect, test } from 'vitest'
import type { World } from '../../../core/contracts/world.ts'
import { type App, eventually, simulate, sleep, withBed } from '../../../core/block/test-bed.test-support.ts'
import type { CallLimit } from '../call-limit.ts'
import type { PolicyRules } from '../policy-rules.ts'
import type { Policy } from '../policy.ts'
import { ResilienceService } from '../resilience-service.ts'
import { unnamedLimit } from './limit-disputes.ts'

const limit = { calls: 100, every: '1s', shared: true } as const

async function passes(policy: Policy, key?: string): Promise<boolean> {
  try {
    await policy.run(() => true, key === undefined ? {} : { key })
    return true
  } catch (error) {
    expect(error).toMatchObject({ code: 'overloaded' })
    return false
  }
}

/** Calls again and again; returns how many passed. */
async function press(world: World, policy: Policy, seconds: number, perSecond: number): Promise<number> {
  const endMs = world.clock.monotonicMs() + seconds * 1_000
  let passed = 0
  while (world.clock.monotonicMs() < endMs) {
    void passes(policy).then((isPassed) => {
      if (isPassed) passed += 1
    })
    await sleep(world, 1_000 / perSecond)
  }
  return passed
}

const policyOf = (app: App, rules: PolicyRules = { limit }): Policy =>
  new ResilienceService(app).policy('orders', rules)

test('instances that all call too much pass no more than the limit together, and little less', () =>
  withBed(async (app, bed) => {
    const passed: number[] = []
    const { revision } = await app.store.range({ key: 'none' })
    for (let i = 0; i < 5; i++)
      bed.spawn(`instance${i}`, async (app) => {
        passed.push(await press(app.world, policyOf(app), 10, 100))
      })
    await eventually(app.world, () => expect(passed).toHaveLength(5))
    const sum = passed.reduce((a, b) => a + b)
    // The full bucket, ten seconds, and what is in hand.
    expect(sum).toBeLessThanOrEqual(100 + 10 * 100 + 20)
    expect(sum).toBeGreaterThan(950)
    expect(Math.min(...passed)).toBeGreaterThan(sum / 5 / 3)
    const writes = (await app.store.range({ key: 'none' })).revision - revision
    expect(writes).toBeLessThan(250)
  }))

test.each([100, 300, 600])('a few calls pass a wide limit while the store takes %d ms to answer', (ms) =>
  withBed(async (app) => {
    const txn = app.store.txn.bind(app.store)
    app.store.txn = (...call) => sleep(app.world, ms).then(() => txn(...call))
    expect(await press(app.world, policyOf(app), 10, 1)).toBe(10)
  }),
)

test('a burst is let through at once, up to the limit', () =>
  withBed(async (app) => {
    const policy = policyOf(app)
    const results = await Promise.all(Array.from({ length: 150 }, () => passes(policy)))
    expect(results.filter(Boolean)).toHaveLength(100)
  }))

test.each([1, 1.03, 1.06])(
  'what an instance has not spent in %d s of calls adds nothing to a later burst',
  (seconds) =>
    withBed(async (app) => {
      const policy = policyOf(app)
      await press(app.world, policy, seconds, 90)
      await sleep(app.world, 3_000)
      const results = await Promise.all(Array.from({ length: 150 }, () => passes(policy)))
      expect(results.filter(Boolean)).toHaveLength(100)
    }),
)

test('each key has a limit of its own, which instances share also when they take turns', () =>
  withBed(async (app, bed) => {
    const rules = { limit: { calls: 4, every: '2s', shared: true } } as const
    const one = policyOf(app, rules)
    let other: Policy | undefined
    bed.spawn('other', async (app) => {
      other = policyOf(app, rules)
    })
    await eventually(app.world, () => expect(other).toBeDefined())
    let passed = 0
    for (let i = 0; i < 100; i++) {
      if (await passes(i % 2 === 0 ? one : (other as Policy), 'ada')) passed += 1
      await sleep(app.world, 100)
    }
    expect(passed).toBeLessThanOrEqual(4 + 20 + 1)
    expect(passed).toBeGreaterThan(15)
    expect(await passes(one, 'bob')).toBe(true)
    await expect(one.run(() => true, { key: '' })).rejects.toMatchObject({ code: 'invalid-argument' })
  }))

test.each([
  { aloneShare: 0.2, least: 100, most: 121 },
  { aloneShare: 0, least: 0, most: 0 },
])('while the store is away an instance goes on with its share: $aloneShare', ({ aloneShare, least, most }) =>
  simulate(async (app, bed) => {
    const policy = policyOf(app, { limit: { ...limit, aloneShare } })
    expect(await passes(policy)).toBe(true)
    const heal = bed.isolate('node')
    await sleep(app.world, 1_000)
    await press(app.world, policy, 1, 100)
    const passed = await press(app.world, policy, 5, 100)
    expect(passed).toBeGreaterThanOrEqual(least)
    expect(passed).toBeLessThanOrEqual(most)
    heal()
    await sleep(app.world, 5_000)
    expect(await press(app.world, policy, 5, 100)).toBeGreaterThan(400)
  }),
)

test('with failOpen, all calls pass while the store is away, and the limit holds before and after', () =>
  simulate(async (app, bed) => {
    const policy = policyOf(app, { limit: { ...limit, failOpen: true } })
    expect(await press(app.world, policy, 5, 250)).toBeLessThanOrEqual(620)
    const heal = bed.isolate('node')
    await press(app.world, policy, 4, 10)
    expect(await press(app.world, policy, 8, 250)).toBeGreaterThanOrEqual(1_900)
    expect(bed.process('app').log.lines).toContainEqual(
      expect.objectContaining({ level: 'warn', message: expect.stringContaining('failOpen') }),
    )
    heal()
    await press(app.world, policy, 10, 10)
    expect(await press(app.world, policy, 5, 250)).toBeLessThanOrEqual(620)
  }))

test('a server limits its clients over all instances', () =>
  withBed(async (app) => {
    const limits = [new ResilienceService(app), new ResilienceService(app)].map((resilience) =>
      resilience.limit('clients', { calls: 3, every: '1h', shared: true }),
    )
    const taken = []
    for (const limit of [...limits, ...limits]) taken.push(await limit.take('ada'))
    expect(taken.map(({ waitMs }) => waitMs > 0)).toEqual([false, false, false, true])
    expect(taken[0]?.left).toBe(2)
    expect(await limits[0]?.take('bob')).toEqual({ waitMs: 0, left: 2 })
  }))

test('sharing asks for a service, a token bucket and a second', () =>
  withBed(async (app) => {
    const resilience = new ResilienceService(app)
    const refused = (limit: PolicyRules['limit']) => () =>
      resilience.policy('refused', { limit: limit as never })
    expect(refused({ calls: 1, shared: true, kind: 'sliding-window' })).toThrow(/limit.kind/)
    expect(refused({ calls: 1, shared: true, every: '10ms' })).toThrow(/limit.every/)
    expect(refused({ calls: 1, shared: true, aloneShare: 2 })).toThrow(/limit.aloneShare/)
    expect(refused({ calls: 1, shared: true, failOpen: 'no' as never })).toThrow(/limit.failOpen/)
  }))

const limitOf = (app: App, calls: number, every: string, aloneShare?: number) =>
  new ResilienceService(app).limit('api', { calls, every, shared: true, aloneShare })

test.each([
  { calls: 60, every: '1h', instances: 1, burst: 10, rounds: 6, pauseMs: 2_300 },
  { calls: 60, every: '1h', instances: 3, burst: 10, rounds: 6, pauseMs: 2_300 },
  { calls: 5, every: '15m', instances: 2, burst: 1, rounds: 5, pauseMs: 2_300 },
  { calls: 3, every: '3s', instances: 8, burst: 1, rounds: 8, pauseMs: 1_500 },
  { calls: 3, every: '3s', instances: 4, burst: 3, rounds: 8, pauseMs: 3_100 },
  { calls: 50, every: '1s', instances: 1, burst: 25, rounds: 20, pauseMs: 500 },
  { calls: 50, every: '1s', instances: 5, burst: 4, rounds: 100, pauseMs: 90 },
])('a caller within $calls in $every passes: bursts of $burst at $instances instances', (given) =>
  simulate(async (app) => {
    const limits = Array.from({ length: given.instances }, () => limitOf(app, given.calls, given.every))
    await app.store.range({ key: 'none' })
    for (let round = 0; round < given.rounds; round++) {
      for (let call = 0; call < given.burst; call++)
        expect(await limits[round % limits.length]?.take('ada')).toMatchObject({ waitMs: 0 })
      await sleep(app.world, given.pauseMs)
    }
  }),
)

test.each([
  [10, '1h', 10],
  [100, '1s', 12],
])('of twelve instances that race for %d in %s, %d pass', (calls, every, passed) =>
  simulate(async (app) => {
    await app.store.range({ key: 'none' })
    const taken = await Promise.all(Array.from({ length: 12 }, () => limitOf(app, calls, every).take()))
    expect(taken.filter(({ waitMs }) => waitMs === 0)).toHaveLength(passed)
  }),
)

test('tryTake passes rare calls, and the store counts each', () =>
  simulate(async (app) => {
    await app.store.range({ key: 'none' })
    const logins = limitOf(app, 5, '1h')
    const passed = []
    for (let i = 0; i < 8; i++) {
      passed.push(logins.tryTake() === 0)
      await sleep(app.world, 2_300)
    }
    expect(passed).toEqual([false, true, true, true, true, true, false, false])
    expect((await limitOf(app, 5, '1h').take()).waitMs).toBeGreaterThan(0)
  }))

test.each([
  [0.1, 6],
  [0, 3],
])('with aloneShare %d, new instances with wild clocks pass %d calls of 3 an hour', (aloneShare, most) =>
  simulate(async (app, bed) => {
    await app.store.range({ key: 'none' })
    let passed = 0
    for (let i = 0; i < 8; i++) {
      const fresh = limitOf(app, 3, '1h', aloneShare)
      while ((await fresh.take()).waitMs === 0) passed += 1
      bed.process('app').clock.stepWall(i % 2 === 0 ? 86_400_000 : -86_400_000)
    }
    expect(passed).toBe(most)
  }),
)

const perHour = { calls: 120, every: '1h', shared: true } as const

async function admitted(limit: CallLimit, key: string, calls: number): Promise<number> {
  let passed = 0
  for (let i = 0; i < calls; i++) if ((await limit.take(key)).waitMs === 0) passed += 1
  return passed
}

test.for([
  { processes: 1, share: 120 },
  { processes: 3, share: 40 },
  { processes: 3, aloneShare: 0.05, share: 6 },
])('without the store, one of $processes processes admits $share of 120 calls', (given) =>
  simulate(async (app, bed) => {
    const rules = { ...perHour, aloneShare: given.aloneShare }
    const [limit] = Array.from({ length: given.processes }, () =>
      new ResilienceService(app).limit('pages', rules),
    )
    // Neither a process with other limits counts, nor one that has left.
    new ResilienceService(app).limit('others', rules)
    const leaving = new ResilienceService(app)
    leaving.limit('pages', rules)
    await sleep(app.world, 5_000)
    await leaving.close()
    await sleep(app.world, 15_000)
    bed.isolate('node')
    await sleep(app.world, 60_000)
    expect(await admitted(limit as CallLimit, 'ada', 200)).toBe(given.share)
  }),
)

test('a large fleet estimates its size', () =>
  simulate(async (app, bed) => {
    const [limit] = Array.from({ length: 40 }, () => new ResilienceService(app).limit('pages', perHour))
    await sleep(app.world, 10_000)
    bed.isolate('node')
    expect(await admitted(limit as CallLimit, 'ada', 10)).toBe(3)
  }))

test('a stall refuses nobody below the limit, and gives nobody a second one', () =>
  simulate(async (app, bed) => {
    const limit = new ResilienceService(app).limit('pages', perHour)
    expect(await admitted(limit, 'eve', 115)).toBe(115)
    app.world.timers.after(1_500, bed.isolate('node'))
    const passed = await Promise.all([admitted(limit, 'ada', 30), admitted(limit, 'eve', 30)])
    expect(passed).toEqual([30, 5])
  }))

async function reserved(limit: CallLimit, key: string, calls: number): Promise<number> {
  let passed = 0
  for (let i = 0; i < calls; i++) if ((await limit.reserve(1, { key })).waitMs === 0) passed += 1
  return passed
}

const perDay = { calls: 10, every: '1d', shared: true } as const
const uses = [
  { how: 'take', use: admitted },
  { how: 'reserve', use: reserved },
]

test.for(uses.flatMap((each) => [each, { ...each, aloneShare: 0.5 }]))(
  'an outage does not give back what $how has spent, with aloneShare $aloneShare',
  ({ use, aloneShare }: { use: typeof admitted; aloneShare?: number }) =>
    simulate(async (app, bed) => {
      const limit = new ResilienceService(app).limit('logins', { ...perDay, aloneShare })
      expect(await use(limit, 'eve', 8)).toBe(8)
      bed.isolate('node')
      expect(await use(limit, 'eve', 20)).toBe(2)
    }),
)

test.for(uses)('what $how spends in an outage stays spent', ({ use }) =>
  simulate(async (app, bed) => {
    const limit = new ResilienceService(app).limit('logins', perDay)
    expect(await use(limit, 'eve', 1)).toBe(1)
    const heal = bed.isolate('node')
    expect(await use(limit, 'eve', 20)).toBe(9)
    heal()
    for (let round = 0; round < 3; round++) {
      await sleep(app.world, 10_000)
      expect(await use(limit, 'eve', 20)).toBe(0)
    }
    expect(await use(new ResilienceService(app).limit('logins', perDay), 'eve', 20)).toBe(0)
  }),
)

test('while processes give a limit different rates, the slowest holds for all, and that is reported', () =>
  simulate(async (app, bed) => {
    const [strict, loose] = [new ResilienceService({ ...app, program: 'web' }), new ResilienceService(app)]
    strict.limit('logins', perDay)
    const limit = loose.limit('logins', { ...perDay, calls: 50 })
    const policy = new ResilienceService(app).policy('logins', { limit: { ...perDay, calls: 50 } })
    await sleep(app.world, 60_000)
    expect(await admitted(limit, 'eve', 60)).toBe(10)
    expect(await press(app.world, policy, 1, 60)).toBe(10)
    expect(bed.process('app').log.lines).toContainEqual(
      expect.objectContaining({
        message: expect.stringMatching(/the shared limit 'logins' conflicting.* in web/),
      }),
    )
    await strict.close()
    await sleep(app.world, 30_000)
    expect(await admitted(limit, 'ada', 60)).toBe(50)
  }))

test('services whose middleware has an unnamed limit each keep their own rate', () =>
  simulate(async (app) => {
    const limits = [10, 50].map((calls) =>
      new ResilienceService(app).limit(unnamedLimit, { ...perDay, calls }),
    )
    await sleep(app.world, 30_000)
    const passed = []
    for (const limit of limits) passed.push(await admitted(limit, 'ada', 60))
    expect(passed).toEqual([10, 50])
    const { kvs } = await app.store.range({
      key: '/althing/resilience/limits/',
      end: '/althing/resilience/limits0',
    })
    expect(kvs.map(({ key }) => key)).toContain(
      '/althing/resilience/limits/requests%20default/ada/10:86400000',
    )
  }))
