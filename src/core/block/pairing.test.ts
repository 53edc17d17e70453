import fc from 'fast-check'
import { expect, test } from 'vitest'
import { generationMs, Pairing, type PairRecord, type Side } from './pairing.ts'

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
      new Pairing({ world: { clock }, store: side(store), part: side(part), title: '', remedy: '' }),
    age: () => (nowMs += generationMs),
  }
}

test('processes that race or crash never separate a pair', () =>
  fc.assert(
    fc.asyncProperty(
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
