import { type Althing, bytesCodec } from 'althing'
import { expect } from 'vitest'
import { pass, simulated } from './fixtures.test-support.ts'
import {
  atOnce,
  bytes,
  fail,
  inTurn,
  invalid,
  KiB,
  limit,
  MiB,
  never,
  refused,
  table,
  text,
  tooLarge,
  upTo,
} from './limit.test-support.ts'

/** Returns how many messages wait behind a handler that is stuck in an earlier one. */
async function buffered(
  { world, bus }: Althing,
  count: number,
  data: string,
  width: number,
): Promise<number> {
  const stuck = await bus.subscribe('n', never)
  await inTurn(count + 1, () => bus.publish('n', data), width)
  await pass(world, 1_000)
  return count - stuck.dropped
}

// Where a step is 100, the limit includes a header of less than 100 bytes.
const queuesAndBus = table(simulated, [
  limit('bytes of a job', { max: 992 * KiB, step: 100 }, tooLarge('data of a job'), ({ queues }, n) =>
    queues.open('a').add(text(n - 100)),
  ),
  limit('bytes of a bus message', { max: MiB, step: 100 }, tooLarge('message'), ({ bus }, n) =>
    bus.publish('n', text(n - 100)),
  ),
  limit('messages that wait for a handler', { max: 1_000 }, 'cut', (app, n) => buffered(app, n, '', n)),
  limit('MiB that wait for a handler', { max: 64, isCostly: true }, 'cut', (app, n) =>
    buffered(app, n, text(MiB - KiB), 1),
  ),
  limit('bytes of a live chunk', { max: 2 * MiB }, tooLarge('chunk'), ({ bus }, n) =>
    bus.live('a').produce({}, ({ write }) => write(text(n - 2))),
  ),
  limit(
    'full chunks of a live stream',
    { max: 128, isCostly: true },
    tooLarge('output'),
    async ({ bus }, n) => {
      await bus.live('a').produce({}, ({ write }) => {
        for (let count = 0; count < n; count++) write(text(128 * KiB - 2))
      })
      expect((await bus.live('a').read())?.chunks.length).toBe(n)
    },
  ),
  limit('parts of a live stream', { max: 2_000, isCostly: true }, tooLarge('parts'), ({ bus }, n) =>
    inTurn(n, () => bus.live('a').produce({}, () => {}, { append: true })),
  ),
  limit('queues of an exchange', { max: 32 }, tooLarge('queues'), async ({ bus }, n) => {
    const all = bus.exchange('all', { kind: 'fanout' })
    await inTurn(n, (i) => all.bind(`q${i}`))
    expect(await all.publish('n', 1, { id: 'one' })).toMatchObject({ jobs: { length: n } })
  }),
  limit('bindings of an exchange', { max: 1_000, isCostly: true }, tooLarge('bindings'), ({ bus }, n) => {
    const exchange = bus.exchange('a', { kind: 'direct' })
    return inTurn(n, (i) => exchange.bind('q', `k${i}`))
  }),
])

const frameBytes = 24

const topics = table(simulated, [
  limit('partitions of a topic', { max: 100 }, invalid('partitions'), ({ topics }, n) =>
    topics.open('a', { partitions: n }),
  ),
  limit('partitions of a topic', { min: 1 }, invalid('partitions'), ({ topics }, n) =>
    topics.open('a', { partitions: n }),
  ),
  limit("bytes of a topic's message", { max: 1_000_000 }, tooLarge('1000000'), ({ topics }, n) =>
    topics.open('a', { codec: bytesCodec }).publish(bytes(n - frameBytes)),
  ),
  limit('keys that a transaction reads', { max: 125 }, tooLarge('125'), ({ topics }, n) =>
    topics.transaction((tx) => atOnce(n, (i) => tx.get(`${i}`))),
  ),
  limit('bytes that a transaction publishes', { max: 16 * MiB }, tooLarge('16777216'), ({ topics }, n) => {
    const topic = topics.open('a', { codec: bytesCodec })
    return topics.transaction((tx) => {
      for (let i = 0; i < 32; i++) tx.publish(topic, bytes(Math.floor((n + i) / 32) - frameBytes))
    })
  }),
  limit('runs of a transaction', { max: 30 }, refused('conflict', '30'), ({ topics, store }, n) => {
    let runs = 0
    return topics.transaction(async (tx) => {
      await tx.get('key')
      if (++runs < n) await store.put('key', runs)
    })
  }),
])

const talk = ({ topics }: Althing) => topics.events('talk', { types: { said: {} } })
const said = (data: unknown) => ({ type: 'said' as const, data })

const events = table(simulated, [
  limit('bytes of an append', { max: 512 * KiB, step: 100 }, tooLarge('524288'), async (app, n) => {
    expect(await talk(app).append('ann', [said(text(n - 100))], { expectedVersion: 0 })).toBe(1)
  }),
  limit(
    "events in which a command's id is known",
    { max: 100 },
    refused('repeated', 'version 102'),
    async (app, n) => {
      const events = talk(app)
      const once = () =>
        events.execute('ann', { initial: () => 0, apply: () => 0 }, () => [said(0)], { id: 'once' })
      await once()
      await events.append('ann', upTo(n - 1).map(said), { expectedVersion: 1 })
      const version = await once()
      if (version !== 1) fail('repeated', `as version ${version}`)
    },
  ),
  limit('keys of a projection for one event', { max: 124 }, tooLarge('keys'), async (app, n) => {
    const events = talk(app)
    await events.append('ann', [said(124), said(n)], { expectedVersion: 0 })
    const projection = events.projection('wide', {
      async apply({ data }, state) {
        await atOnce(data as number, (i) => state.get(`read/${i}`))
        for (const i of upTo(data as number)) state.put(`written/${i}`, i)
      },
    })
    const running = projection.start()
    await pass(app.world, 5_000)
    expect((await events.readModel('wide').list()).items).toHaveLength(124)
    if (running.failure !== undefined) throw running.failure
  }),
])

export const messaging = [queuesAndBus, topics, events]
