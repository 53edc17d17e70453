import { open } from 'althing'
import { expect, onTestFinished, test, vi } from 'vitest'
import { PointReads } from './point-reads.ts'

const from = { topic: 'events', partition: 0 }

async function withBatch(length: number) {
  const althing = await open('memory:')
  onTestFinished(() => althing.close())
  const log = await althing.raw.openLog!()
  await log.create({ name: from.topic, partitions: 1 })
  const texts = Array.from({ length }, (_, i) => `event ${i}`)
  await log.append(from, { records: texts.map((text) => ({ value: Buffer.from(text) })) })
  const reads = new PointReads(althing.world.clock)
  const textAt = async (offset: number) =>
    Buffer.from((await reads.valueAt(log, from, offset, {}))!).toString()
  return { texts, textAt, read: vi.spyOn(log, 'read') }
}

test('a burst of reads does not fetch their batch once for each', async () => {
  const { texts, textAt, read } = await withBatch(3_000)
  expect(await Promise.all(texts.map((_, i) => textAt(i)))).toEqual(texts)
  expect(read.mock.calls.length).toBeLessThanOrEqual(128)
})

test('a read is never served by one that was sent before it', async () => {
  const { textAt, read } = await withBatch(2)
  const earlier = Array.from({ length: 64 }, () => textAt(0))
  expect(await textAt(1)).toBe('event 1')
  await Promise.all(earlier)
  expect(read.mock.calls.at(-1)?.[1].offset).toBe(1)
})
