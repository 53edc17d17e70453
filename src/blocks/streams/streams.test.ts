import { describe, expect, test } from 'vitest'
import { AlthingError } from '../../core/contracts/errors.ts'
import type { Log } from '../../core/contracts/log.ts'
import { pause } from '../../core/contracts/waiting.ts'
import type { Topic } from '../topics/topic.ts'
import { Althing, open } from '../althing.ts'
import { aggregates } from './aggregates.ts'
import { all, type Click, failureOf, filled, simulated, timed, until } from './job-fixture.test-support.ts'
import type { Flow, KeyedStream, Stream } from './stream.ts'
import type { JobOptions } from './stream-types.ts'

/** The results of a batch run over the clicks, sorted. */
async function resultsOf(
  clicks: readonly Click[],
  build: (clicks: KeyedStream<Click>, other: KeyedStream<Click>) => Stream<unknown>,
  { maxDelay = 0, others = [] as readonly Click[] } = {},
): Promise<unknown[]> {
  const runs: unknown[][] = []
  for (const keyOf of [undefined, ([key]: Click) => key])
    await simulated(async (althing) => {
      const topics = [await filled(althing, 'clicks', clicks), await filled(althing, 'others', others)]
      const pipeline = (flow: Flow) => {
        const [first, second] = topics.map((topic) => flow.from(topic, { ...timed, maxDelay }).keyBy(keyOf))
        build(first as KeyedStream<Click>, second as KeyedStream<Click>).to(althing.topics.open('results'))
      }
      await (await althing.streams.run('job', pipeline, { until: 'end', partitions: 2 })).done
      runs.push(
        (await all(althing, 'results')).sort((a, b) => (JSON.stringify(a) < JSON.stringify(b) ? -1 : 1)),
      )
    })
  expect(runs[1], 'through a topic between the stages').toEqual(runs[0])
  return runs[0] as unknown[]
}

const brief = ({
  key,
  startMs,
  endMs,
  value,
}: {
  key: string
  startMs: number
  endMs: number
  value: unknown
}) => `${key} ${startMs}-${endMs} ${String(value)}`

