import assert from 'node:assert/strict'
import type { Althing } from 'althing'
import type { Fold } from 'althing/messaging'
import type { Flow } from 'althing/streams'
import { z } from 'zod'
import { eventually } from '../../processes/support/eventually.ts'
import { awkwardKeys, century, type Scenario } from './scenario.ts'

/** Waits for at least `count` messages, and resolves with all that the topic has. */
function messagesOf<Data>({ topics }: Althing, name: string, count = 0) {
  return eventually(`${count} messages in ${name}`, async () => {
    const messages = []
    for await (const message of topics.open<Data>(name).read({ until: 'end' })) messages.push(message)
    return messages.length >= count && messages
  })
}

export const partitionedTopic: Scenario<readonly { key: string; partition: number; offset?: number }[]> = {
  async begin({ topics }) {
    const topic = topics.open('partitioned', {
      partitions: 3,
      compression: 'gzip',
      retention: { time: century },
    })
    const positions = []
    for (const key of awkwardKeys) {
      const { partition, offset } = await topic.publish({ key }, { key, headers: { from: 'Þór' } })
      positions.push({ key, partition, offset })
    }
    return positions
  },
  async resume(althing, positions) {
    const messages = await messagesOf(althing, 'partitioned')
    assert.equal(messages.length, positions.length)
    for (const { key, partition, offset } of positions) {
      const found = messages.find((each) => each.partition === partition && each.offset === offset)
      assert.deepEqual([found?.key, found?.data, found?.headers['from']], [key, { key }, 'Þór'])
      assert.equal((await althing.topics.open('partitioned').publish(null, { key })).partition, partition)
    }
  },
}

export const consumerGroup: Scenario = {
  async begin({ topics }) {
    const topic = topics.open<number>('consumed')
    for (let n = 0; n < 6; n++) await topic.publish(n)
    await topic.trim({ offsets: { 0: 1 } })
    const consumer = topic.consume('billing', { commit: 'manual' })
    for await (const message of consumer) {
      await consumer.commit(message)
      if (message.data === 3) break
    }
  },
  async resume(althing) {
    assert.equal((await messagesOf(althing, 'consumed'))[0]?.offset, 1)
    const topic = althing.topics.open<number>('consumed')
    assert.equal((await topic.publish(6)).offset, 6)
    const consumed = []
    for await (const { data } of topic.consume('billing')) {
      consumed.push(data)
      if (data === 6) break
    }
    assert.deepEqual(consumed, [4, 5, 6])
  },
}

interface Click {
  readonly page: string | number
  readonly atMs: number
}

const pages = [...awkwardKeys, 42, -1.5]
const count = { initial: () => 0, add: (sum: number) => sum + 1, result: (sum: number) => sum }
const clicksAt = (atMs: number) => pages.map((page) => ({ data: { page, atMs } }))

function countClicks({ streams, topics }: Althing) {
  const pipeline = (flow: Flow): void => {
    const byPage = flow
      .from(topics.open<Click>('clicks'), { time: ({ atMs }) => atMs, maxDelay: 0 })
      .keyBy(({ page }) => page)
    byPage.aggregate('total', count).to(topics.open('totals'))
    byPage.window('minute', { size: '1m' }, count).to(topics.open('minutes'))
  }
  // Redis and NATS need `delivery`. The built-in logs ignore it.
  return streams.run('clicks', pipeline, { partitions: 2, commitEvery: '10ms', delivery: 'at-least-once' })
}

export const streamJob: Scenario = {
  async begin(althing) {
    await althing.topics.open<Click>('clicks').publishMany(clicksAt(1_000))
    const job = await countClicks(althing)
    for (const page of pages)
      for (const operator of ['total', 'minute'])
        await eventually('a checkpoint', async () => {
          const state = await althing.streams.state('clicks', operator, String(page))
          return Array.isArray(state) ? state.length > 0 : state
        })
    await job.close()
    await althing.topics.open<Click>('clicks').publishMany(clicksAt(2_000))
  },
  async resume(althing) {
    for (const page of pages) assert.equal(await althing.streams.state('clicks', 'total', String(page)), 1)
    // These close the window that the recorded release left open.
    await althing.topics.open<Click>('clicks').publishMany(clicksAt(61_000))
    const job = await countClicks(althing)
    const totals = await messagesOf<number>(althing, 'totals', 3 * pages.length)
    const minutes = await messagesOf<{ value: number }>(althing, 'minutes', pages.length)
    await job.close()
    for (const page of pages.map(String)) {
      assert.deepEqual(
        totals.filter(({ key }) => key === page).map(({ data }) => data),
        [1, 2, 3],
      )
      assert.equal(minutes.find(({ key }) => key === page)?.data.value, 2)
    }
  },
}

const types = { deposited: { schema: z.number() } }
const balance: Fold<typeof types, number> = {
  initial: () => 0,
  apply: (sum, { data }) => sum + data,
  snapshot: { name: 'balance', every: 1 },
}

/** Resolves with the account as its own events give it, and as a projection does. */
async function deposit({ topics }: Althing, data: number, expectedVersion: number) {
  const accounts = topics.events('accounts', { types, partitions: 1 })
  await accounts.append('größe', [{ type: 'deposited', data }], { expectedVersion })
  const turnover = accounts.projection('turnover', {
    apply: async ({ stream, data }, state) =>
      state.put(stream, ((await state.get<number>(stream)) ?? 0) + data),
  })
  turnover.start()
  await turnover.caughtUp()
  return [(await accounts.load('größe', balance)).state, await accounts.readModel('turnover').get('größe')]
}

export const eventStore: Scenario = {
  async begin(althing) {
    await deposit(althing, 100, 0)
  },
  async resume(althing) {
    assert.deepEqual(await deposit(althing, 30, 1), [130, 130])
  },
}

async function changePrice({ store, topics }: Althing, price: number): Promise<void> {
  await store.put('prices/größe', price)
  await topics.open('prices').describe()
  topics.feed('prices', { prefix: 'prices/' })
  topics.sink('prices', { prefix: 'copy/' })
  await eventually('the sink writes', async () => (await store.get('copy/prices/größe'))?.value === price)
}

export const changeFeed: Scenario = {
  begin: (althing) => changePrice(althing, 3),
  async resume(althing) {
    await changePrice(althing, 4)
    assert.deepEqual(
      (await messagesOf(althing, 'prices')).map(({ data }) => data),
      [3, 4],
    )
  },
}
