import { expect, test } from 'vitest'
import { z } from 'zod'
import { refusal } from '../../core/contracts/errors.ts'
import { pause } from '../../core/contracts/waiting.ts'
import type { Althing } from '../althing.ts'
import { aggregates } from './aggregates.ts'
import { all, type Click, failureOf, filled, simulated, timed } from './job-fixture.test-support.ts'
import type { Flow, Stream } from './stream.ts'
import type { DeadLetter, JobOptions } from './stream-types.ts'

type Build = (clicks: Stream<Click>) => Stream<unknown>

const clicks: Click[] = [
  ['ann', 1, 1],
  ['bob', 2, null],
  ['eve', 3, 3],
]
const checked = (value: unknown): number => z.number().parse(value)
const valueOf = ([, , value]: Click): number => checked(value)
const keyed = (stream: Stream<Click>) => stream.keyBy(([key]) => key)
const sum = aggregates.sum(valueOf)

async function run(althing: Althing, build: Build, options: JobOptions = {}): Promise<void> {
  const { topics, streams } = althing
  const schema = z.number().refine(async () => true)
  const pipeline = (flow: Flow) =>
    build(flow.from(topics.open<Click>('clicks'), timed)).to(topics.open<unknown>('results', { schema }))
  await (await streams.run('job', pipeline, { until: 'end', partitions: 1, ...options })).done
}

const places: [string, Build][] = [
  ['map', (stream) => stream.map(valueOf)],
  ['mapAsync', (stream) => stream.mapAsync(async (click) => valueOf(click))],
  ['the schema of the sink', (stream) => stream.map(([, , value]) => value)],
  ['an aggregate behind keyBy(fn)', (stream) => keyed(stream).aggregate('a', sum)],
  [
    'a window, before the shuffle',
    (stream) =>
      keyed(stream)
        .window('w', { size: 10 }, sum)
        .map(({ value }) => value),
  ],
  [
    'a step behind two shuffles',
    (stream) =>
      keyed(keyed(stream).distinct('d', { within: 1 }))
        .distinct('e', { within: 1 })
        .map(valueOf),
  ],
  [
    'process',
    (stream) =>
      keyed(stream).process('p', { onEvent: async (click, context) => context.emit(valueOf(click)) }),
  ],
]

test.each(places)('an event that fails in %s is named, and an operator can skip it', (_, build) =>
  simulated(async (althing) => {
    const { streams } = althing
    await filled(althing, 'clicks', clicks)
    const event = { id: 'clicks/0/1', topic: 'clicks', partition: 0, offset: 1, key: 'bob', timeMs: 2 }
    const message = expect.stringContaining(`(at offset 1 of partition 0 of 'clicks', key "bob")`)
    expect(await failureOf(run(althing, build))).toMatchObject({
      code: 'failed',
      message,
      details: { event },
    })
    expect(await streams.skip('job')).toBe(event.id)
    expect(await streams.list()).toMatchObject([{ failure: { event, isSkipped: true } }])
    await run(althing, build)
    expect(await all(althing, 'results')).toEqual([1, 3])
    const dropped = (await streams.describe('job')).stages.map(({ totals }) => totals.eventsDropped)
    expect(dropped.filter(Boolean)).toEqual([1])
    expect(await failureOf(streams.skip('job'))).toMatchObject({ code: 'conflict' })
  }),
)

test('a skip is for one event, and a window can be that event', () =>
  simulated(async (althing) => {
    await filled(althing, 'clicks', clicks)
    const build: Build = (stream) =>
      keyed(stream)
        .window('w', { size: 10 }, aggregates.count())
        .map(({ key }) => checked(key === 'eve' ? 1 : key))
    for (const key of ['ann', 'bob']) {
      expect((await failureOf(run(althing, build)))?.message).toContain(
        `window or timer of time 9, key "${key}"`,
      )
      await althing.streams.skip('job', { event: `@9/${key}` })
    }
    await run(althing, build)
    expect(await all(althing, 'results')).toEqual([1])
    expect(await failureOf(althing.streams.skip('job', { event: '17' }))).toMatchObject({
      code: 'invalid-argument',
    })
  }))