describe('operators', () => {
  const clicks: Click[] = [
    ['a', 0],
    ['a', 9],
    ['b', 10],
    ['a', 10],
    ['a', 6],
    ['a', 4],
    ['a', 31],
    ['a', 3],
  ]

  test('tumbling windows include their start, and take events until they close', async () => {
    const windows = (keyed: KeyedStream<Click>) => keyed.window('w', { size: 10 }, aggregates.count())
    expect(await resultsOf(clicks, (keyed) => windows(keyed).map(brief), { maxDelay: 4 })).toEqual([
      'a 0-10 4',
      'a 10-20 1',
      'a 30-40 1',
      'b 10-20 1',
    ])
    expect(await resultsOf(clicks, (keyed) => windows(keyed).late, { maxDelay: 4 })).toEqual([['a', 3]])
  })

  test('sliding windows whose size is no multiple of their step', async () => {
    const results = await resultsOf(
      [
        ['a', 1, 1],
        ['a', 4, 10],
        ['a', 5, 100],
      ],
      (keyed) =>
        keyed
          .window(
            'w',
            { size: 5, every: 3 },
            aggregates.sum(([, , value]) => value as number),
          )
          .map(brief),
    )
    expect(results).toEqual(['a -3-2 1', 'a 0-5 11', 'a 3-8 110'])
  })

  test('an event joins two sessions, and a pause of the whole gap parts them', async () => {
    const results = await resultsOf(
      [
        ['a', 0],
        ['a', 15],
        ['a', 8],
        ['a', 25],
        ['b', 3],
      ],
      (keyed) => keyed.window('w', { gap: 10 }, aggregates.count()).map(brief),
      { maxDelay: 100 },
    )
    expect(results).toEqual(['a 0-25 3', 'a 25-35 1', 'b 3-13 1'])
  })

  test('a join pairs events up to the limit, in both directions', async () => {
    const others: Click[] = [
      ['a', 4],
      ['a', 5],
      ['a', 15],
      ['a', 16],
      ['b', 10],
    ]
    const joined = (left: KeyedStream<Click>, right: KeyedStream<Click>) =>
      left.join('j', right, { within: 5 }, (a, b) => `${a[1]}+${b[1]}`)
    expect(
      await resultsOf(
        [
          ['a', 10],
          ['a', 11],
        ],
        joined,
        { others },
      ),
    ).toEqual(['10+15', '10+5', '11+15', '11+16'])
  })

  test('an event meets the row of its own time, and none after a deletion', async () => {
    const others: Click[] = [
      ['a', 5, 'old'],
      ['a', 10, 'new'],
      ['a', 20],
    ]
    const results = await resultsOf(
      [
        ['a', 4],
        ['a', 9],
        ['a', 10],
        ['a', 20],
      ],
      (events, table) =>
        events.lookup(
          'l',
          table.map(([, , row]) => row).keyBy(),
          ([, timeMs], row) => `${timeMs} ${String(row)}`,
        ),
      { others },
    )
    expect(results).toEqual(['10 new', '20 undefined', '4 undefined', '9 old'])
  })

  test('repeats are dropped, and state is forgotten, by event time', async () => {
    const repeated: Click[] = [
      ['a', 0],
      ['a', 0],
      ['a', 9],
      ['a', 10],
      ['a', 30],
    ]
    expect(
      await resultsOf(repeated, (keyed) => keyed.distinct('d', { within: 10 }).map(([, t]) => t)),
    ).toEqual([0, 10, 30])
    expect(
      await resultsOf(repeated, (keyed) => keyed.aggregate('c', aggregates.count(), { ttl: 10 })),
    ).toEqual([1, 1, 2, 3, 4])
  })

  test('timers fire in the order of their times, also those that a timer sets, and a batch run ends', async () => {
    const results = await resultsOf(
      [
        ['a', 0],
        ['a', 25],
      ],
      (keyed) =>
        keyed.process<number[], string>('p', {
          async onEvent([, timeMs], context) {
            context.state ??= []
            context.setTimer(timeMs + 1)
          },
          onTimer(context) {
            context.state?.push(context.timeMs)
            context.setTimer(context.timeMs + 10)
            if (context.timeMs === 26) context.emit(String(context.state))
          },
        }),
    )
    expect(results).toEqual(['1,11,21,26'])
  })

  test('a result is published as it was, although its total is changed afterwards', async () => {
    const listing = {
      initial: (): number[] => [],
      add: (list: number[], [, t]: Click) => (list.push(t), list),
    }
    expect(
      await resultsOf(
        [
          ['a', 1],
          ['a', 2],
        ],
        (keyed) => keyed.aggregate('l', listing),
      ),
    ).toEqual([[1, 2], [1]])
  })
})

