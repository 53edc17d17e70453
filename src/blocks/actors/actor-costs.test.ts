import { expect, test } from 'vitest'
import { putJson } from '../../core/block/key-operations.ts'
import { type App, overriding, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import type { Store } from '../../core/contracts/store.ts'
import { open } from '../../index.ts'
import { hostScripted, idsOf } from './actors.test-support.ts'

/** Counts the traffic on keys that match. `keysInRange` is what an engine may have to scan. */
function metered(app: App, keys: RegExp) {
  const zero = { operations: 0, keysInRange: 0, bytes: 0 }
  let cost = { ...zero }
  const txn: Store['txn'] = async (request, options) => {
    const reply = await app.store.txn(request, options)
    for (const [index, operation] of (request.then ?? []).entries()) {
      const each = reply.replies[index]
      if (!keys.test(operation.key)) continue
      cost.operations++
      if (each?.op === 'range') cost.keysInRange += each.count
      for (const { key, value } of each?.op === 'range'
        ? each.kvs
        : operation.op === 'put'
          ? [operation]
          : [])
        cost.bytes += key.length + value.length
    }
    return reply
  }
  const range: Store['range'] = async (request, options) => {
    const reply = await app.store.range(request, options)
    if (keys.test(request.key)) cost.keysInRange += reply.count
    return reply
  }
  const measure = async (work: () => Promise<unknown>) => {
    cost = { ...zero }
    await work()
    return { ...cost }
  }
  return { app: { ...app, store: overriding(app.store, { txn, range }) }, measure }
}

test('waking, appending and reading the tail cost the same with 100,000 messages as with ten', async () => {
  await simulate(async (plain) => {
    const { app, measure } = metered(plain, /^\/actors\/|\/(data|ids|timers)\//)
    const { counters, inside, host } = await hostScripted(app)
    const append = (id: string, count: number) =>
      inside(id, (self) => self.list('messages').push(...idsOf(count).fill('hello')))
    await append('a', 10)
    for (let round = 0; round < 1_000; round++) await append('b', 100)
    await host.close()
    await counters.host()
    const costOf = (id: string) =>
      measure(() => append(id, 1).then(() => inside(id, (self) => self.list('messages').slice(-5))))
    const [short, long] = [await costOf('a'), await costOf('b')]
    expect([short, long]).toMatchObject([
      { operations: 7, keysInRange: 6 },
      { operations: 7, keysInRange: 6 },
    ])
    expect(long.bytes - short.bytes).toBeLessThan(10)
    expect(await inside('b', (self) => self.list('messages').length())).toBe(100_001)
    await counters.destroy('b')
    expect(await inside('b', (self) => self.list('messages').length())).toBe(0)
  })
})

test('a host neither reads nor loads anything for timers that are not due', async () => {
  await simulate(async (plain) => {
    const { app, measure } = metered(plain, /^\/actors\/|\/(due|timers)\//)
    const { counters, inside, host } = await hostScripted(app)
    for (const group of idsOf(10))
      await Promise.all(
        idsOf(200).map((id) =>
          inside(group + id, ({ timers }) => timers.set('add', { after: '5m', input: 1 })),
        ),
      )
    await sleep(app.world, 65_000)
    expect(host.awake).toBe(0)
    await host.close()
    expect(await measure(() => counters.host().then(() => sleep(app.world, 130_000)))).toMatchObject({
      keysInRange: 0,
      bytes: 0,
    })
    await sleep(app.world, 120_000)
    const fired = await app.store.range({ key: '/actors/', end: '/actors0', countOnly: true })
    expect(fired.count).toBe(2_000)
  })
})

test('a host can commit more writes in a few seconds than one lease holds receipts', async () => {
  await using althing = await open('memory:')
  const counters = althing.actors.open('counters', {
    state: { count: 0 },
    methods: { add: (self) => self.set('count', self.state.count + 1), get: (self) => self.state.count },
  })
  await counters.host()
  for (let left = 10_100; left > 0; left--) await counters.call('a', 'add')
  expect(await counters.call('a', 'get')).toBe(10_100)
})

test('a host starts with the same reads, however many actors are stored', async () => {
  const costAt = (groups: number) =>
    simulate(async (plain) => {
      const families = ['data', 'ids', 'timers', 'dead', 'due'].map(
        (each) => `/althing/actors/counters/${each}/0/z`,
      )
      for (const prefix of ['/actors/counters/count/', ...families])
        for (const group of idsOf(groups))
          await plain.store.txn({ then: idsOf(20).map((id) => putJson(prefix + group + id, 1)) })
      const { app, measure } = metered(plain, /^(?!.*\/live\/)/)
      return await measure(() => hostScripted(app).then(() => sleep(app.world, 5_000)))
    })
  const [few, many] = [await costAt(1), await costAt(100)]
  expect([many.keysInRange, many.bytes]).toEqual([few.keysInRange, few.bytes])
})
