import { expect, test } from 'vitest'
import { type Bench, lead, withGroup } from './group-shell.test-support.ts'
import { checkedLingerMs, fullBatchBytes } from './linger.ts'

async function isAppliedAtOnce({ propose, turn, storage }: Bench, text: string) {
  const results = propose(text)
  await turn()
  await storage.drain()
  return results.length > 0
}

test.each([
  [0, 100, 100],
  [20, 10, 13],
])('with a linger of %i ms, 100 writes in 200 ms take %i to %i syncs', async (lingerMs, min, max) => {
  await withGroup(
    async (bench) => {
      await lead(bench)
      const before = bench.storage.writes.length
      const texts = Array.from({ length: 100 }, (_, i) => `${i}`)
      for (const text of texts) {
        await isAppliedAtOnce(bench, text)
        await bench.sleep(2)
      }
      await bench.sleep(lingerMs)
      await bench.storage.drain()
      expect(bench.model.applied).toEqual(texts)
      expect(bench.storage.writes.length - before).toBeGreaterThanOrEqual(min)
      expect(bench.storage.writes.length - before).toBeLessThanOrEqual(max)
    },
    { lingerMs },
  )
})

test('a lone write and a full batch do not linger', async () => {
  await withGroup(
    async (bench) => {
      await lead(bench)
      expect(await isAppliedAtOnce(bench, 'first')).toBe(true)
      expect(await isAppliedAtOnce(bench, 'second')).toBe(false)
      expect(await isAppliedAtOnce(bench, 'x'.repeat(fullBatchBytes))).toBe(true)
      await bench.sleep(41)
      expect(await isAppliedAtOnce(bench, 'later')).toBe(true)
    },
    { lingerMs: 20 },
  )
})

/** A node's store, with the default batching. */
const adaptive = { transport: { start() {}, send() {}, close() {} } }

/** Two writers, `gapMs` apart, on a disk that is slower than that. Returns the number of syncs. */
async function writeInPairs(
  { propose, sleep, storage }: Bench,
  pairs: number,
  gapMs: number,
): Promise<number> {
  const before = storage.writes.length
  for (let i = 0; i < pairs; i++) {
    propose('a')
    await sleep(gapMs)
    propose('b')
    await sleep(3)
    await storage.drain()
  }
  return storage.writes.length - before
}

test('by default, a lone caller never waits, and concurrent writers share a sync', async () => {
  await withGroup(async (bench) => {
    await lead(bench)
    for (let i = 0; i < 30; i++) expect(await isAppliedAtOnce(bench, 'alone')).toBe(true)
    await writeInPairs(bench, 10, 1)
    expect(await writeInPairs(bench, 20, 1)).toBe(20)
    await bench.sleep(101)
    expect(await isAppliedAtOnce(bench, 'alone again')).toBe(true)
  }, adaptive)
})

test('by default, rounds stop waiting for writers that come too late', async () => {
  await withGroup(async (bench) => {
    await lead(bench)
    await writeInPairs(bench, 10, 5)
    expect(await isAppliedAtOnce(bench, 'next')).toBe(true)
  }, adaptive)
})

test.each([-1, 51, Number.NaN, '5'])('refuses a linger of %s', (ms) => {
  expect(() => checkedLingerMs('lingerMs', ms as number)).toThrow(/lingerMs.*from 0 to 50ms/)
})
