import { expect, test } from 'vitest'
import { effort } from '../../../test/levels/level.ts'
import { placeOf } from '../../core/admission/places.ts'
import {
  type App,
  eventually,
  failureOf,
  overriding,
  simulate,
  sleep,
} from '../../core/block/test-bed.test-support.ts'
import { expectLevelGoodput, offerSpike, successShare } from '../../testing/world/load-spike.test-support.ts'
import { type Counter, idsOf, openCounters, spawnHost } from './actors.test-support.ts'

const options = { timeout: 2_000 }
const loads = [
  { name: 'many actors', actors: 100 },
  { name: 'a hot actor', actors: 1 },
  { name: 'a hot actor that awaits', actors: 1, isAwaiting: true },
  { name: 'actors that compute after an await', actors: 1_000, isLate: true },
  { name: 'sleeping actors', actors: Infinity },
  { name: 'actors in the same process', actors: 100, isLocal: true },
]

function spike(
  { actors, isAwaiting, isLate, isLocal }: (typeof loads)[number],
  methodMs: number,
  times: number,
  seed = 1,
) {
  return simulate(async (app, bed) => {
    const ran = new Map<string, number[]>()
    const run = ({ id }: Counter, input: string) => {
      if (input !== 'modest') ran.set(id, [...(ran.get(id) ?? []), Number(input)])
      if (isLate) return sleep(host.app.world, 5).then(() => bed.process('host').compute(methodMs))
      return isAwaiting ? sleep(host.app.world, methodMs) : bed.process('host').compute(methodMs)
    }
    const host = await spawnHost(bed, 'host', { hooks: { run } })
    const [greedy, other] = [isLocal ? host.counters : openCounters(app), openCounters(app)]
    const capacity = 1_000 / methodMs
    const modest = { calm: capacity / 20, spike: capacity / 20 }
    const rates = { calm: capacity * 0.4, spike: capacity * times }
    const [flood, ...others] = await Promise.all([
      offerSpike((isLocal ? host.app : app).world, rates, (i) =>
        greedy.call(`a${i % actors}`, 'run', String(i), options),
      ),
      offerSpike(app.world, modest, () => other.call('a0', 'run', 'modest', options)),
      offerSpike(app.world, modest, (i) =>
        (actors === 1 ? greedy : other).call(`b${i}`, 'run', 'modest', options),
      ),
    ])
    expectLevelGoodput([flood, ...others].flat(), capacity)
    for (const each of others) expect(successShare(each), 'modest').toBeGreaterThanOrEqual(0.99)
    for (const calls of ran.values()) {
      expect(calls).toEqual(calls.toSorted((a, b) => a - b))
      expect(calls.filter((i) => flood[i]?.error?.outcome === 'none')).toEqual([])
    }
    expect(placeOf(host.app.world.clock, 'actors counters').waiting).toBe(0)
  }, seed)
}

test.each(loads.slice(0, effort(3, loads.length)))('goodput stays level through a spike on $name', (load) =>
  spike(load, 10, 3),
)

test.each(loads)('goodput stays level at ten times capacity on $name', { tags: 'long' }, async (load) => {
  for (const seed of load.isLate ? [2, 3, 19] : [2, 3]) await spike(load, 4, 10, seed)
})

test.each([150, 300])('a host whose other work takes %i ms a turn stops shedding after a spike', (turnMs) =>
  simulate(async (_, bed) => {
    const compute = (ms: number) => bed.process('host').compute(ms)
    const host = await spawnHost(bed, 'host', { hooks: { run: () => compute(0.5) }, host: { ttl: '30s' } })
    const offer = async (turns: number, perTurn: number) => {
      const calls: Promise<unknown>[] = []
      for (let turn = 0; turn < turns; turn++) {
        for (let i = 0; i < perTurn; i++) {
          compute(turnMs / perTurn)
          calls.push(failureOf(host.counters.call(`a${i % 20}`, 'run', '', { timeout: 5_000 })))
        }
        await sleep(host.app.world, 1)
      }
      return calls
    }
    const served = async (calls: Promise<unknown>[]) =>
      (await Promise.all(calls)).filter((error) => !error).length
    await sleep(host.app.world, 1)
    void (await offer(60, 300))
    const spike = await offer(10, 300)
    void (await offer(15, 60))
    const calm = await offer(10, 60)
    expect(await served(spike)).toBeGreaterThan(850)
    expect(await served(calm)).toBe(600)
  }),
)

test('goodput stays level when the store is the bottleneck', { tags: 'long' }, () =>
  simulate(async (app, bed) => {
    const change = ({ store, ...rest }: App): App => ({
      ...rest,
      store: overriding(store, {
        async txn(txn, call) {
          if (txn.then?.some(({ op }) => op === 'put')) await sleep(rest.world, 125)
          return await store.txn(txn, call)
        },
      }),
    })
    await spawnHost(bed, 'host', { change })
    const counters = openCounters(app)
    const call = (i: number) => counters.call(`a${i}`, 'add', 1, options)
    expectLevelGoodput(await offerSpike(app.world, { calm: 1_000, spike: 12_000 }, call), 4_000)
  }),
)

test.each([
  { where: 'remote', methodMs: 1 },
  { where: 'local', methodMs: 2 },
])('a $where burst of 10,000 calls of $methodMs ms succeeds', ({ where, methodMs }) =>
  simulate(async (app, bed) => {
    const host = await spawnHost(bed, 'host', { hooks: { run: () => bed.process('host').compute(methodMs) } })
    const counters = where === 'local' ? host.counters : openCounters(app)
    await Promise.all(idsOf(10).map((id) => counters.call(id, 'get')))
    const calls = idsOf(10_000).map((_, i) => counters.call(`actor-${i % 10}`, 'run', ''))
    expect(await Promise.all(calls)).toHaveLength(10_000)
  }),
)

test('the waiting calls of a caller that has gone do not start', () =>
  simulate(async (app, bed) => {
    let runs = 0
    const run = () => {
      runs++
      bed.process('host').compute(10)
    }
    await spawnHost(bed, 'host', { hooks: { run } })
    const counters = openCounters(app)
    void Promise.allSettled(idsOf(200).map((id) => counters.call(id, 'run', '')))
    await eventually(app.world, () => expect(runs).toBeGreaterThan(0))
    await counters.close()
    await sleep(app.world, 3_000)
    expect(runs).toBeLessThan(20)
  }))

test('an actor that sheds calls still gets every tell, in order', () =>
  simulate(async (app) => {
    const counters = openCounters(app, { run: () => sleep(app.world, 20) })
    await counters.host()
    const [calls, tells] = await Promise.all([
      offerSpike(app.world, { calm: 10, spike: 150 }, () => counters.call('hot', 'run', '', options)),
      offerSpike(app.world, { calm: 1, spike: 5 }, (i) =>
        counters.call('a', 'pass', { to: 'hot', notes: [`${i}`] }),
      ),
    ])
    expectLevelGoodput(calls, 50)
    await sleep(app.world, 200)
    expect(await counters.call('hot', 'notes')).toEqual(tells.map((_, i) => `${i}`))
  }))
