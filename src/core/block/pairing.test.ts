import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { pause } from '../contracts/waiting.ts'
import type { World } from '../contracts/world.ts'
import { Simulation } from '../../testing/world/simulation.ts'
import { answerMs, generationMs, Pairing, type PairRecord, type Side } from './pairing.ts'

interface Data {
  record?: PairRecord
  incarnation?: string
}

const refused = { code: 'conflict', details: { reason: 'diverged' } }

function setUp(step: () => Promise<unknown> = async () => {}) {
  let nowMs = 0
  const clock = { wallMs: () => nowMs, monotonicMs: () => nowMs }
  const side =
    (data: Data): Side =>
    async () => {
      await step()
      const { record, incarnation } = data
      const replace = async (next: PairRecord) => {
        await step()
        if (data.record === record) data.record = next
        return data.record === next
      }
      return { record, incarnation, replace }
    }
  return {
    pair: (store: Data, part: Data) =>
      new Pairing({ world: { clock } as World, store: side(store), part: side(part), title: '', remedy: '' }),
    age: () => (nowMs += generationMs),
  }
}

test('processes that race or crash never separate a pair', () =>
  fc.assert(
    fc.property(
      fc.scheduler(),
      fc.array(fc.constantFrom('renew', 'check', 'exclude', 'adopt')),
      fc.array(fc.nat(60)),
      async (scheduler, calls, crashes) => {
        let steps = 0
        const { pair, age } = setUp(async () => {
          await scheduler.schedule(Promise.resolve())
          age()
          if (crashes.includes(steps++)) throw new RangeError('crash')
        })
        const pairing = pair({}, {})
        const ends = await scheduler.waitFor(Promise.allSettled(calls.map((call) => pairing[call]())))
        expect(
          ends.filter((end) => end.status === 'rejected' && !(end.reason instanceof RangeError)),
        ).toEqual([])
      },
    ),
  ))

test('either side may lose one generation, and not two', async () => {
  const { pair, age } = setUp()
  const [store, part] = [{}, {}]
  await pair(store, part).renew()
  const mixes = [pair({ ...store }, part), pair(store, { ...part })]
  const together = pair({ ...store }, { ...part })
  age()
  for (let i = 0; i < 3; i++) await pair(store, part).renew()
  for (const mix of mixes) await mix.check()
  age()
  await pair(store, part).renew()
  for (const mix of mixes) await expect(mix.renew()).rejects.toMatchObject(refused)
  await together.renew()
})

test('of two stores that cannot be told apart, only one goes on', async () => {
  const { pair, age } = setUp()
  const [store, part] = [{}, {}]
  await pair(store, part).renew()
  const clone = { ...store }
  age()
  await pair(clone, part).renew()
  await pair(store, part).renew()
  await expect(pair(clone, part).check()).rejects.toMatchObject(refused)
})

test('stored records refuse a copy of one side, and accept a copy of both or a migration', async () => {
  const { pair } = setUp()
  const record = JSON.parse('{"generation":7,"atMs":0,"store":"a","part":""}') as PairRecord
  const check = (store?: string, part?: string) =>
    pair({ record, incarnation: store }, { record, incarnation: part }).check()
  await Promise.all([check('a', ''), check('b', 'c'), check('', ''), check('b', undefined)])
  await expect(check('b', '')).rejects.toMatchObject(refused)
  await expect(check('a', 'c')).rejects.toMatchObject(refused)
})

test('a migrated copy loses to its running original, whichever renews first', async () => {
  const record = JSON.parse('{"generation":7,"atMs":0,"store":"","part":"","isMigrated":true}') as PairRecord
  for (const isCopyFirst of [true, false]) {
    const { pair, age } = setUp()
    const part = { record: { ...record, isMigrated: false } }
    const [original, copy] = [pair({ ...part }, part), pair({ record }, part)]
    age()
    if (isCopyFirst) await copy.renew()
    await original.renew()
    await expect(copy.renew()).rejects.toMatchObject(refused)
    await original.check()
  }
})

