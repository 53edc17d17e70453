import { expect, test } from 'vitest'
import { bytesFromText } from '../../core/base/bytes.ts'
import { type App, sleep } from '../../core/block/test-bed.test-support.ts'
import type { Log } from '../../core/contracts/log.ts'
import { collect, fill, numbers, serviceWith, take, withTopics } from './topic-bed.test-support.ts'

const of = { topic: 'orders', partition: 0 }

/** Leaves the first messages with their offsets and times, and appends 100, 101 and so on. */
async function rewind({ store, world }: App, kept: number, added: number): Promise<void> {
  const log = (await store.openLog?.()) as Log
  const { records } = await log.read(of, { offset: 0 })
  await sleep(world, 10)
  await log.remove(of.topic)
  await log.create({ name: of.topic, partitions: 1 })
  for (const { value, offset, timeMs } of records.slice(0, kept))
    await log.append(of, { records: [{ value }], original: { offset, timeMs } })
  await log.append(of, {
    records: numbers(100, 100 + added).map((n) => ({ value: bytesFromText(String(n)) })),
  })
}

const cases = [0, 3, 5].flatMap((kept) => [1, 2, 9].map((added) => ({ kept, added })))

test.each(cases)(
  'a running group gets each message once when its log keeps $kept of 5, and gains $added',
  ({ kept, added }) =>
    withTopics(async (_, app) => {
      let failover: Promise<void> | undefined
      const orders = serviceWith(app, (log) => ({
        continuity: () => String(failover !== undefined),
        read: (...args) => log.read(...args).catch(async () => (await failover, log.read(...args))),
      })).open<number>('orders')
      await fill(orders, 0, 5)
      const seen = collect(orders.consume('billing'))
      await sleep(app.world, 10_000)
      await (failover = rewind(app, kept, added))
      await sleep(app.world, 20_000)
      expect(seen.map(({ data }) => data)).toEqual([...numbers(0, 5), ...numbers(100, 100 + added)])
    }),
)

test.each(cases)(
  'a separate log that keeps $kept of 5, and gains $added, continues or names the offset',
  ({ kept, added }) =>
    withTopics(async (_, app) => {
      const orders = serviceWith(app, () => ({ place: 'elsewhere' })).open<number>('orders')
      await fill(orders, 0, 5)
      const consumer = orders.consume('billing', { commit: 'manual' })
      collect(consumer, (message) => consumer.commit(message))
      await sleep(app.world, 5_000)
      await consumer.close()
      await rewind(app, kept, added)
      const next = take(orders.consume('billing'), 1)
      if (kept === 5 || (kept === 0 && added < 5)) expect(await next).toEqual([100])
      else
        await expect(next).rejects.toThrow(
          `althing topics reset-offsets orders billing ${kept} --partition 0`,
        )
    }),
)

test('a stored anchor that 0.3 has left behind, or that was trimmed, moves no group', () =>
  withTopics(async (topics, { store }) => {
    const orders = topics.open<number>('orders')
    await fill(orders, 0, 5)
    const { value: first } = await orders.read()[Symbol.asyncIterator]().next()
    const value = bytesFromText(`{"offset":4,"anchor":[0,${first.timeMs}]}`)
    await store.txn({ then: [{ op: 'put', key: '/althing/topics/orders/groups/billing/offsets/0', value }] })
    expect(await take(orders.consume('billing'), 1)).toEqual([4])
    await orders.trim({ offsets: { 0: 2 } })
    expect(await take(orders.consume('billing'), 1)).toEqual([4])
  }))
