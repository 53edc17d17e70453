import { pause, pollUntil } from '../../../src/core/contracts/waiting.ts'
import { createNodeWorld } from '../../../src/world/node-world.ts'
import { ourCluster } from '../../our-cluster.ts'
import { BenchProcess } from '../../scale/bench-process.ts'
import {
  atMost,
  below,
  type Comparison,
  count,
  type Headline,
  percent,
  type Row,
  rowsOf,
  seconds,
  withoutOptions,
} from '../headline.ts'
import { type Condition, Dependency } from './dependency.ts'
import {
  areCalm,
  type Changes,
  type Kind,
  kinds,
  limitPerSecond,
  msUntilAll,
  openedBetween,
  overshoot,
} from './resilience-judge.ts'
import type { MemberCalls } from './resilience-member.ts'

/** Pauses between the calls of each process: some are busy, some are not. */
const everyMs = [100, 100, 100, 200, 200, 200, 500, 500, 1_000, 1_000] as const
const wellMs = 5_000
const outageMs = 12_000
const recoveryMs = 15_000
const brokenMs = 8_000
const limitMs = 10_000

const world = createNodeWorld({ dataFolder: 'unused' })
const { clock } = world

interface Outage {
  readonly startMs: number
  readonly endMs: number
  readonly wasted: ReadonlyMap<string, number>
}

interface Record {
  readonly outages: Readonly<{ [Each in Exclude<Condition, 'well'>]: Outage }>
  /** When the network of the first process is cut. */
  readonly brokenFromMs: number
  readonly brokenToMs: number
  readonly changes: Readonly<{ [Each in Kind]: Changes }>
  readonly allowed: Readonly<{ [Each in Kind]: readonly number[] }>
}

type Members = readonly BenchProcess<MemberCalls>[]

export const resilienceHeadline: Headline = {
  title: { en: 'Circuit breakers', zh: '共享熔断器' },
  minutes: 1.5,
  prepare: withoutOptions(measureResilience),
}

/** Ten processes whose dependency fails and slows down; each calls it under a breaker of its own and under a shared one. */
async function measureResilience(): Promise<Comparison> {
  const cluster = await ourCluster.start()
  const dependency = await Dependency.start()
  const members = everyMs.map(
    () => new BenchProcess<MemberCalls>(new URL('./resilience-member.js', import.meta.url)),
  )
  try {
    const { addresses } = await cluster.target()
    const options = { store: `althing://${addresses.join(',')}`, dependency: dependency.urls.good }
    await Promise.all(
      members.map((member, index) => member.ask('start', { ...options, everyMs: everyMs[index] as number })),
    )
    return comparisonOf(await measure(members, dependency))
  } finally {
    for (const member of members) member.kill()
    dependency.close()
    await cluster.stop()
  }
}

async function measure(members: Members, dependency: Dependency): Promise<Record> {
  process.stderr.write('  all start\n')
  const isCalm = async (): Promise<boolean> => {
    const changes = await changesOf(members)
    return kinds.every((kind) => areCalm(changes[kind], wellMs, clock.monotonicMs()))
  }
  await pause(world, wellMs)
  if (!(await pollUntil(world, isCalm, { everyMs: 500, timeoutMs: 60_000 })))
    throw new Error('calls fail although all is well: the machine does too much else')
  const failing = await outage(dependency, 'failing')
  const slow = await outage(dependency, 'slow')
  const brokenFromMs = clock.monotonicMs()
  await members[0]?.ask('moveTo', dependency.urls.cut)
  await step('the network of one process is cut', brokenMs)
  const brokenToMs = clock.monotonicMs()
  const changes = await changesOf(members)
  process.stderr.write('  all ask for more calls than the limit allows\n')
  const allowed = await Promise.all(members.map((member) => member.ask('useLimits', { forMs: limitMs })))
  return {
    outages: { failing, slow },
    brokenFromMs,
    brokenToMs,
    changes,
    allowed: forEach((kind) => allowed.flatMap((each) => each[kind])),
  }
}

function forEach<T>(of: (kind: Kind) => T): { readonly [Each in Kind]: T } {
  return { separate: of('separate'), shared: of('shared') }
}

async function changesOf(members: Members): Promise<Record['changes']> {
  const changes = await Promise.all(members.map((member) => member.ask('changes', null)))
  return forEach((kind) => changes.map((each) => each[kind]))
}

async function outage(dependency: Dependency, condition: Condition): Promise<Outage> {
  dependency.wasted.clear()
  const startMs = clock.monotonicMs()
  dependency.condition = condition
  await step(`the dependency is ${condition}`, outageMs)
  dependency.condition = 'well'
  const endMs = clock.monotonicMs()
  const wasted = new Map(dependency.wasted)
  await step('it is well again', recoveryMs)
  return { startMs, endMs, wasted }
}

async function step(what: string, forMs: number): Promise<void> {
  process.stderr.write(`  ${what}\n`)
  await pause(world, forMs)
}

const row = rowsOf<Kind>(['separate'], 'shared')

function outageRows(name: string, { startMs, endMs, wasted }: Outage, changes: Record['changes']): Row[] {
  const opened = (kind: Kind) => msUntilAll(changes[kind], 'open', startMs, endMs) ?? Infinity
  const back = (kind: Kind) => msUntilAll(changes[kind], 'closed', endMs, endMs + recoveryMs) ?? Infinity
  const calls = (kind: Kind) => wasted.get(`/${kind}`) ?? 0
  return [
    row(
      `${name}: time until all circuits open`,
      (kind) => seconds(opened(kind)),
      below(opened('shared'), opened('separate'), seconds),
    ),
    row(
      `${name}: wasted calls`,
      (kind) => count(calls(kind)),
      below(calls('shared'), calls('separate'), count),
    ),
    row('  time until all close after recovery', (kind) => seconds(back(kind))),
  ]
}

function comparisonOf({ outages, changes, allowed, brokenFromMs, brokenToMs }: Record): Comparison {
  const others = (kind: Kind) => openedBetween(changes[kind].slice(1), brokenFromMs, brokenToMs)
  const over = (kind: Kind) => overshoot(allowed[kind], limitPerSecond)
  const perSecond = (kind: Kind) => (allowed[kind].length * 1_000) / limitMs
  return {
    summary: `${everyMs.length} processes call a service that fails for ${seconds(outageMs)}`,
    rivals: ['per process'],
    rows: [
      ...outageRows('HTTP 500', outages.failing, changes),
      ...outageRows('timeouts', outages.slow, changes),
      row(
        'other circuits that open when one process is partitioned',
        (kind) => count(others(kind)),
        atMost(others('shared'), 0),
      ),
      row(`calls per second under a rate limit of ${limitPerSecond}, including the initial burst`, (kind) =>
        count(perSecond(kind)),
      ),
      row(
        'peak overshoot of the rate limit',
        (kind) => percent(over(kind)),
        atMost(over('shared'), 0.2, percent),
      ),
    ],
    method,
  }
}

const method = [
  'The processes share a three-node cluster, and each makes 1 to 10 HTTP calls per second. Every call is made twice: through a per-process circuit breaker and through a shared one. Both open after 5 consecutive failures, initially for 2 s. Calls time out after 1 s.',
  `The service returns HTTP 500 for ${outageMs / 1_000} s, and later times out for just as long. After it closes, a shared circuit ramps traffic up over 2 s. Next, one process is partitioned for ${brokenMs / 1_000} s. Finally, all processes saturate a rate limiter for ${limitMs / 1_000} s.`,
  'Overshoot is measured against a single global token bucket.',
]