describe('a job', () => {
  const counting = (althing: Althing, options: JobOptions = {}, name = 'job', factor = 1) =>
    althing.streams.run(
      name,
      (flow) =>
        flow
          .from(althing.topics.open<Click>('clicks'), timed)
          .keyBy(([key]) => key)
          .window('counts', { size: 100 }, aggregates.count())
          .map(({ key, startMs, value }) => `${key} ${startMs} ${factor * value}`)
          .to(althing.topics.open('results')),
      options,
    )
  const taken = (althing: Althing, count: number, name = 'job') =>
    until(althing.world, async () => {
      const instances = (await althing.streams.describe(name)).stages.at(-1)?.instances ?? []
      return instances.reduce((sum, { eventsIn }) => sum + eventsIn, 0) === count
    })

  test.each(['store', 'file:state'])('moves to another process with its state in %s', async (checkpoints) => {
    await simulated(async (althing, another) => {
      await filled(althing, 'clicks', [
        ['a', 1],
        ['b', 2],
        ['a', 3],
      ])
      const first = await counting(althing, { checkpoints })
      await taken(althing, 3)
      const second = await counting(another(), { checkpoints })
      await until(althing.world, async () => (await althing.streams.describe('job')).members.length === 2)
      await first.close()
      await filled(althing, 'clicks', [
        ['a', 4],
        ['c', 100],
      ])
      await until(althing.world, async () => (await all(althing, 'results')).length === 2)
      expect((await all(althing, 'results')).sort()).toEqual(['a 0 3', 'b 0 1'])
      expect(await althing.streams.state('job', 'counts', 'c')).toEqual([
        { key: 'c', startMs: 100, endMs: 200, value: 1 },
      ])
      expect(await althing.streams.state('job', 'counts', 'a')).toEqual([])
      expect(await failureOf(althing.streams.remove('job'))).toMatchObject({ code: 'conflict' })
      await second.close()
      await althing.streams.remove('job')
      expect((await althing.raw.range({ key: '/althing/streams/', end: '/althing/streams0' })).kvs).toEqual(
        [],
      )
      expect(await althing.world.disk.list('state')).toEqual([])
      expect((await althing.topics.list()).map(({ name }) => name)).toEqual(['clicks', 'results'])
    })
  })

  test('a new program goes on from a savepoint, and the old one stops there', async () => {
    await simulated(async (althing) => {
      await filled(althing, 'clicks', [
        ['a', 1],
        ['a', 100],
        ['a', 101],
      ])
      const old = await counting(althing)
      await taken(althing, 3)
      await althing.streams.savepoint('job', 'before', { stop: true })
      await old.done
      expect(await failureOf(counting(althing))).toMatchObject({
        message: expect.stringContaining('was stopped'),
      })
      await althing.streams.remove('job')
      await filled(althing, 'clicks', [
        ['a', 102],
        ['a', 200],
      ])
      const misfit = await failureOf(counting(althing, { savepoint: 'before', partitions: 2 }, 'next'))
      expect(misfit).toMatchObject({ code: 'conflict', message: expect.stringContaining("'counts'") })
      await counting(althing, { savepoint: 'before', checkpoints: 'file:state' }, 'next', 10).then((job) =>
        job.close(),
      )
      expect(await failureOf(althing.streams.removeSavepoint('before'))).toMatchObject({ code: 'conflict' })
      await using _next = await counting(
        althing,
        { savepoint: 'before', checkpoints: 'file:state' },
        'next',
        10,
      )
      await until(althing.world, async () => (await all(althing, 'results')).length === 2)
      expect(await all(althing, 'results')).toEqual(['a 0 1', 'a 100 30'])
      await althing.streams.removeSavepoint('before')
      expect((await althing.raw.range({ key: '/althing/streams/s', end: '/althing/streams/t' })).kvs).toEqual(
        [],
      )
    })
  })

  test('leaves no copies of a savepoint that was cut short', async () => {
    await simulated(async (althing) => {
      const { streams, raw } = althing
      const state = { key: '/althing/streams/s', end: '/althing/streams/t' }
      await filled(althing, 'clicks', [['a', 1]])
      const job = await counting(althing)
      await taken(althing, 1)
      const cutShort = async () => {
        const stop = new AbortController()
        const saving = failureOf(streams.savepoint('job', 'cut', { signal: stop.signal }))
        for await (const { kind } of raw.watch(state)) if (kind === 'events') break
        stop.abort()
        expect(await saving).toMatchObject({ code: 'aborted' })
      }
      const before = (await raw.range(state)).kvs
      await cutShort()
      expect((await raw.range(state)).kvs).not.toEqual(before)
      await streams.savepoint('job', 'whole')
      await streams.removeSavepoint('whole')
      expect((await raw.range(state)).kvs).toEqual(before)
      await cutShort()
      await job.close()
      await streams.remove('job')
      expect((await raw.range(state)).kvs).toEqual([])
    })
  })

  test('a slow operator holds its source up, and is named as the origin', async () => {
    await simulated(async (althing) => {
      const { world, streams } = althing
      const clicks = await filled(
        althing,
        'clicks',
        Array.from({ length: 2_000 }, (_, i) => ['a', i, 'x'.repeat(500)]),
      )
      let isStuck = true
      const onEvent = async () => {
        while (isStuck) await pause(world, 1_000)
      }
      const pipeline = (flow: Flow) =>
        flow
          .from(clicks)
          .flatMap((click) => Array(20).fill(click))
          .keyBy(() => 'one')
          .process('slow', { onEvent })
      await using _job = await streams.run('job', pipeline, { partitions: 1 })
      await pause(world, 30_000)
      const [source, slow] = (await streams.describe('job')).stages
      expect([source?.pressure, slow?.pressure]).toEqual(['held', 'origin'])
      expect(source?.instances[0]?.lag).toBeGreaterThan(0)
      isStuck = false
      await taken(althing, 40_000)
    })
  })

  test('windows close by the clock while a source without times of its own is silent', async () => {
    await simulated(async (althing) => {
      const clicks = await filled(althing, 'clicks', [['a', 0]], 3)
      const pipeline = (flow: Flow) =>
        flow
          .from(clicks)
          .keyBy(() => 'all')
          .window('w', { size: '1m' }, aggregates.count())
          .to(althing.topics.open('results'))
      await using _job = await althing.streams.run('job', pipeline)
      await until(althing.world, async () => (await all(althing, 'results')).length === 1)
    })
  })

  test('reads times as JSON writes them, and none without a zone', async () => {
    await simulated(async (althing) => {
      const run = async (name: string, time: string) => {
        const topic = althing.topics.open<string>(name)
        await topic.publish(time)
        const pipeline = (flow: Flow) =>
          flow
            .from(topic, { time: (text) => text, maxDelay: 0 })
            .map((_, { timeMs }) => timeMs)
            .to(althing.topics.open('results'))
        await (await althing.streams.run(name, pipeline, { until: 'end' })).done
      }
      await run('zoned', '1970-01-01T01:00:02.5+01:00')
      expect(await failureOf(run('local', '1970-01-01T01:00:02'))).toMatchObject({
        message: expect.stringContaining('with its zone'),
      })
      expect(await all(althing, 'results')).toEqual([2_500])
    })
  })

  test('one event from the far future does not make all others late', async () => {
    await simulated(async (althing) => {
      const nowMs = Math.floor(althing.world.clock.wallMs())
      const clicks = await filled(althing, 'clicks', [
        ['a', nowMs + 1e12],
        ['a', nowMs],
      ])
      const pipeline = (flow: Flow) =>
        flow
          .from(clicks, { ...timed, maxAhead: '1s', maxDelay: '1m' })
          .keyBy()
          .distinct('d', { within: 1 })
      await (await althing.streams.run('job', pipeline, { until: 'end' })).done
      expect((await althing.streams.describe('job')).stages[0]?.instances[0]).toMatchObject({
        eventsIn: 2,
        eventsLate: 0,
      })
    })
  })

  test('ends with the place of the event that a function has thrown at, and goes on once that is mended', async () => {
    await simulated(async (althing) => {
      const clicks = await filled(althing, 'clicks', [
        ['a', 1],
        ['b', 2],
      ])
      const run = (check: (click: Click) => unknown) =>
        althing.streams.run(
          'job',
          (flow) => flow.from(clicks).map(check).to(althing.topics.open('results')),
          { until: 'end' },
        )
      const broken = await run(([key]) => (key === 'b' ? JSON.parse('{') : key))
      const message = expect.stringContaining("at offset 1 of partition 0 of 'clicks'")
      expect(await failureOf(broken.done)).toMatchObject({
        code: 'failed',
        message,
        cause: expect.any(SyntaxError),
      })
      expect(await althing.streams.list()).toMatchObject([{ status: 'failed', failure: { message } }])
      await (await run(([key]) => key)).done
      expect(await all(althing, 'results')).toEqual(['a', 'b'])
      expect(await althing.streams.list()).toMatchObject([{ status: 'finished', failure: undefined }])
    })
  })

  const count = aggregates.count()
  const keeping = (bytes: number) => ({ initial: () => '', add: () => 'x'.repeat(bytes), result: () => 0 })
  test.each<[string, (clicks: KeyedStream<Click>) => unknown]>([
    ['join must not be async', (clicks) => clicks.join('j', clicks, { within: 1 }, async () => 1)],
    ['lookup must not be async', (clicks) => clicks.lookup('l', clicks, async () => 1)],
    ['result must not be async', (clicks) => clicks.aggregate('a', { ...count, result: async () => 1 })],
    ['but the limit is 8388608', (clicks) => clicks.aggregate('a', keeping(8 * 1024 * 1024))],
    [
      'but keyBy allows at most 900000',
      (clicks) =>
        clicks
          .map(() => 'x'.repeat(900_000))
          .keyBy(() => 1)
          .aggregate('a', count),
    ],
  ])('fails at a result that it cannot use: %s', (text, build) =>
    simulated(async (althing) => {
      const clicks = await filled(althing, 'clicks', [['a', 1]])
      const job = await althing.streams.run('job', (flow) => build(flow.from(clicks, timed).keyBy()), {
        until: 'end',
        partitions: 1,
      })
      expect(await failureOf(job.done)).toMatchObject({
        code: 'failed',
        message: expect.stringContaining(text),
      })
    }),
  )

  test.each<[string, (clicks: Stream<Click>, flow: Flow, topic: Topic<Click>) => unknown, JobOptions?]>([
    ['does nothing', (clicks) => clicks.map(String)],
    ['size is 0', (clicks) => clicks.keyBy().window('w', { size: 0 }, count)],
    [
      'unless the aggregate has merge',
      (clicks) => clicks.keyBy().window('w', { size: '1h', every: '1s' }, { ...count, merge: undefined }),
    ],
    [
      'allowedLateness is -1',
      (clicks) => clicks.keyBy().window('w', { size: 1, allowedLateness: -1 }, count),
    ],
    ['a stream of this job', (clicks, _, topic) => clicks.union(topic as never)],
    ['concurrency is 0', (clicks) => clicks.mapAsync(String, { concurrency: 0 })],
    ['count is 0', () => aggregates.top(0, Number)],
    ['onError is "ignore"', () => {}, { onError: 'ignore' as never }],
    ['slide is not an option', (clicks) => clicks.keyBy().window('w', { size: 1, slide: 1 } as never, count)],
    ['aggregate.merge', (clicks) => clicks.keyBy().window('w', { gap: 1 }, { ...count, merge: undefined })],
    ['aggregate is', (clicks) => clicks.keyBy().aggregate('w', aggregates.count as never)],
    ['name is "a/b"', (clicks) => clicks.keyBy().aggregate('a/b', count)],
    [
      "two operators are named 'c'",
      (clicks) => clicks.keyBy().aggregate('c', count).keyBy().aggregate('c', count),
    ],
    ['end with keyBy()', (clicks) => clicks.keyBy().lookup('l', clicks as never, String)],
    ['topics.open()', (clicks) => clicks.to('results' as never)],
    ['called twice', (clicks, flow, topic) => [clicks.to(topic), flow.from(topic).to(topic)]],
    [
      'in total, but the limit is 100',
      (clicks) => clicks.keyBy(String).aggregate('c', count),
      { partitions: 100 },
    ],
    ['checkpoints is "./state"', () => {}, { checkpoints: './state' }],
  ])('is refused before it is made: %s', async (text, build, options) => {
    await using althing = await open('memory:')
    const topic = althing.topics.open<Click>('clicks')
    const failure = await failureOf(
      althing.streams.run('job', (flow) => build(flow.from(topic), flow, topic), options),
    )
    expect(failure).toMatchObject({ code: 'invalid-argument', message: expect.stringContaining(text) })
    expect(await althing.streams.list()).toEqual([])
  })

  test('with other stages than it has is refused', async () => {
    await simulated(async (althing) => {
      await using _job = await counting(althing)
      const failure = await failureOf(counting(althing, { partitions: 2 }))
      expect(failure).toMatchObject({
        code: 'conflict',
        message: expect.stringContaining("a different stage 'counts'"),
      })
    })
  })
})

