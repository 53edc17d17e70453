import { expect, test, vi } from 'vitest'
import { pause } from '../../core/contracts/waiting.ts'
import type { Althing } from '../althing.ts'
import { aggregates } from './aggregates.ts'
import { all, type Click, filled, simulated, timed, until } from './job-fixture.test-support.ts'
import type { KeyedStream, Stream } from './stream.ts'
import type { Aggregate, SourceOptions, WindowResult } from './stream-types.ts'

const minute = 60_000
const count = aggregates.count()
const textOf = ({ value, isUpdate }: WindowResult<number>): string => `${value}${isUpdate ? ' update' : ''}`
const nowOf = ({ world }: Althing): number => Math.floor(world.clock.wallMs())
const minutes = (clicks: KeyedStream<Click>) => clicks.window('w', { size: '1m' }, count).map(textOf)

/** A running job over `clicks`. `send` publishes to a partition, and `see` waits for results and checks that they are all. */
async function running(
  althing: Althing,
  options: SourceOptions<Click>,
  build: (clicks: KeyedStream<Click>) => Stream<unknown> = minutes,
  partitions = 1,
) {
  const { topics, streams, world } = althing
  const clicks = topics.open<Click>('clicks', { partitions })
  await streams.run(
    'job',
    (flow) =>
      build(flow.from(clicks, { ...timed, ...options }).keyBy(([key]) => key)).to(topics.open('results')),
    { partitions: 1 },
  )
  return {
    send: (timesMs: readonly number[], partition = 0) =>
      clicks.publishMany(timesMs.map((timeMs) => ({ data: ['a', timeMs] as const, partition }))),
    async see(results: readonly unknown[]) {
      await until(world, async () => (await all(althing, 'results')).length >= results.length)
      await pause(world, 1_000)
      expect(await all(althing, 'results')).toEqual(results)
    },
    totals: async () => (await streams.describe('job')).stages.at(-1)?.totals,
  }
}

test('a late event updates its window at once, and is counted and logged when even that is too late', () =>
  simulated(async (althing) => {
    const log = vi.spyOn(althing.world.logger, 'log')
    const { send, see, totals } = await running(althing, {}, (clicks) =>
      clicks.window('w', { size: 10, allowedLateness: 10 }, count).map(textOf),
    )
    await send([5, 1, 10])
    await see(['2'])
    await send([3])
    await see(['2', '3 update'])
    await send([20, 4, 4])
    await see(['2', '3 update', '1'])
    expect(await totals()).toMatchObject({ eventsIn: 7, eventsLate: 2, eventsDropped: 2 })
    expect(
      log.mock.calls.filter(([, text]) => text.includes('drops late')).map(([, , fields]) => fields),
    ).toEqual([
      { job: 'job', instance: 'w/0', event: `at offset 5 of partition 0 of 'clicks', key "a"`, behindMs: 16 },
    ])
  }))

test.each([10 * minute, 1_440 * minute])('a clock that is %i ms fast makes no other event late', (aheadMs) =>
  simulated(async (althing) => {
    const { send, see, totals } = await running(althing, { maxDelay: '5s' }, (clicks) =>
      clicks.window('w', { gap: '10s' }, count).map(textOf),
    )
    const nowMs = nowOf(althing)
    await send([nowMs, nowMs + aheadMs, nowMs + 1, nowMs + 2])
    await pause(althing.world, 20_000)
    await send([nowOf(althing)])
    await see(['3'])
    expect(await totals()).toMatchObject({ eventsLate: 0 })
  }),
)

test('a wrong time among old events does not move the watermark to the present', () =>
  simulated(async (althing) => {
    const { send, see } = await running(althing, {})
    await send([1, nowOf(althing) + 1e10, 2, minute])
    await see(['2'])
  }))

test('a last event from the near future closes windows, but not for good', () =>
  simulated(async (althing) => {
    const { send, see } = await running(althing, {})
    const nowMs = nowOf(althing)
    await send([nowMs, nowMs + 5 * minute])
    await see(['1'])
    await send([nowMs, nowMs + 5 * minute])
    await see(['1', '2 update'])
  }))

