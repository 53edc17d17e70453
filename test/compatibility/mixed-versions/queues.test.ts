import { expect } from 'vitest'
import type { QueueOptions } from '../../../src/blocks/queues/queue.ts'
import { putJson } from '../../../src/core/block/key-operations.ts'
import { eventually, failureOf, keysUnder, sleep } from '../../../src/core/block/test-bed.test-support.ts'
import { type Fleet, testFleet, type Version } from './fleet.test-support.ts'

const inOrder = { perKey: { concurrency: 1 } }
const upTo = (length: number): number[] => Array.from({ length }, (_, n) => n)
const never = (): Promise<never> => new Promise(() => {})
const otherThan = (version: Version): Version => (version === 'old' ? 'new' : 'old')

async function bothVersions({ start }: Fleet, options: QueueOptions<number> = {}) {
  const open = async (version: Version) => (await start(version)).queues.open('q', options)
  return { old: await open('old'), new: await open('new') }
}

for (const version of ['old', 'new'] as const) {
  const other = otherThan(version)

  for (const starts of ['first', 'last'])
    testFleet(
      `a key keeps its order across producers, if the ${version} worker starts ${starts}`,
      async (fleet) => {
        const queues = await bothVersions(fleet, inOrder)
        const ran: number[] = []
        const work = () => queues[version].process(({ data }) => ran.push(data), { concurrency: 4 })
        if (starts === 'first') work()
        await sleep(fleet.world, 100)
        for (const n of upTo(18)) {
          const queue = n % 2 === 0 ? queues.new : queues.old
          if (n % 3 === 2) await fleet.store.txn(await queue.writes(n, { key: 'k' }))
          else await queue.add(n, { key: 'k' })
        }
        if (starts === 'last') work()
        await eventually(fleet.world, () => expect(ran).toHaveLength(18))
        expect(ran).toEqual(upTo(18))
      },
    )

  testFleet(`ids, results and jobsMax hold across versions beside the ${version} worker`, async (fleet) => {
    const queues = await bothVersions(fleet, { jobsMax: 3, waitTimeout: '100ms' })
    queues[version].process(({ data }) => data)
    await sleep(fleet.world, 100)
    for (const id of ['old', 'new'] as const) {
      const rival = queues[otherThan(id)]
      expect((await queues[id].add(1, { id, delay: '300ms' })).isNew).toBe(true)
      expect((await rival.add(2, { id })).isNew).toBe(false)
      expect((await fleet.store.txn(await rival.writes(3, { id }))).succeeded).toBe(false)
      expect(await rival.result(id)).toBe(1)
      expect((await rival.add(4, { id })).isNew).toBe(false)
    }
    for (const queue of [queues.new, queues.old, queues.new]) await queue.add(0, { delay: '1h' })
    for (const queue of [queues.old, queues.new])
      expect(await failureOf(queue.add(0))).toMatchObject({ code: 'overloaded' })
  })

  testFleet(`the ${version} version pauses a moved queue, and the other resumes it`, async (fleet) => {
    const queues = await bothVersions(fleet)
    const ran: number[] = []
    queues.new.process(({ data }) => ran.push(data))
    await (await queues.old.add(0)).result()
    await queues[version].pause()
    const job = await queues[other].add(1)
    await sleep(fleet.world, 2_000)
    expect(ran).toEqual([0])
    await queues[other].resume()
    await job.result()
  })

  testFleet(
    `the ${version} worker cannot complete a job that the other version has cancelled`,
    async (fleet) => {
      const queues = await bothVersions(fleet, { attempts: 1 })
      await queues.new.process(never).setConcurrency(0)
      await sleep(fleet.world, 100)
      let isCancelled: boolean | undefined
      queues[version].process(async ({ id, atEnd }) => {
        atEnd([putJson('effects/a', 1)])
        isCancelled = await queues[other].cancel(id)
      })
      const { id } = await queues.old.add(0)
      await sleep(fleet.world, 1_000)
      expect([isCancelled, await keysUnder(fleet.store, 'effects/')]).toEqual([true, []])
      for (const queue of [queues.old, queues.new])
        expect(await failureOf(queue.result(id))).toMatchObject({ code: 'aborted' })
    },
  )

  testFleet(
    `both versions get jobs within one concurrency limit, if the ${version} worker starts first`,
    async (fleet) => {
      const queues = await bothVersions(fleet, { concurrency: 3 })
      const ranOn: Version[] = []
      let [active, most] = [0, 0]
      await queues[version].addMany(upTo(40).map((data) => ({ data })))
      for (const each of [version, other]) {
        const handle = async (): Promise<void> => {
          most = Math.max(most, ++active)
          await sleep(fleet.world, 200)
          active -= 1
          ranOn.push(each)
        }
        queues[each].process(handle, { concurrency: 2 })
        await sleep(fleet.world, 300)
      }
      await eventually(fleet.world, () => expect(ranOn).toHaveLength(40))
      expect([most, new Set(ranOn.slice(-15)).size]).toEqual([3, 2])
    },
  )
}

