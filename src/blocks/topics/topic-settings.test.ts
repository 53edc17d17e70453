import { expect, test } from 'vitest'
import { failureReportsPrefix } from '../../core/block/failure-reports.ts'
import { putJson } from '../../core/block/key-operations.ts'
import { keysUnder, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { dataOf, warned, withTopics } from './topic-bed.test-support.ts'
import { TopicService } from './topic-service.ts'

const dayMs = 86_400_000

test("the producer's settings apply although a consumer has created the topic", () =>
  simulate(async (given) => {
    const [app, warnings] = warned(given)
    const [consumer, producer] = [new TopicService(app), new TopicService(app)]
    await consumer.open('t').consume('g').ready
    await producer.open('t', { retention: '1d', compact: true }).publish(1, { key: 'a' })
    expect(await consumer.open('t').describe()).toMatchObject({ retentionMs: dayMs, compact: true })
    await consumer.open('t', { retention: { size: '1GiB' } }).publish(2, { key: 'a' })
    expect(await producer.open('t').describe()).toMatchObject({ retentionMs: dayMs, retentionBytes: 2 ** 30 })
    expect(warnings).toEqual([])
  }))

test('of two stated limits the longer holds, and the other process reports the conflict until it is settled', () =>
  simulate(async (given) => {
    const [app, warnings] = warned(given)
    const topics = new TopicService(app)
    for (const retention of ['2d', '7d', '1d', '1d']) await topics.open('t', { retention }).publish(1)
    expect((await topics.open('t').describe()).retentionMs).toBe(7 * dayMs)
    expect(warnings).toEqual([
      expect.stringContaining(`${7 * dayMs} in the topic, and ${dayMs} in this process`),
    ])
    expect(await keysUnder(app.store, failureReportsPrefix)).toHaveLength(1)
    // The stored form of a `configure` in another process.
    await app.store.txn({ then: [putJson('/althing/topics/t/configured/retention', true)] })
    await sleep(app.world, 65_000)
    expect(await keysUnder(app.store, failureReportsPrefix)).toEqual([])
  }))

test.each([{ retention: '1s' }, { retention: { size: 64 } }, { compact: true }])(
  'opening with %j deletes none of the messages that a topic holds',
  (options) =>
    simulate(async (given) => {
      const [app, warnings] = warned(given)
      const topics = new TopicService(app)
      await topics.open('t').publishMany([1, 2].map((data) => ({ data, key: 'a'.repeat(100) })))
      await sleep(app.world, 2_000)
      const { retentionMs, retentionBytes, compact } = await topics.open('t', options).describe()
      expect([retentionMs, retentionBytes, compact]).toEqual([undefined, undefined, false])
      expect(warnings).toEqual([expect.stringContaining('conflicting options')])
    }),
)

test.each([
  [{}, undefined],
  ['1h', 3_600_000],
])('a retention of %j from configure outranks the one in the code', (retention, retentionMs) =>
  withTopics(async (topics, app) => {
    await topics.open('t', { retention: '1d' }).configure({ retention })
    const restarted = new TopicService(app).open('t', { retention: '1d' })
    expect((await restarted.describe()).retentionMs).toBe(retentionMs)
  }),
)

test('a feed does not compact its topic unless it is told to', () =>
  withTopics(async (topics, { store, world }) => {
    await store.txn({ then: [{ op: 'put', key: '/p/a', value: Buffer.from('1') }] })
    topics.feed('t', { prefix: '/p/' })
    await sleep(world, 2_000)
    expect([await dataOf(topics.open('t')), (await topics.open('t').describe()).compact]).toEqual([
      [1],
      false,
    ])
  }))