test.each([
  ['window', { size: '1m' }],
  ['session', { gap: '1m' }],
  ['pane', { size: '1m', every: '1s' }],
])('a %s closes by the clock when its source is idle, and is updated by a backlog', (_, shape) =>
  simulated(async (althing) => {
    const { send, see, totals } = await running(althing, { idle: '1s' }, (clicks) =>
      clicks
        .window('w', shape, count)
        .filter(({ startMs }) => startMs === minute)
        .map(textOf),
    )
    await send([minute, minute + 1])
    await see(['2'])
    await send([minute + 2, minute + 3, 9 * minute])
    await see(['2', '4 update'])
    expect(await totals()).toMatchObject({ eventsLate: 0 })
  }),
)

test('timers and outer joins fire once when the source is idle, and not again with the watermark', () =>
  simulated(async (althing) => {
    const { send, see } = await running(althing, { idle: '1s' }, (clicks) =>
      clicks
        .process<never, string>('p', {
          onEvent: ([, timeMs], context) => context.setTimer(timeMs + 10),
          onTimer: (context) => context.emit(`timer ${context.timeMs}`),
        })
        .keyBy()
        .leftJoin('j', clicks.filter(() => false).keyBy(), { within: 5 }, (text) => text),
    )
    await send([100])
    await see(['timer 110'])
    await send([200])
    await see(['timer 110', 'timer 210'])
  }))

test('an idle partition holds no window back, and a backlog in several partitions loses nothing', () =>
  simulated(async (althing) => {
    const { send, see, totals } = await running(althing, { idle: '1s' }, minutes, 2)
    await pause(althing.world, 4_000)
    await send([1, minute])
    await pause(althing.world, 600)
    await send([2], 1)
    // Partition 0 stays busy.
    for (let i = 0; i < 12; i++) await Promise.all([send([minute]), pause(althing.world, 500)])
    expect(await all(althing, 'results')).toEqual(['2'])
    expect(await totals()).toMatchObject({ eventsLate: 0, watermarkMs: minute })
    await see(['2', '13'])
  }))

test('running totals follow the times of a backlog, and then wait for no silent partition', () =>
  simulated(async (althing) => {
    const clicks = althing.topics.open<Click>('clicks', { partitions: 3 })
    const times = Array.from({ length: 2_400 }, (_, i) => i)
    await clicks.publishMany(times.map((timeMs) => ({ data: ['a', timeMs] as const, partition: timeMs % 2 })))
    const last = { initial: () => 0, add: (_: number, [, timeMs]: Click) => timeMs }
    const { send, see } = await running(althing, {}, (keyed) => keyed.aggregate('last', last), 3)
    await see(times)
    await send([9_999])
    await see([...times, 9_999])
  }))

test('an instance of a class reaches an operator as it is, where no keyBy(fn) lies between', () =>
  simulated(async (althing) => {
    const clicks = await filled(althing, 'clicks', [['a', 1]])
    const hosts = { initial: () => '', add: (_: string, url: URL) => url.host }
    const source = { ...timed, maxDelay: '1h' }
    await althing.streams.run(
      'job',
      (flow) =>
        flow
          .from(clicks, source)
          .map(() => new URL('http://host'))
          .keyBy()
          .aggregate('hosts', hosts),
      { ordered: true },
    )
    await until(althing.world, async () => (await althing.streams.state('job', 'hosts', 'a')) === 'host')
  }))

test('a lookup with preload has its table for old events, and later rows from their time on', () =>
  simulated(async (althing) => {
    const { topics, streams, world } = althing
    const orders = await filled(althing, 'orders', [['lamp', 5]])
    const prices = topics.open<string>('prices')
    for (const price of ['older', 'loaded']) await prices.publish(price, { key: 'lamp' })
    await streams.run('job', (flow) =>
      flow
        .from(orders, timed)
        .keyBy()
        .lookup('price', flow.from(prices, { preload: true }).keyBy(), (_, price) => price)
        .to(topics.open('results')),
    )
    for (let i = 0; i < 6; i++) {
      await pause(world, 500)
      await filled(althing, 'orders', [['lamp', nowOf(althing)]])
      await pause(world, 10)
      await prices.publish(`${i}`, { key: 'lamp' })
    }
    await pause(world, 600)
    expect(await all(althing, 'results')).toEqual(['loaded', 'loaded', '0', '1', '2', '3', '4'])
  }))