/** An original on the runs `a` and `x`, with a fresh physical copy of each side. */
async function sceneIn(world: World) {
  const errors: string[] = []
  const { clock, timers, random } = world
  const logger = { log: (_: string, message: string) => void errors.push(message) }
  const hop = () => pause(world, 200 * random.float())
  const side =
    (data: Data, runs: string): Side =>
    async () => {
      await hop()
      const { record } = data
      const replace = (next: PairRecord) =>
        hop().then(() => data.record === record && Boolean((data.record = next)))
      return { record, incarnation: '', runs: runs.split(''), replace }
    }
  const pair = (store: Side, part: Side, isUnattended = false) =>
    new Pairing({ world: { clock, timers, logger }, store, part, isUnattended, title: '', remedy: '' })
  const [store, part]: [Data, Data] = [{}, {}]
  const shared = side(part, 'x')
  const original = pair(side(store, 'a'), shared)
  await original.renew()
  const [copy, partCopy] = [{ ...store }, { ...part }]
  await pause(world, generationMs * random.float())
  return {
    world,
    errors,
    part,
    original,
    newcomer: pair(side(copy, 'b'), shared),
    survivor: pair(side(copy, 'ab'), shared),
    collector: pair(side(copy, 'b'), shared, true),
    withCopiedPart: pair(side(store, 'a'), side(partCopy, 'y')),
    withBothCopies: pair(side(copy, 'b'), side(partCopy, 'y')),
    attend(this: void, pairing: Pairing): void {
      const next = (): unknown => timers.after(answerMs, () => void pairing.renew().then(next))
      next()
    },
    async msOf(this: void, work: Promise<unknown>): Promise<number> {
      const startMs = clock.monotonicMs()
      await work
      return clock.monotonicMs() - startMs
    },
  }
}

function scenario(title: string, body: (scene: Awaited<ReturnType<typeof sceneIn>>) => Promise<void>): void {
  test(title, async () => {
    for (let seed = 1; seed <= 20; seed++) {
      const simulation = new Simulation({ seed })
      let isDone = false
      simulation.process('app', async (world) => {
        await body(await sceneIn(world))
        isDone = true
      })
      await simulation.runUntil(() => isDone, { limitMs: 100 * generationMs })
    }
  })
}

scenario('a fresh copy of either side is refused while the original runs', async (scene) => {
  const { original, newcomer, withCopiedPart } = scene
  scene.attend(original)
  const calls = [newcomer.renew(), newcomer.check(), withCopiedPart.renew()]
  await Promise.all(calls.map((call) => expect(call).rejects.toMatchObject(refused)))
  await original.check()
  expect(await scene.msOf(scene.withBothCopies.renew())).toBeLessThan(answerMs)
})

scenario('a failover does not delay a surviving process, and refuses no new one', async (scene) => {
  const { survivor, newcomer, msOf } = scene
  scene.attend(survivor)
  const [ms] = await Promise.all([msOf(survivor.renew()), newcomer.renew(), newcomer.check()])
  expect(ms).toBeLessThan(answerMs)
  await expect(scene.original.renew()).rejects.toMatchObject(refused)
})

scenario('without survivors, a failover of either side delays only the first start', async (scene) => {
  const pairing = scene.world.random.float() < 0.5 ? scene.newcomer : scene.withCopiedPart
  expect(await scene.msOf(Promise.all([pairing.renew(), pairing.check()]))).toBeLessThan(4 * answerMs)
  expect(await scene.msOf(pairing.check())).toBeLessThan(answerMs)
})

scenario('an original that missed the claim takes its part back, and says so', async (scene) => {
  for (let i = 0; i < 5; i++) await scene.newcomer.renew().then(() => pause(scene.world, generationMs))
  await scene.original.renew()
  await expect(scene.newcomer.renew()).rejects.toMatchObject(refused)
  expect(scene.errors).toEqual([expect.stringContaining('a clone')])
})

for (const proof of ['a survivor', 'an adoption', 'an hour'])
  scenario(`an old primary cannot take the part back after ${proof}`, async (scene) => {
    const { newcomer, survivor } = scene
    await newcomer.renew()
    if (proof !== 'an hour') await (proof === 'a survivor' ? survivor.renew() : newcomer.adopt())
    else for (let i = 0; i < 63; i++) await pause(scene.world, generationMs).then(() => newcomer.renew())
    scene.attend(newcomer)
    await expect(scene.original.renew()).rejects.toMatchObject(refused)
  })

scenario('an unattended part passes to another run only once it is abandoned', async (scene) => {
  expect(await scene.collector.renew()).toBe(false)
  await pause(scene.world, 5 * generationMs)
  expect(await scene.collector.renew()).toBe(true)
})

scenario('a stored record keeps its claim and its former run', async ({ part, original, errors }) => {
  part.record = JSON.parse(
    '{"generation":9,"atMs":0,"store":"","part":"","runs":{"store":"b","part":"x"},"former":{"run":"a","generation":1},"claimedAtMs":5}',
  ) as PairRecord
  await original.renew()
  expect([errors.length, part.record.runs?.store, part.record.claimedAtMs]).toEqual([1, 'a', undefined])
})
