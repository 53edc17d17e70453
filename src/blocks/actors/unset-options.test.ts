import { expect, test } from 'vitest'
import { prefixRange, textFromBytes } from '../../core/base/bytes.ts'
import { failureReportsPrefix } from '../../core/block/failure-reports.ts'
import { type App, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { ActorService } from './actor-service.ts'
import { hostScripted, idsOf, openCounters, spawnHost, untilShared } from './actors.test-support.ts'

async function reportsOf({ store }: App): Promise<string> {
  const { kvs } = await store.range(prefixRange(failureReportsPrefix))
  return kvs.map(({ value }) => textFromBytes(value)).join()
}

test('a slow tell and a slow timer run once, are named as stuck, and keep their changes', () =>
  simulate(async (app) => {
    const { counters, script, inside } = await hostScripted(app)
    let runs = 0
    const slow = script(async (self) => {
      runs++
      await sleep(app.world, 320_000)
      self.set('count', 1)
    })
    await counters.tell('ada', 'run', slow)
    await inside('bob', (self) => self.timers.set('run', { after: '1s', input: slow }))
    await sleep(app.world, 310_000)
    expect(await reportsOf(app)).toMatch(/actor 'ada'.*running for over 5m/)
    await sleep(app.world, 15_000)
    expect([runs, await counters.call('ada', 'get'), await counters.call('bob', 'get')]).toEqual([2, 1, 1])
    expect(await reportsOf(app)).toBe('')
  }))

test('a slow wake is awaited, and one that hangs does not prevent a destroy', () =>
  simulate(async (app) => {
    const woken: string[] = []
    const counters = openCounters(app, {
      wake: ({ id }) => sleep(app.world, id === 'ada' ? 70_000 : 1e9).then(() => void woken.push(id)),
    })
    await counters.host()
    await Promise.all([counters.tell('ada', 'add', 1), counters.tell('bob', 'add', 1)])
    await sleep(app.world, 75_000)
    expect([await counters.peek([{ id: 'ada', field: 'count' }]), woken]).toEqual([[1], ['ada']])
    await counters.destroy('bob')
  }))

test("a host that omits an option follows the one that has set it, and so does a caller's wait", () =>
  simulate(async (app, bed) => {
    const runs: string[] = []
    const run = ({ id }: { id: string }, input: string) =>
      input === 'slow' ? sleep(app.world, 20_000) : Promise.reject(new Error(`run ${runs.push(id)}`))
    const stating = await spawnHost(bed, 'stating', { hooks: { run, attempts: 1, timeout: '1m' } })
    const omitting = await spawnHost(bed, 'omitting', { hooks: { run } })
    await untilShared(app, [stating.host, omitting.host], [4, 4])
    const caller = openCounters(app)
    await Promise.all(idsOf(12).map((id) => caller.tell(id, 'run', 'fail')))
    await caller.call('ada', 'get')
    await caller.call('ada', 'run', 'slow')
    expect([runs.length, (await caller.deadLetters()).length]).toEqual([12, 12])
  }))

test("a tell keeps its sender's attempts on a host that omits them", () =>
  simulate(async (app) => {
    const { counters, script } = await hostScripted(app)
    await openCounters(app, { attempts: 1 }).tell(
      'ada',
      'run',
      script(() => Promise.reject(new Error('no'))),
    )
    await sleep(app.world, 500)
    expect(await counters.deadLetters()).toMatchObject([{ attempts: 1 }])
  }))

test('hosts that set different values are reported until one has left', () =>
  simulate(async (app, bed) => {
    await openCounters(app, { attempts: 1 }).host()
    await spawnHost(bed, 'other', { hooks: { attempts: 5 } })
    await sleep(app.world, 45_000)
    expect(await reportsOf(app)).toMatch(/attempts is 1 in .*, and 5 in/)
    bed.process('other').crash()
    await sleep(app.world, 25_000)
    expect(await reportsOf(app)).toBe('')
  }))

test('no Date is shared between actors, fields, or with the code that gave it', () =>
  simulate(async (app) => {
    const given = new Date(0)
    const trials = new ActorService(app).open('trials', {
      state: { plan: { ends: [given], byName: new Map([['first', given]]) }, from: given, to: given },
      methods: {
        extend(self) {
          const { plan } = self.state
          for (const date of [plan.ends[0], plan.byName.get('first')]) date?.setTime(5)
          self.set('plan', plan)
          const date = new Date(1)
          self.set('from', date)
          date.setTime(2)
          self.set('to', date)
        },
        times: ({ state: { plan, from, to } }) =>
          [plan.ends[0], plan.byName.get('first'), from, to].map(Number),
      },
    })
    await trials.host()
    await trials.call('ada', 'extend')
    expect(await trials.call('ada', 'times')).toEqual([5, 5, 1, 2])
    expect([await trials.call('bob', 'times'), Number(given)]).toEqual([[0, 0, 0, 0], 0])
  }))

test('a Date that is changed in place, without set or before a throw, keeps its stored time', () =>
  simulate(async (app) => {
    const trials = new ActorService(app).open('trials', {
      state: { plan: { ends: [new Date(1)] } },
      methods: {
        extend(self, how: 'set' | 'forget' | 'throw') {
          const { plan } = self.state
          plan.ends[0]?.setTime(Number(plan.ends[0]) + 1)
          if (how !== 'forget') self.set('plan', plan)
          if (how === 'throw') throw new Error('declined')
        },
        end: (self) => Number(self.state.plan.ends[0]),
      },
    })
    const host = await trials.host()
    const afterBoth = async (): Promise<number> => {
      await trials.call('ada', 'extend', 'forget')
      await expect(trials.call('ada', 'extend', 'throw')).rejects.toThrow('declined')
      await trials.call('ada', 'extend', 'forget')
      await sleep(app.world, 15_000)
      return await trials.call('ada', 'end')
    }
    expect(await afterBoth()).toBe(1)
    await trials.call('ada', 'extend', 'set')
    expect([await afterBoth(), await afterBoth()]).toEqual([2, 2])
    await host.close()
    await trials.host()
    expect(await afterBoth()).toBe(2)
  }))

test('a local call shares neither its input nor a result that can change', () =>
  simulate(async (app) => {
    const open = () =>
      new ActorService(app).open('lists', {
        state: { count: 0 },
        wake: () => ({ seen: [] as number[] }),
        methods: {
          add(self, input: { item: { n: number }; note?: undefined }) {
            self.memory.seen.push(input.item.n)
            self.set('count', Object.keys(input).length)
            input.item.n = -1
            return self.memory.seen
          },
          seen: (self) => self.memory.seen,
          count: (self) => self.state.count,
        },
      })
    const lists = open()
    await lists.host()
    // The second handle has not loaded its code yet.
    for (const [id, handle] of [
      ['a', lists],
      ['b', open()],
    ] as const) {
      const input = { item: { n: 0 }, note: undefined }
      const calls = [1, 2].map((n) => {
        input.item.n = n
        return handle.call(id, 'add', input)
      })
      expect([await Promise.all(calls), input.item.n]).toEqual([[[1], [1, 2]], 2])
      ;(await handle.call(id, 'seen')).pop()
      expect([await handle.call(id, 'seen'), await handle.call(id, 'count')]).toEqual([[1, 2], 1])
    }
  }))

test('items with dates keep their identity within a method', () =>
  simulate(async (app) => {
    const lists = new ActorService(app).open('lists', {
      state: { items: [] as { at: Date }[] },
      methods: {
        run(self) {
          const items = [1, 2, 3].map((ms) => ({ at: new Date(ms) }))
          self.set('items', items)
          for (const item of items.slice(1))
            self.set(
              'items',
              self.state.items.filter((each) => each !== item),
            )
          return self.state.items
        },
      },
    })
    await lists.host()
    expect(await lists.call('a', 'run')).toEqual([{ at: new Date(1) }])
  }))
