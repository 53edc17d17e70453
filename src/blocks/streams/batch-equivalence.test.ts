import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { effort } from '../../../test/levels/level.ts'
import { pause } from '../../core/contracts/waiting.ts'
import { Simulation } from '../../testing/world/simulation.ts'
import { type Althing, open } from '../althing.ts'
import type { Topic } from '../topics/topic.ts'
import { aggregates } from './aggregates.ts'
import * as batch from './batch-results.test-support.ts'
import type { Arrived, Reading, Spans } from './batch-results.test-support.ts'
import { instancesOf, JobView } from './jobs/job-records.ts'
import { timeOf } from './state/state-keys.ts'
import type { Flow, KeyedStream, Results, Stream } from './stream.ts'
import type { DeadLetter, WindowResult } from './stream-types.ts'

interface Subject {
  stream(name: string, one: KeyedStream<Reading>, other: KeyedStream<Reading>, spans: Spans): Stream<string>
  expected(one: Arrived[], other: Arrived[], spans: Spans): string[]
}

const sum = aggregates.sum(({ value }: Reading) => value)
const windowText = ({ key, startMs, endMs, value, isUpdate }: WindowResult<number>): string =>
  `${key} ${startMs} ${endMs} ${value}${isUpdate ? ' update' : ''}`
const withLate = <Data>(results: Results<Data, Reading>, text: (data: Data) => string): Stream<string> =>
  results.map(text).union(results.late.map(({ id }) => `late ${id}`))
const shapeOf = ({ size, every, lateness }: Spans) => ({ size, every, allowedLateness: lateness })
const pairText = (a?: Reading, b?: Reading): string => `${a?.id} ${b?.id}`
const joining = (kind: 'join' | 'leftJoin' | 'rightJoin' | 'fullJoin', outer: number[]): Subject => ({
  stream: (name, one, other, { within }) => withLate(one[kind](name, other, { within }, pairText), String),
  expected: (one, other, spans) => batch.pairs([one, other], spans, outer),
})
/** Its totals are objects that `add` and `merge` change in place. */
const boxedSum = {
  initial: () => ({ total: 0 }),
  add: (box: { total: number }, { value }: Reading) => Object.assign(box, { total: box.total + value }),
  merge: (a: { total: number }, b: { total: number }) => Object.assign(b, { total: a.total + b.total }),
  result: ({ total }: { total: number }) => total,
  combine: true,
}
const manySteps = (spans: Spans): Spans => ({ ...spans, size: 9 * spans.every + spans.size })

const subjects: Record<string, Subject> = {
  windows: {
    stream: (name, one, _, spans) => withLate(one.window(name, shapeOf(spans), sum), windowText),
    expected: (one, _, spans) => [...batch.windowSums(one, spans), ...batch.lateForWindows(one, spans)],
  },
  combined: {
    stream: (name, one, _, spans) => one.window(name, shapeOf(spans), boxedSum).map(windowText),
    expected: (one, _, spans) => batch.windowSums(one, spans),
  },
  panes: {
    stream: (name, one, _, spans) =>
      one.window(name, shapeOf(manySteps(spans)), { ...boxedSum, combine: true }).map(windowText),
    expected: (one, _, spans) => batch.windowSums(one, manySteps(spans)),
  },
  top: {
    stream: (name, one, _, { size }) =>
      one
        .window(`${name}-sums`, { size }, sum)
        .keyBy(({ startMs }) => startMs)
        .window(
          name,
          { size },
          aggregates.top(2, ({ value }: WindowResult<number>) => value, { withTies: true }),
        )
        .map(({ startMs, value }) => `${startMs} ${value.map(({ key }) => key).join()}`),
    expected: (one, _, spans) => batch.leaders(one, spans),
  },
  sessions: {
    stream: (name, one, _, { size, lateness }) =>
      withLate(one.window(name, { gap: size, allowedLateness: lateness }, sum), windowText),
    expected: (one, _, spans) => batch.sessionSums(one, spans),
  },
  union: {
    stream: (name, one, other, { size }) =>
      one
        .union(other)
        .keyBy()
        .aggregate(name, sum, { ttl: size })
        .map((total, { key }) => `${key} ${total}`),
    expected: (one, other, spans) => batch.runningSums(batch.inOrder([...one, ...other]), spans),
  },
  distinct: {
    stream: (name, one, _, { size }) => withLate(one.distinct(name, { within: size }), ({ id }) => `${id}`),
    expected: (one, _, spans) => batch.distinctOnes(one, spans),
  },
  timers: {
    stream: (name, one, _, { within }) =>
      one.process<number[], string>(name, {
        onEvent({ id }, context) {
          context.state = [...(context.state ?? []), id].slice(-3)
          context.setTimer(context.timeMs + within)
        },
        onTimer: (context) => context.emit(`${context.key} ${context.timeMs} ${context.state?.join()}`),
      }),
    expected: (one, _, spans) => batch.timerReports(one, spans),
  },
  join: joining('join', []),
  leftJoin: joining('leftJoin', [0]),
  rightJoin: joining('rightJoin', [1]),
  fullJoin: joining('fullJoin', [0, 1]),
  lookup: {
    stream(name, one, other) {
      const table = other.map(({ id, value }) => (value === 0 ? undefined : id)).keyBy()
      return withLate(
        one.lookup(name, table, ({ id }, row) => `${id} ${row}`),
        String,
      )
    },
    expected: (one, other) => batch.lookups(one, other),
  },
}

