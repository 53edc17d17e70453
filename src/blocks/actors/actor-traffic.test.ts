import { expect, test } from 'vitest'
import { effort } from '../../../test/levels/level.ts'
import { type App, keysUnder, overriding, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import type { Operation, Store } from '../../core/contracts/store.ts'
import { partitionOf } from './actor-keys.ts'
import { hostScripted, idsOf, openCounters, spawnHost, untilShared } from './actors.test-support.ts'

const root = '/althing/actors/counters/'

/** Records the transactions, and delays each. */
function recorded(app: App, delayMs: number) {
  const sent: (readonly Operation[])[] = []
  const txn: Store['txn'] = async (request, options) => {
    sent.push(request.then ?? [])
    await sleep(app.world, delayMs)
    return await app.store.txn(request, options)
  }
  const count = (op: string, family: string): number =>
    sent.filter(([first]) => first?.op === op && first.key.startsWith(root + family)).length
  return { app: { ...app, store: overriding(app.store, { txn }) }, sent, count }
}

test('under load, tells and effects are not read back, and are deleted by later commits', async () => {
  await simulate(async (plain) => {
    const { app, sent, count } = recorded(plain, 4)
    const jobs: string[] = []
    const queue = { name: 'jobs', add: async (id: string) => void jobs.push(id) }
    const { counters, inside } = await hostScripted(app, { targets: [queue] })
    const calls = []
    for (const [index, id] of idsOf(600).entries()) {
      if (index === 200) sent.length = 0
      calls.push(
        inside(id, (self) => {
          self.addJob(queue, id)
          self.tell('total', 'add', 1)
        }),
      )
      await sleep(app.world, 2)
    }
    await Promise.all(calls)
    expect([count('range', 'mail'), count('range', 'outbox'), count('delete', 'outbox')]).toEqual([0, 0, 0])
    expect(count('put', 'gates')).toBeLessThan(70)
    await sleep(app.world, 1_000)
    expect([jobs.toSorted(), await counters.call('total', 'get')]).toEqual([idsOf(600).toSorted(), 600])
    expect(await keysUnder(app.store, `${root}outbox/`)).toEqual([])
    await sleep(app.world, 3_000)
    sent.length = 0
    await sleep(app.world, 30_000)
    expect(sent).toEqual([])
  })
})

test('a lone caller never waits for a batch', async () => {
  const elapsedMs = (linger: number | undefined) =>
    simulate(async (app) => {
      const counters = openCounters(recorded(app, 4).app)
      await counters.host({ linger })
      const startMs = app.world.clock.monotonicMs()
      for (const id of idsOf(50)) await counters.call(id, 'add', 1)
      return app.world.clock.monotonicMs() - startMs
    })
  expect(await elapsedMs(undefined)).toBe(await elapsedMs(0))
})

test('under an uneven load, commits keep their beat and waking actors are read with them', async () => {
  await simulate(async (plain) => {
    const { app, sent } = recorded(plain, 4)
    const counters = openCounters(app)
    await counters.host()
    const calls = []
    const hot = idsOf(50)
    for (let step = 0; step < 600; step++) {
      if (step === 200) sent.length = 0
      for (let left = Math.floor(5 * app.world.random.float()); left > 0; left--)
        calls.push(counters.call(hot[calls.length % hot.length] as string, 'add', 1))
      calls.push(counters.call(`sleeper-${step}`, 'get'))
      await sleep(app.world, 9)
    }
    await Promise.all(calls)
    const beats = (400 * 9) / 20
    expect(sent.length).toBeLessThan(2.1 * beats)
  })
})

test.each([1, 16])(
  '%i callers that await each answer leave the beat once the load has ended',
  async (count) => {
    const elapsedMs = (linger: number | undefined) =>
      simulate(async (app) => {
        const counters = openCounters(recorded(app, 4).app)
        await counters.host({ linger })
        const callAll = (round: string) =>
          Promise.all(
            idsOf(count).map(async (caller) => {
              for (const id of idsOf(60)) await counters.call(round + caller + id, 'add', 1)
            }),
          )
        await Promise.all(
          idsOf(400).map((_, index) =>
            sleep(app.world, 2 * index).then(() => counters.call(`hot-${index % 30}`, 'add', 1)),
          ),
        )
        await callAll('first')
        const startMs = app.world.clock.monotonicMs()
        await callAll('second')
        return app.world.clock.monotonicMs() - startMs
      })
    expect((await elapsedMs(undefined)) / (await elapsedMs(0))).toBeLessThan(count === 1 ? 1.01 : 1.25)
  },
)

test("a read of a collection waits only for the actor's writes to the same keys", async () => {
  await simulate(async (plain) => {
    const gate = Promise.withResolvers<void>()
    const txn: Store['txn'] = async (request, options) => {
      if (request.then?.some(({ op, key }) => op === 'put' && key.includes('/data/'))) await gate.promise
      return await plain.store.txn(request, options)
    }
    const { inside } = await hostScripted({ ...plain, store: overriding(plain.store, { txn }) })
    const seen: unknown[] = []
    const calls: Promise<unknown>[] = []
    for (const key of ['first', 'second']) {
      calls.push(inside('a', (self) => self.map('m').set(key, key)))
      await sleep(plain.world, 100)
    }
    for (const key of ['other', 'first', 'second'])
      calls.push(inside('a', async (self) => seen.push(await self.map('m').get(key))))
    await sleep(plain.world, 100)
    expect(seen).toEqual([undefined])
    gate.resolve()
    await Promise.all(calls)
    expect(seen).toEqual([undefined, 'first', 'second'])
  })
})

test('a tell counts once if the watch reports it after a read has delivered it', async () => {
  await simulate(async (app) => {
    const [reads, events] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
    const txn: Store['txn'] = async (request, options) => {
      if (request.then?.[0]?.key.includes('/mail/') === true) await reads.promise
      return await app.store.txn(request, options)
    }
    const watch: Store['watch'] = (request) => {
      const real = app.store.watch(request)
      return {
        close: () => real.close(),
        async *[Symbol.asyncIterator]() {
          for await (const batch of real) {
            if (batch.kind === 'events' && request.key.includes('/mail/')) await events.promise
            yield batch
          }
        },
      }
    }
    const counters = openCounters({ ...app, store: overriding(app.store, { txn, watch }) })
    await counters.host()
    await openCounters(app).tell('a', 'add', 1)
    for (const gate of [reads, events]) {
      gate.resolve()
      await sleep(app.world, 1_000)
      expect(await counters.call('a', 'get')).toBe(1)
    }
  })
})

test('a new tell does not overtake the backlog in the store', async () => {
  await simulate(async (app) => {
    const seen: string[] = []
    const gates = new Map(['actor-0', 'actor-100'].map((id) => [id, Promise.withResolvers<void>()]))
    const run = (_: unknown, note: string) => seen.push(note) && gates.get(note)?.promise
    const counters = openCounters(app, { run })
    await counters.host()
    await Promise.all(idsOf(1_100).map((note) => counters.tell('a', 'run', note)))
    await sleep(app.world, 5_000)
    for (const [index, gate] of [...gates.values()].entries()) {
      gate.resolve()
      await sleep(app.world, 2_000)
      await counters.tell('a', 'run', `actor-${1_100 + index}`)
      await sleep(app.world, 2_000)
    }
    expect(seen).toEqual(idsOf(1_102))
  })
})

test.each(effort([200], [8, 200]))(
  'a new owner skips the receipts of unrelated hosts, with %i partitions',
  async (partitions) => {
    await simulate(async (app, bed) => {
      let records = 0
      const range: Store['range'] = async (request, options) => {
        const reply = await app.store.range(request, options)
        if (request.key.includes('/receipts/')) records += reply.kvs.length
        return reply
      }
      const counters = openCounters({ ...app, store: overriding(app.store, { range }) }, { partitions })
      const host = await counters.host()
      const other = await spawnHost(bed, 'other', { hooks: { partitions } })
      await untilShared(app, [host, other.host], [partitions / 2, partitions / 2])
      const idIn = (index: number) =>
        idsOf(5_000).find((id) => partitionOf(id, partitions) === index) as string
      const [staying, moving] = [idIn(0), idIn(partitions - 1)]
      for (let left = 1_200; left > 0; left--) await counters.call(staying, 'add', 1)
      for (const key of idsOf(40)) await counters.call(moving, 'add', 1, { key })
      await other.host.close()
      for (const key of idsOf(40)) await counters.call(moving, 'add', 1, { key })
      expect(await counters.call(moving, 'get')).toBe(40)
      expect(records).toBeLessThan(100)
    })
  },
)

test('stored receipts are found with and without a mask in their key', async () => {
  await simulate(async (app) => {
    const stored = {
      '9b653d99f25c208a/195': '0\ta\vadd\vold\t7\n',
      'bb4e86d78586aea3/1/2': '0\ta\vadd\vnew\t8\n',
    }
    for (const [key, text] of Object.entries(stored))
      await app.store.txn({ then: [{ op: 'put', key: `${root}receipts/${key}`, value: Buffer.from(text) }] })
    const counters = openCounters(app, { partitions: 1 })
    await counters.host()
    expect(await Promise.all(['old', 'new'].map((key) => counters.call('a', 'add', 1, { key })))).toEqual([
      7, 8,
    ])
  })
})
