import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { decorated } from '../../core/base/decorated.ts'
import type { Log } from '../../core/contracts/log.ts'
import { type App, overriding, simulate } from '../../core/block/test-bed.test-support.ts'
import { pause } from '../../core/contracts/waiting.ts'
import { keyFromBytes, keyToBytes } from './binary-keys.ts'
import { all } from './changed-log.test-support.ts'
import { partitionOfKey } from './murmur2.ts'
import { collect, fill, numbers, serviceWith, sorted } from './topic-bed.test-support.ts'
import { TopicService } from './topic-service.ts'

/** Sees only the first `count.partitions` of each topic. */
function sharing(app: App, count: { partitions: number }, isSeparate = false): TopicService {
  const shared: Log['shared'] = {
    appendTimeoutMs: 5_000,
    topic: async (name) => ({ name, ...count }),
    partitions: async (names) => new Map(names.map((name) => [name, count.partitions])),
    showOffset: () => {},
  }
  if (!isSeparate) return serviceWith(app, () => ({ shared }))
  const openLog = async () => decorated(await app.store.openLog!(), { shared })
  return new TopicService({ ...app, store: overriding(app.store, { openLog: undefined }), openLog })
}

test('groups, readers and producers take up added partitions, and miss none of their messages', () =>
  simulate(async (app) => {
    const whole = new TopicService(app).open<number>('orders', { partitions: 4 })
    await whole.publish(-1, { partition: 0 })
    const count = { partitions: 2 }
    const join = async () => {
      const topic = sharing(app, count).open<number>('orders', { partitions: 2 })
      const consumer = topic.consume('billing', { from: 'end' })
      await pause(app.world, 4_000)
      return { topic, consumer, seen: collect(consumer) }
    }
    const [first, second] = [await join(), await join()]
    const read = collect(first.topic.read({ from: 'end' }))
    await pause(app.world, 500)
    count.partitions = 4
    await fill(whole, 0, 8, 4)
    // Only the first member has refreshed by then. The second learns from its plan.
    await pause(app.world, 3_000)
    expect([first, second].map(({ consumer }) => consumer.partitions.length)).toEqual([2, 2])
    expect(sorted([...first.seen, ...second.seen])).toEqual(numbers(0, 8))
    expect(sorted(read)).toEqual(numbers(0, 8))
    for (const key of 'abcdefgh')
      expect(await first.topic.publish(0, { key })).toMatchObject({
        partition: partitionOfKey(keyToBytes(key), 4),
      })
    await expect(sharing(app, count).open('orders', { partitions: 5 }).publish(0)).rejects.toMatchObject({
      code: 'conflict',
    })
  }))

test('an event stream stays whole when partitions are added', () =>
  simulate(async (app) => {
    await new TopicService(app).open('bank', { partitions: 4 }).describe()
    for (const [round, partitions] of [1, 4].entries()) {
      const events = sharing(app, { partitions }, true).events('bank', { types: { noted: {} } })
      for (const stream of 'abcd') {
        await events.append(stream, [{ type: 'noted', data: round }], { expectedVersion: round })
        expect((await all(events.read(stream))).map(({ data }) => data)).toEqual(numbers(0, round + 1))
      }
    }
  }))

test('keys and bytes convert both ways without loss, even text that looks like a binary key', async () => {
  const tails = fc.string({ unit: fc.constantFrom('41', 'c8', 'C8', 'efbfbd30786338', '梨'), maxLength: 3 })
  const texts = fc.oneof(
    tails,
    tails.map((tail) => `\uFFFD0x${tail}`),
  )
  await fc.assert(fc.property(texts, (key) => keyFromBytes(keyToBytes(key)) === key))
  const anyBytes = fc.oneof(
    fc.uint8Array(),
    texts.map((text) => Buffer.from(text)),
  )
  await fc.assert(
    fc.property(anyBytes, (bytes) => Buffer.compare(keyToBytes(keyFromBytes(bytes)), bytes) === 0),
  )
  expect([Buffer.from('梨\uFFFD'), Buffer.of(0, 200)].map(keyFromBytes)).toEqual(['梨\uFFFD', '\uFFFD0x00c8'])
})