const keys = ['hot', 'hot', 'hot', 'hot', 'a', 'b', 'sa', 'zoë']
const closingMs = 100_000
const badValue = 9
const partitions = fc.integer({ min: 1, max: 8 })
const readings = fc.array(
  fc.record({
    key: fc.constantFrom(...keys),
    stepMs: fc.nat(6),
    agoMs: fc.oneof(fc.constant(0), fc.nat(8), fc.nat(60)),
    value: fc.nat(badValue),
    // Squared, so that some partitions get far more than others.
    place: fc.nat(99).map((n) => (n / 100) ** 2),
  }),
  { minLength: 30, maxLength: 120, size: 'max' },
)
const cases = fc.record({
  seed: fc.nat(),
  spans: fc.record({
    size: fc.integer({ min: 1, max: 25 }),
    every: fc.integer({ min: 1, max: 15 }),
    lateness: fc.constantFrom(0, 0, 7, 30),
    within: fc.nat(12),
  }),
  maxDelay: fc.constantFrom(0, 4, 15),
  one: fc.record({ partitions, readings }),
  other: fc.record({ partitions, readings }),
  partitions,
  /** Operators read the topics by themselves, where they can. */
  isDirect: fc.boolean(),
  /** The job runs while the events are published. Otherwise they are there before, and `'batch'` has an end. */
  mode: fc.constantFrom('batch', 'backlog', 'live'),
  memory: fc.constantFrom(500, 1_000_000),
  killsMs: fc.array(fc.integer({ min: 50, max: 900 }), { maxLength: 2 }),
})
type Case = typeof cases extends fc.Arbitrary<infer Value> ? Value : never

function topicsOf({ topics }: Althing, given: Case): Topic<Reading>[] {
  return (['one', 'other'] as const).map((name) =>
    topics.open<Reading>(name, { partitions: given[name].partitions }),
  )
}

/** Goes on where an earlier process was killed. */
async function publish(althing: Althing, given: Case): Promise<void> {
  const { isDirect, mode } = given
  const all = topicsOf(althing, given).map(async (topic, side) => {
    const { partitions: count, readings: drawn } = side === 0 ? given.one : given.other
    const known = new Set((await contentOf(topic, count)).flat().map(({ id }) => id))
    let nowMs = 60
    const messages = drawn.map(({ key, stepMs, agoMs, value, place }, i) => {
      const data = { id: 1_000 * side + i, key, timeMs: (nowMs += stepMs) - agoMs, value }
      // The rows of a table's key are in one partition.
      return isDirect || side === 1 ? { data, key } : { data, key, partition: Math.floor(place * count) }
    })
    const left = messages.filter(({ data }) => !known.has(data.id))
    while (left.length > 0) {
      await topic.publishMany(left.splice(0, 20))
      if (mode === 'live') await pause(althing.world, 150 + 200 * side)
    }
    const closing = { id: -1, key: '', timeMs: closingMs + given.maxDelay, value: 0 }
    if (mode !== 'batch')
      await topic.publishMany(Array.from({ length: count }, (_, partition) => ({ data: closing, partition })))
  })
  await Promise.all(all)
}