const rate = { max: 5, per: '2s' } as const
for (const [name, limits] of Object.entries({
  queue: { ...inOrder, rate },
  key: { perKey: { concurrency: 1, rate } },
}))
  testFleet(`the rate of a ${name} holds through a move and a return`, async (fleet) => {
    const queues = await bothVersions(fleet, limits)
    const starts: { data: number; atMs: number }[] = []
    const handle = ({ data }: { readonly data: number }) =>
      starts.push({ data, atMs: fleet.world.clock.monotonicMs() })
    queues.old.process(handle)
    for (const n of upTo(3)) await (await queues.old.add(n, { key: 'k' })).result()
    const canary = queues.new.process(handle)
    await sleep(fleet.world, 200)
    for (const n of upTo(17)) await queues.new.add(3 + n, { key: 'k' })
    await sleep(fleet.world, 500)
    expect(starts).toHaveLength(5)
    await eventually(fleet.world, () => expect(starts).toHaveLength(15))
    await canary.drain()
    await queues.old.drained()
    expect(starts.map(({ data }) => data)).toEqual(upTo(20))
    expect(starts.filter(({ atMs }, i) => atMs - (starts[i - 5]?.atMs ?? -Infinity) < 2_000)).toEqual([])
  })

testFleet('the death of an old worker costs an attempt', async ({ start, world }) => {
  const old = await start('old')
  const queue = (await start('new')).queues.open('q')
  old.queues.open('q').process(never, { concurrency: 2 })
  await sleep(world, 100)
  const [last, spare] = [await queue.add(0, { attempts: 1 }), await queue.add(0, { attempts: 2 })]
  await sleep(world, 100)
  queue.process(({ attempt }) => attempt)
  await sleep(world, 100)
  old.crash()
  expect(await failureOf(last.result())).toMatchObject({ details: { reason: 'worker-lost', attempts: 1 } })
  expect(await spare.result()).toBe(2)
})

for (const by of ['add', 'writes'])
  testFleet(`an old worker gets the jobs of an earlier ${by}`, async (fleet) => {
    const queues = await bothVersions(fleet)
    if (by === 'add') await queues.new.add(21, { id: 'a' })
    else await fleet.store.txn(await queues.new.writes(21, { id: 'a' }))
    const results: unknown[] = []
    void queues.new.result('a').then((result) => results.push(result))
    await sleep(fleet.world, 3_000)
    queues.old.process(({ data }) => 2 * data)
    await eventually(fleet.world, () => expect(results).toEqual([42]))
  })

testFleet(
  'the last new worker returns retries, delays, dependencies, dead jobs and a pause',
  async ({ start, world }) => {
    const canary = await start('new')
    const queue = canary.queues.open('q', { ...inOrder, backoff: { first: '4s' } })
    queue.process(() => Promise.reject(new Error('a bug')))
    await queue.add(0, { id: 'dead', attempts: 1 })
    await queue.add(0, { id: 'retry', key: 'k' })
    await queue.add(0, { id: 'next', key: 'k' })
    await queue.add(0, { id: 'child', after: [await queue.add(0, { id: 'late', delay: '8s' })] })
    await sleep(world, 200)
    await queue.pause()
    const old = (await start('old')).queues.open('q', inOrder)
    const ran: string[] = []
    old.process(({ id, attempt }) => ran.push(`${id} ${attempt}`))
    await old.add(0, { id: 'last', key: 'k' })
    await sleep(world, 200)
    await canary.queues.close()
    expect(await old.replay()).toEqual(['dead'])
    await sleep(world, 500)
    expect(ran).toEqual([])
    await old.resume()
    await old.drained()
    expect(ran).toEqual(['dead 1', 'retry 2', 'next 1', 'last 1', 'late 1', 'child 1'])
  },
)

testFleet('producers add directly again after a quiet minute, and still notice an old one', async (fleet) => {
  const queues = await bothVersions(fleet, inOrder)
  const ran: number[] = []
  queues.new.process(({ data }) => ran.push(data))
  await sleep(fleet.world, 100)
  await queues.old.add(0, { delay: '1d' })
  await queues.new.add(0, { delay: '1d' })
  await sleep(fleet.world, 70_000)
  await queues.new.add(0, { delay: '1d' })
  expect(await keysUnder(fleet.store, '/althing/queues/q/jobs/')).toHaveLength(2)
  await queues.old.add(0, { key: 'k' })
  await (await queues.new.add(1, { key: 'k' })).result()
  expect(ran).toEqual([0, 1])
})

testFleet('writes() shares its ids with an old producer that has just appeared', async (fleet) => {
  const queues = await bothVersions(fleet)
  const write = async (id: string) => (await fleet.store.txn(await queues.new.writes(0, { id }))).succeeded
  expect(await write('before')).toBe(true)
  await queues.old.add(0, { id: 'old' })
  expect([await write('old'), await write('new')]).toEqual([false, true])
  expect((await queues.old.add(0, { id: 'new' })).isNew).toBe(false)
})