const joined = {
  initial: () => '',
  add: (text: string, [, timeMs]: Click) => `${text} ${timeMs}`,
  merge: (a: string, b: string) => a + b,
}

test.each([
  ['a built-in aggregate', count, true],
  ["a user's aggregate", joined, true],
  ["a user's aggregate with combine", { ...joined, combine: true }, false],
] as [string, Aggregate<Click, unknown>, boolean][])(
  'the state of a sliding window with %s gives whole windows',
  (_, aggregate, isReadElsewhere) =>
    simulated(async (althing, another) => {
      const times = [100_000, 101_000, 102_500, 109_000, 115_000, 160_000, 161_000]
      const clicks = await filled(
        althing,
        'clicks',
        times.map((timeMs) => ['a', timeMs]),
      )
      await althing.streams.run('job', (flow) => {
        const events = flow.from(clicks, { ...timed, maxDelay: 57_000, maxAhead: '1h' }).keyBy()
        events.window('merged', { size: 20_500, every: 2_000 }, aggregate)
        // Without `merge`, each window keeps its own total.
        events.window(
          'plain',
          { size: 20_500, every: 2_000 },
          { ...aggregate, merge: undefined, combine: false },
        )
      })
      await pause(althing.world, 5_000)
      const { streams } = isReadElsewhere ? another() : althing
      const windows = await streams.state<unknown[]>('job', 'plain', 'a')
      expect(windows?.length).toBeGreaterThan(20)
      expect(await streams.state('job', 'merged', 'a')).toEqual(windows)
    }),
)

test('a job keeps the panes of its state, although a new job would keep whole windows', () =>
  simulated(async (althing, another) => {
    const { topics, streams, world } = althing
    const times = topics.open<number>('times', { partitions: 1 })
    const own: Aggregate<unknown, number> = {
      initial: () => 0,
      add: (sum) => sum + 1,
      merge: (a, b) => a + b,
    }
    const run = (name: string, aggregate: typeof own) =>
      streams.run(name, (flow) =>
        flow
          .from(times, { time: (timeMs) => timeMs, maxDelay: 0 })
          .keyBy(() => 'a')
          .window('w', { size: 20_000, every: 1_000 }, aggregate),
      )
    await times.publishMany([{ data: 30_000 }, { data: 31_500 }])
    const first = await run('kept', { ...own, combine: true })
    await pause(world, 5_000)
    await first.close()
    await times.publish(33_000)
    await Promise.all([run('kept', own), run('new', own)])
    await pause(world, 5_000)
    const windows = await streams.state<unknown[]>('new', 'w', 'a')
    expect(windows?.length).toBeGreaterThan(10)
    expect(await streams.state('kept', 'w', 'a')).toEqual(windows)
    expect(await streams.state('kept', 'w', 'a', { slices: true })).toHaveLength(3)
    // Without the job's code, slices must not pass for windows.
    await expect(another().streams.state('kept', 'w', 'a')).rejects.toMatchObject({
      details: { field: 'slices' },
    })
  }))

test('a day that slides by the second keeps a total for each second with events', () =>
  simulated(async (althing) => {
    const { send, see } = await running(althing, {}, (clicks) =>
      clicks.window('w', { size: '1d', every: '1s' }, count).map(textOf),
    )
    await send([0, 1, 2_500, 4_000])
    await see(['2', '2', '3', '3'])
    const panes = await althing.streams.state<WindowResult<number>[]>('job', 'w', 'a', { slices: true })
    expect(panes?.map(({ startMs, value }) => `${startMs} ${value}`)).toEqual(['0 2', '2000 1', '4000 1'])
    const windows = await althing.streams.state<WindowResult<number>[]>('job', 'w', 'a')
    expect([windows?.length, windows?.[0], windows?.at(-1)]).toMatchObject([
      4_000,
      { endMs: 5_000, value: 4 },
      { startMs: 4_000, value: 1 },
    ])
  }))

