import { expect, test } from 'vitest'
import { failureOf, keysUnder, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { reject } from '../../core/retries/retry-errors.ts'
import { TransactionService } from '../transactions/transaction-service.ts'
import { type Counter, hostScripted, openCounters, spawnHost } from './actors.test-support.ts'

const results = '/althing/actors/counters/results/'

test('a step and a compensation that are repeated minutes later, at another host, each count once', () =>
  simulate(async (app, bed) => {
    await spawnHost(bed, 'host0')
    const counters = openCounters(app)
    const seen: number[] = []
    let hosts = 0
    const add = async (by: number, { key, attempt }: { key: string; attempt: number }) => {
      seen.push(await counters.call('ada', 'add', by, { key }))
      if (attempt > 1) return
      bed.process(`host${hosts}`).crash()
      await sleep(app.world, 120_000)
      await spawnHost(bed, `host${++hosts}`)
      throw new Error('an outage')
    }
    const order = new TransactionService(app).open('order', async (saga) => {
      await saga.step('charge', (context) => add(-30, context), {
        compensate: (_, context) => add(30, context),
      })
      throw reject('sold out')
    })
    await expect(order.run(null)).rejects.toThrow('sold out')
    expect(seen).toEqual([-30, -30, 0, 0])
  }))

test('with keepKeysFor, every key lasts that long and then leaves the store; calls keep their order', () =>
  simulate(async (app) => {
    const counters = openCounters(app, { keepKeysFor: '4m' })
    await counters.host()
    const add = (key?: string) => counters.call('ada', 'add', 1, { key })
    expect(await Promise.all([add('a'), add('a'), add(), add('b')])).toEqual([1, 1, 2, 3])
    await sleep(app.world, 235_000)
    expect(await Promise.all([add('a'), add('c')])).toEqual([1, 4])
    await sleep(app.world, 300_000)
    expect(await keysUnder(app.store, results)).toEqual([])
  }))

test('keys that last a minute cost no record of their own, and count once at the next host', () =>
  simulate(async (app) => {
    const counters = openCounters(app, { keepKeysFor: '1m' })
    const first = await counters.host()
    await counters.call('ada', 'add', 1, { key: 'a' })
    await sleep(app.world, 58_000)
    await first.close()
    await counters.host()
    expect(await counters.call('ada', 'add', 1, { key: 'a' })).toBe(1)
    expect(await keysUnder(app.store, results)).toEqual([])
    expect(() => openCounters(app, { keepKeysFor: 'long' })).toThrow('keepKeysFor')
  }))

test('by default a key outlasts its receipt, for local and remote callers', () =>
  simulate(async (app) => {
    const [local, remote] = [openCounters(app), openCounters(app)]
    await local.host()
    const add = async () => [
      await local.call('ada', 'add', 1, { key: 'a' }),
      await remote.call('ada', 'add', 1, { key: 'b' }),
    ]
    await add()
    await sleep(app.world, 120_000)
    expect(await add()).toEqual([1, 2])
  }))

test('a key outlasts its receipt even if its call fills a whole transaction', () =>
  simulate(async (app) => {
    const counters = openCounters(app, {
      run(self, count) {
        for (let entry = 0; entry < Number(count); entry++) self.map('entries').set(`${entry}`, 0)
        self.set('count', self.state.count + 1)
        return self.state.count
      },
    })
    await counters.host()
    const counts = ['121', '122', '123', '124', '125', '126']
    const call = (count: string) => counters.call(count, 'run', count, { key: 'a' })
    await Promise.all(counts.map(call))
    await sleep(app.world, 120_000)
    expect(await Promise.all(counts.map(call))).toEqual([1, 1, 1, 1, 1, 1])
  }))

test.each([1, 30_000])(
  'a key outlasts its receipt at the byte limit, with a result of %i characters',
  (length) =>
    simulate(async (app) => {
      let runs = 0
      const { inside, script, counters } = await hostScripted(app)
      const fill = (bytes: number) => (self: Counter) => {
        self.map('entries').set('a', 'x'.repeat(1_000_000))
        self.map('entries').set('b', 'x'.repeat(bytes))
        runs++
        return 'x'.repeat(length)
      }
      const { message } = (await failureOf(inside('ada', fill(999_000)))) as Error
      const [written = 0, limit = 0] = message.match(/\d+(?= bytes)/g)?.map(Number) ?? []
      const input = script(fill(999_000 - (written - limit) - 50))
      await counters.call('ada', 'run', input, { key: 'a' })
      await sleep(app.world, 120_000)
      expect([await counters.call('ada', 'run', input, { key: 'a' }), runs]).toEqual(['x'.repeat(length), 2])
    }),
)

test("a caller's keepKeysFor holds for its calls, although no host sets it", () =>
  simulate(async (app) => {
    const counters = openCounters(app, { keepKeysFor: '1h' })
    await openCounters(app, { keepKeysFor: '1m' }).host()
    await counters.call('ada', 'add', 1, { key: 'a' })
    await sleep(app.world, 200_000)
    expect(await counters.call('ada', 'add', 1, { key: 'a' })).toBe(1)
  }))