test('a failed job can be given a dead-letter topic, which also takes what has no time or cannot be decoded', () =>
  simulated(async (althing) => {
    const { topics, streams } = althing
    await filled(althing, 'clicks', [...clicks, ['joe', -1, 4]])
    const codec = { encode: (text: string) => Buffer.from(text), decode: String }
    await topics.open<string>('clicks', { codec }).publish('{')
    const build: Build = (stream) => keyed(stream).aggregate('a', sum)
    expect(await failureOf(run(althing, build))).toMatchObject({ code: 'failed' })
    await run(althing, build, { onError: { deadLetter: topics.open<DeadLetter>('dead') } })
    expect(await all(althing, 'results')).toEqual([1, 3])
    expect(await all(althing, 'dead')).toMatchObject([
      { offset: 3, stage: 'from:clicks', error: expect.stringContaining('the time of an event') },
      { offset: 4, data: { $bytes: 'ew==' }, error: expect.stringContaining('cannot be read') },
      {
        job: 'job',
        stage: 'a',
        topic: 'clicks',
        partition: 0,
        offset: 1,
        key: 'bob',
        data: ['bob', 2, null],
      },
    ])
    expect(
      (await streams.describe('job')).stages.map(({ totals }) => [totals.eventsBad, totals.eventsDropped]),
    ).toEqual([
      [2, 0],
      [1, 0],
    ])
  }))

test('mapAsync keeps order and its limit, skips a call that hangs, and repeats one that meets an outage', () =>
  simulated(async (althing) => {
    const times = Array.from({ length: 100 }, (_, i) => i)
    await filled(
      althing,
      'clicks',
      times.map((timeMs) => ['a', timeMs]),
    )
    let [inFlight, most, outages] = [0, 0, 0]
    const call = async ([, timeMs]: Click, { signal }: { signal: AbortSignal }): Promise<number> => {
      if (timeMs === 90 && outages++ === 0) throw refusal('unavailable', 'the service is away')
      most = Math.max(most, ++inFlight)
      signal.addEventListener('abort', () => inFlight--)
      await (timeMs === 7 ? new Promise(() => {}) : pause(althing.world, (timeMs * 37) % 50))
      inFlight--
      return timeMs
    }
    await run(althing, (stream) => stream.mapAsync(call, { concurrency: 4, timeout: '1s' }), {
      onError: 'skip',
    })
    expect(await all(althing, 'results')).toEqual(times.filter((timeMs) => timeMs !== 7))
    expect([most, outages]).toEqual([4, 2])
  }))

test('mapAsync waits for a slow call, and keeps its result', () =>
  simulated(async (althing) => {
    await filled(althing, 'clicks', [['a', 1]])
    let calls = 0
    const slow = () => pause(althing.world, 70_000).then(() => ++calls)
    await run(althing, (stream) => stream.mapAsync(slow), { onError: 'skip' })
    expect(await all(althing, 'results')).toEqual([1])
  }))

test('closing the client gives up a call that hangs, and the next process repeats it', () =>
  simulated(async (althing, another) => {
    await filled(althing, 'clicks', [['a', 1]])
    const signals: AbortSignal[] = []
    const hang = (_: Click, { signal }: { signal: AbortSignal }) => new Promise(() => signals.push(signal))
    const first = another()
    const running = run(first, (stream) => stream.mapAsync(hang), { onError: 'skip' })
    await pause(althing.world, 2_000)
    await first.streams.close()
    await running
    expect(signals.map(({ aborted }) => aborted)).toEqual([true])
    await run(althing, (stream) => stream.mapAsync(async () => 7))
    expect(await all(althing, 'results')).toEqual([7])
  }))