async function contentOf<Data>(topic: Topic<Data>, count = 1): Promise<Data[][]> {
  const found = Array.from({ length: count }, (): Data[] => [])
  await topic.describe()
  for await (const { data, partition } of topic.read({ until: 'end' })) found[partition]?.push(data)
  return found
}

async function runJob(althing: Althing, given: Case, names: readonly string[]): Promise<void> {
  const { world, topics, streams } = althing
  const { spans, maxDelay, isDirect, mode, memory } = given
  // Partitions are read at different speeds.
  const slowly = async (reading: Reading): Promise<Reading> => {
    await pause(world, world.random.integer(0, 3) ** 3)
    if (reading.value === badValue) throw new Error('bad value')
    return reading
  }
  const pipeline = (flow: Flow): void => {
    const [one, other] = topicsOf(althing, given).map((topic) =>
      flow
        .from(topic, { time: ({ timeMs }) => timeMs, maxDelay })
        .filter(({ id }) => id >= 0)
        .mapAsync(slowly, { concurrency: 1 })
        .keyBy(isDirect ? undefined : ({ key }) => key),
    ) as [KeyedStream<Reading>, KeyedStream<Reading>]
    for (const name of names) subjects[name]?.stream(name, one, other, spans).to(topics.open(name))
  }
  const job = await streams.run('job', pipeline, {
    partitions: given.partitions,
    memory,
    commitEvery: 60,
    ttl: '1s',
    ordered: mode !== 'batch',
    onError: { deadLetter: topics.open<DeadLetter>('dead') },
    ...(mode === 'batch' && { until: 'end' }),
  })
  for (let isOver = false; !isOver;) {
    await Promise.race([job.done.then(() => pause(world, 1)), pause(world, 300)])
    const view = await JobView.read(althing.raw, 'job', {})
    isOver = instancesOf(view.job.stages).every(
      (id) => timeOf(view.checkpointOf(id)?.frontier ?? '') >= closingMs,
    )
  }
}

async function check(given: Case, names: readonly string[]): Promise<void> {
  const simulation = new Simulation({ seed: given.seed })
  const killsMs = [...given.killsMs]
  let judge: (() => void) | undefined
  let isPublished = false
  const app = simulation.process('app', async (world) => {
    const althing = await open('file:data', { world })
    const publishing = isPublished ? undefined : publish(althing, given).then(() => (isPublished = true))
    if (given.mode !== 'live') await publishing
    const killMs = killsMs.shift()
    // The instances of a killed process wait for its lease.
    const kill =
      killMs === undefined
        ? undefined
        : simulation.after(killMs + (app.startCount > 1 ? 1_000 : 0), () => app.restart())
    await Promise.all([publishing, runJob(althing, given, names)])
    kill?.()
    const [one = [], other = []] = await Promise.all(
      topicsOf(althing, given).map(async (topic) => batch.arrived(await contentOf(topic, 8), given.maxDelay)),
    )
    const good = (events: Arrived[]): Arrived[] => events.filter(({ value }) => value !== badValue)
    const results = await Promise.all(names.map((name) => contentOf(althing.topics.open<string>(name))))
    const dead = (await contentOf(althing.topics.open<DeadLetter>('dead'))).flat()
    await althing.close()
    judge = () => {
      for (const [i, name] of names.entries())
        expect(results[i]?.flat().sort(), name).toEqual(
          subjects[name]?.expected(good(one), good(other), given.spans).sort(),
        )
      const letters = dead.filter(({ topic }) => topic === 'one').map(({ data }) => (data as Reading).id)
      expect(new Set(letters)).toEqual(
        new Set(one.filter(({ value }) => value === badValue).map(({ id }) => id)),
      )
    }
  })
  await simulation.runUntil(() => judge !== undefined, { limitMs: 120_000 })
  judge?.()
}

test.each([
  [['windows', 'combined', 'panes', 'top']],
  [['sessions', 'union', 'distinct', 'timers']],
  [['join', 'leftJoin', 'rightJoin', 'fullJoin', 'lookup']],
])('%j give the results of a batch computation, over disorder, partitions, skew and kills', async (names) => {
  const numRuns = effort(2, 40)
  await fc.assert(
    fc.property(cases, (given) => check(given, names)),
    { numRuns, endOnFailure: true },
  )
})