test(
  'a partition that is far ahead waits, so that its events do not pile up in the state',
  { tags: 'long' },
  () =>
    simulated(async (althing) => {
      const { topics, streams, world } = althing
      const times = topics.open<number>('times', { partitions: 2 })
      await times.publishMany(Array.from({ length: 200 }, (_, data) => ({ data, partition: 0 })))
      await times.publishMany(Array.from({ length: 400 }, (_, i) => ({ data: 1_000 + i, partition: 1 })))
      const job = await streams.run(
        'job',
        (flow) =>
          flow
            .from(times, { time: (timeMs) => timeMs, maxDelay: 0 })
            .mapAsync((timeMs) => pause(world, timeMs < 1_000 ? 200 : 20).then(() => timeMs), {
              concurrency: 1,
            })
            .flatMap((timeMs) => Array<number>(timeMs < 1_000 ? 1 : 500).fill(timeMs))
            .keyBy(() => 'all')
            .aggregate('count', count),
        { partitions: 1, until: 'end' },
      )
      await pause(world, 30_000)
      const [source] = (await streams.describe('job')).stages
      expect(source?.instances[1]?.lag).toBeGreaterThan(100)
      await job.done
      expect(await streams.state('job', 'count', 'all')).toBe(200_200)
    }),
)

const revisionOf = async ({ raw }: Althing): Promise<number> => (await raw.range({ key: 'any' })).revision

test.each([
  ['event times', { idle: '2s' }],
  ['storage times', { time: undefined }],
] as const)('with %s, a silent job rests until its window is due, and closes it on time', (_, options) =>
  simulated(async (althing) => {
    const sizeMs = 187_000
    const { send } = await running(
      althing,
      options,
      (clicks) => clicks.window('w', { size: sizeMs }, count).map(textOf),
      2,
    )
    const pauseUntil = (wallMs: number) => pause(althing.world, wallMs - nowOf(althing))
    for (let windows = 1; windows <= 3; windows++) {
      const endMs = (Math.floor(nowOf(althing) / sizeMs) + 1) * sizeMs + (windows === 1 ? sizeMs : 0)
      await pauseUntil(endMs - 80_000)
      await send([nowOf(althing)])
      await pauseUntil(endMs - minute)
      const before = await revisionOf(althing)
      await pauseUntil(endMs)
      expect((await revisionOf(althing)) - before).toBeLessThanOrEqual(10)
      await pauseUntil(endMs + 4_000)
      expect(await all(althing, 'results')).toHaveLength(windows)
    }
  }),
)

test('a resting partition does not hold back event time that is ahead of the clock', () =>
  simulated(async (althing) => {
    const { send } = await running(althing, { idle: '20s', maxAhead: '1h' }, minutes, 2)
    await pause(althing.world, minute)
    await send([nowOf(althing) + 10 * minute])
    for (let windows = 1; windows <= 3; windows++) {
      await pause(althing.world, 4_000)
      await send([nowOf(althing) + (10 + windows) * minute])
      await pause(althing.world, 4_000)
      expect(await all(althing, 'results')).toHaveLength(windows)
    }
  }))

test('small changes of state are stored and removed with their checkpoints', () =>
  simulated(async (althing) => {
    const { send, see } = await running(althing, {})
    await pause(althing.world, 5_000)
    const txn = vi.spyOn(althing.raw, 'txn')
    for (let i = 0; i < 20; i++) await send([i]).then(() => pause(althing.world, 1_000))
    await send([minute])
    await see(['20'])
    const withState = txn.mock.calls
      .map(([request]) => JSON.stringify(request))
      .filter((text) => text.includes('/streams/state/'))
    expect(withState.length).toBeGreaterThan(20)
    expect(withState.filter((text) => !text.includes('/checkpoints/'))).toEqual([])
    const stored = await althing.raw.range({ key: '/althing/streams/state/', end: '/althing/streams/state0' })
    expect(stored.count).toBeLessThanOrEqual(8)
  }))

test('a source with its own times must say how far they may be out of order', () =>
  simulated(async (althing) => {
    await expect(running(althing, { maxDelay: undefined })).rejects.toMatchObject({
      code: 'invalid-argument',
      details: { field: 'maxDelay' },
    })
    const { send, see } = await running(althing, { maxDelay: '1s' })
    await send([minute + 1, minute - 1, minute + 1_000])
    await see(['1'])
  }))
