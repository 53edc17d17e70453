// The previous release shares every kind of work with this one, as in a rolling deploy and a rollback.
import { describe, expect, test, type TestContext } from 'vitest'
import { eventually, sleep } from '../../../src/core/block/test-bed.test-support.ts'
import { newestRelease } from '../release-history.ts'
import { type Fleet, simulateBeside } from './fleet.test-support.ts'

type Side = 'old' | 'new'

const sides = ['old', 'new'] as const
const upTo = (length: number): number[] => Array.from({ length }, (_, n) => n)

describe.for([
  { name: "with compatibility '0.7'", options: { compatibility: '0.7' } },
  { name: 'without a setting', options: {} },
] as const)('beside the previous release $name', ({ options }) => {
  const withFleet = (context: TestContext, body: (fleet: Fleet) => Promise<void>) =>
    simulateBeside(newestRelease.commit, context, ({ world, start }) =>
      body({ world, start: (side) => start(side, side === 'old' ? options : {}) }),
    )

  test('workflows pass through an upgrade and a rollback, and run each step once', (context) =>
    withFleet(context, async ({ world, start }) => {
      const ran: string[] = []
      const workersOf = new Map<string, Set<Side>>()
      const serve = async (side: Side) =>
        (await start(side)).althing.workflows.open('order', async (workflow) => {
          for (let round = 0; round < 16; round++) {
            await workflow.step('work', ({ key }) => {
              workersOf.set(workflow.id, (workersOf.get(workflow.id) ?? new Set<Side>()).add(side))
              ran.push(key)
            })
            await workflow.sleep('rest', '1s')
          }
          return await workflow.waitFor<string>('paid')
        })
      const ids: string[] = []
      let flow = await serve('old')
      for (const side of ['new', 'old', 'new'] as const) {
        const next = await serve(side)
        for (const starter of [flow, next, flow, next]) {
          const id = `order-${ids.length}`
          ids.push(id)
          await starter.start(null, { id })
          await (ids.length % 4 < 2 ? flow : next).signal(id, 'paid', id)
          await sleep(world, 700)
        }
        await flow.close()
        flow = next
        // Each open run takes a step while only this side serves.
        await sleep(world, 2_000)
      }
      expect(await Promise.all(ids.map((id) => flow.result(id)))).toEqual(ids)
      expect([ran.length, new Set(ran).size]).toEqual([192, 192])
      expect(ids.slice(0, 8).map((id) => workersOf.get(id)?.size)).toEqual(Array(8).fill(2))
    }))

  test.for(sides)('jobs keep their ids and their order when the %s worker crashes', (crashing, context) =>
    withFleet(context, async ({ world, start }) => {
      const instances = { old: await start('old'), new: await start('new') }
      const workers = new Set<Side>()
      const done = new Map<string, number[]>()
      const queueOf = (side: Side) =>
        instances[side].althing.queues.open<number>('orders', { perKey: { concurrency: 1 }, attempts: 5 })
      const queues = { old: queueOf('old'), new: queueOf('new') }
      for (const side of sides)
        queues[side].process(async ({ key = '', data }) => {
          workers.add(side)
          await sleep(instances[side].althing.world, 200)
          done.set(key, [...(done.get(key) ?? []), data])
        })
      for (const n of upTo(10))
        for (const key of 'abcd') {
          const [first, second] = n % 2 === 0 ? [queues.old, queues.new] : [queues.new, queues.old]
          await first.add(n, { key, id: `${key}${n}` })
          expect(await second.add(n, { key, id: `${key}${n}` })).toMatchObject({ isNew: false })
        }
      await sleep(world, 500)
      instances[crashing].crash()
      await queues[crashing === 'old' ? 'new' : 'old'].drained()
      expect([...done.values()]).toEqual(Array(4).fill(upTo(10)))
      expect(workers.size).toBe(2)
    }),
  )

  test('both host and call actors, and apply a keyed call once', (context) =>
    withFleet(context, async ({ world, start }) => {
      const open = async (side: Side) =>
        (await start(side)).althing.actors.open('counters', {
          state: { count: 0 },
          methods: {
            add(self) {
              self.set('count', self.state.count + 1)
              return self.state.count
            },
          },
        })
      const both = [await open('old'), await open('new')] as const
      const hosts = [await both[0].host(), await both[1].host()] as const
      await eventually(world, () => expect(hosts.map(({ partitions }) => partitions)).toEqual([32, 32]))
      const addTo = (counters: (typeof both)[number], key: string) =>
        Promise.all(upTo(20).map((id) => counters.call(`id-${id}`, 'add', undefined, { key })))
      for (const counters of both) expect(await addTo(counters, 'first')).toEqual(Array(20).fill(1))
      await hosts[1].close()
      expect(await addTo(both[1], 'second')).toEqual(Array(20).fill(2))
      await both[1].host()
      await hosts[0].close()
      expect(await addTo(both[0], 'third')).toEqual(Array(20).fill(3))
    }))

  test('a consumer group shares its partitions, and gets each message once', (context) =>
    withFleet(context, async ({ world, start }) => {
      const heard: number[] = []
      const consumers = new Set<Side>()
      const topics = []
      for (const side of sides) {
        const topic = (await start(side)).althing.topics.open<number>('orders', { partitions: 4 })
        topics.push(topic)
        topic.process('shipping', ({ data }) => void (heard.push(data), consumers.add(side)))
      }
      await sleep(world, 5_000)
      for (const n of upTo(40)) await topics[n % 2]?.publish(n, { key: `${n}` })
      await sleep(world, 5_000)
      expect([heard.toSorted((a, b) => a - b), consumers.size]).toEqual([upTo(40), 2])
    }))

  test('a schedule runs once for each occurrence, whichever release is left', (context) =>
    withFleet(context, async ({ world, start }) => {
      const ran: string[] = []
      const serve = async (side: Side) => {
        const { althing } = await start(side)
        await althing.cron.schedule({
          name: 'tick',
          schedule: '* * * * *',
          run: ({ id }) => void ran.push(id),
        })
        return althing
      }
      let running = await serve('old')
      for (const side of ['new', 'old'] as const) {
        const next = await serve(side)
        await sleep(world, 120_000)
        await running.close()
        running = next
        await sleep(world, 120_000)
      }
      expect([ran.length, new Set(ran).size]).toEqual([8, 8])
    }))

  test('each asks and answers the other on the bus', (context) =>
    withFleet(context, async ({ start }) => {
      const [old, now] = [(await start('old')).althing, (await start('new')).althing]
      await old.bus.reply('old', () => 'from old')
      await now.bus.reply('new', () => 'from new')
      expect([await now.bus.request('old', 1), await old.bus.request('new', 1)]).toEqual([
        'from old',
        'from new',
      ])
    }))
})
