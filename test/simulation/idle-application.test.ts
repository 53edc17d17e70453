import { expect, test, vi } from 'vitest'
import { RpcConnection } from '../../src/cluster/client/rpc-connection.ts'
import { simulate, sleep } from '../../src/core/block/test-bed.test-support.ts'
import { readGauges } from '../../src/server/metrics/block-metrics.ts'
import { type Althing, open } from '../../src/blocks/althing.ts'
import { aggregates } from '../../src/blocks/streams/aggregates.ts'
import { plugin as streamMetrics } from '../../src/blocks/streams/server/stream-metrics.ts'
import { collect } from '../../src/blocks/topics/topic-bed.test-support.ts'
import { loadBlockMetrics } from '../../src/programs/load-plugins.ts'

const seconds = 60

/** Opens each block, and uses it once. */
async function useBlocks(althing: Althing) {
  const topic = althing.topics.open<number>('events', { partitions: 4 })
  const consumed = collect(topic.consume('group', { from: 'start' }))
  await topic.publish(1, { key: 'a' })
  await althing.streams.run(
    'counts',
    (flow) =>
      flow
        .from(topic)
        .keyBy(() => 'all')
        .window('w', { size: '5s' }, aggregates.count())
        .to(althing.topics.open('counts', { partitions: 1 })),
    { partitions: 1 },
  )
  const queue = althing.queues.open<number>('jobs')
  queue.process(async () => {})
  await queue.add(1)
  await althing.workflows.open('flow', async (_, input: number) => input).run(1)
  await althing.cron.schedule({ name: 'daily', every: '24h', run: async () => {} })
  await althing.caches.open<number>('cache', { ttl: '5s' }).set('a', 1)
  althing.resilience.limit('limit', { calls: 10, every: '1s' }).tryTake('a')
  althing.config.open('settings')
  await althing.discovery.register({ service: 'app', address: 'app:1' })
  althing.discovery.watch('app')
  await althing.compute.work({ tasks: { nothing: () => 0 } })
  await althing.files.write('/a', 'text')
  return { topic, consumed }
}

test('an idle application makes few requests, commits and wake-ups, and still reacts at once', () =>
  simulate(async ({ world, store }) => {
    const fired: number[] = []
    const after = world.timers.after.bind(world.timers)
    vi.spyOn(world.timers, 'after').mockImplementation((delayMs, callback, isAwaited) =>
      after(
        delayMs,
        () => {
          fired.push(Math.round(world.clock.monotonicMs() / 10))
          callback()
        },
        isAwaited,
      ),
    )
    await using althing = await open('althing://node:7400', {
      world,
      traces: { sampling: 'head', share: 0 },
    })
    const { topic, consumed } = await useBlocks(althing)
    await sleep(world, 60_000)
    const before = await store.range({ key: 'any' })
    using requests = vi.spyOn(RpcConnection.prototype, 'request')
    fired.length = 0
    await sleep(world, seconds * 1_000)
    const { revision } = await store.range({ key: 'any' })
    expect.soft(requests.mock.calls.length / seconds, 'requests a second').toBeLessThan(5)
    expect.soft((revision - before.revision) / seconds, 'commits a second').toBeLessThan(0.5)
    expect.soft(fired.length / seconds, 'timers a second').toBeLessThan(28)
    expect.soft(new Set(fired).size / seconds, 'wake-ups a second').toBeLessThan(9)
    await topic.publish(2, { key: 'a' })
    await sleep(world, 50)
    expect(consumed).toHaveLength(2)
  }))

test('alert rules connect to topics only for metrics that need them', async () => {
  const blocks = await loadBlockMetrics()
  await simulate(async ({ world, store }) => {
    await using althing = await open('althing://node:7400', { world })
    await useBlocks(althing)
    await sleep(world, 2_000)
    const openLog = vi.spyOn(store, 'openLog')
    const read = (name: string) => readGauges(blocks, { store, world, timeoutMs: 2_000, names: [name] })
    const gauges = await read('althing_stream_dropped_events_total')
    expect(gauges.get(streamMetrics.table)).toMatchObject({ stages: [{ eventsIn: 1 }, { eventsIn: 1 }] })
    expect(openLog).not.toHaveBeenCalled()
    await read('althing_stream_lag')
    await read('althing_topic_lag')
    expect(openLog).toHaveBeenCalledTimes(2)
  })
})