describe('a job on a log without transactions', () => {
  test('needs delivery at-least-once, loses nothing when its commits fail, and has no savepoints', async () => {
    await simulated(async (althing) => {
      const openLog = althing.raw.openLog?.bind(althing.raw) as () => Promise<Log>
      let appends = 0
      althing.raw.openLog = async () => {
        const log = await openLog()
        const append = log.append.bind(log)
        return Object.assign(log, {
          capabilities: { ...log.capabilities, transactions: 'none' },
          async append(...given: Parameters<Log['append']>) {
            const turn = given[0].topic === 'clicks' ? 0 : ++appends
            const lost = new AlthingError('unavailable', 'the log is away', { outcome: 'unknown' })
            if (turn === 1) throw lost
            const appended = await append(...given)
            if (turn === 2) throw lost
            return appended
          },
        })
      }
      await using plain = new Althing(althing.raw, althing.world)
      const clicks = await filled(plain, 'clicks', [
        ['a', 1],
        ['b', 2],
      ])
      const pipeline = (flow: Flow) =>
        flow
          .from(clicks)
          .keyBy(([key]) => key)
          .aggregate('n', aggregates.count())
      expect(await failureOf(plain.streams.run('job', pipeline))).toMatchObject({ code: 'missing-guarantee' })
      await using _job = await plain.streams.run('job', pipeline, {
        partitions: 1,
        delivery: 'at-least-once',
      })
      await until(plain.world, async () => (await plain.streams.state('job', 'n', 'b')) === 2)
      expect(await plain.streams.state('job', 'n', 'a')).toBe(2)
      expect(await failureOf(plain.streams.savepoint('job', 's'))).toMatchObject({
        code: 'missing-guarantee',
      })
    })
  })
})
