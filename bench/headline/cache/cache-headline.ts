import { pause } from '../../../src/core/contracts/waiting.ts'
import { createNodeWorld } from '../../../src/world/node-world.ts'
import { RedisServer } from '../../../test/engines/servers/redis-server.ts'
import { BenchProcess } from '../../scale/bench-process.ts'
import {
  atLeast,
  atMost,
  type Comparison,
  count,
  type Headline,
  percent,
  rowsOf,
  withoutOptions,
} from '../headline.ts'
import { type CacheRecord, type CacheVerdict, judgeCaches } from './cache-judge.ts'
import type { MemberCalls, MemberPlan } from './cache-member.ts'
import { serveSource } from './plain-cache.ts'

const processes = 4
const plan = { entries: 1_000, everyMs: 20, readBack: 25 } as const
const graceMs = 50
/** Until nothing is under way any more. */
const quietMs = 3_000

const world = createNodeWorld({ dataFolder: 'unused' })

export const cacheHeadline: Headline = {
  title: { en: 'Replicated cache', zh: '复制缓存' },
  minutes: 1.3,
  prepare: withoutOptions(measureCaches),
}

/** The same concurrent updates on each kind of cache. */
async function measureCaches(): Promise<Comparison> {
  const seconds = Math.round((plan.entries * plan.everyMs) / 1_000)
  process.stderr.write(`${processes} processes, ${seconds} s with each of three caches ...\n`)
  const plain = judgeCaches(await measure(openPlain), graceMs)
  const redis = judgeCaches(await measure(openRedis), graceMs)
  const ours = judgeCaches(await measure(openOurs), graceMs)
  return comparisonOf(plain, redis, ours)
}

type Members = readonly BenchProcess<MemberCalls>[]

async function measure(open: (members: Members) => Promise<() => Promise<void>>): Promise<CacheRecord> {
  const program = new URL('./cache-member.js', import.meta.url)
  const members = Array.from({ length: processes }, () => new BenchProcess<MemberCalls>(program))
  try {
    const close = await open(members)
    const started: MemberPlan = { ...plan, startMs: world.clock.monotonicMs() + 200 }
    const records = await Promise.all(members.map((member) => member.ask('run', started)))
    await pause(world, quietMs)
    const ends = await Promise.all(members.map((member) => member.ask('finish', { entries: plan.entries })))
    await close()
    return {
      updates: records.flatMap(({ updates }) => updates),
      reads: records.flatMap(({ reads }) => reads),
      finals: ends.map(({ found }) => found),
      reported: new Set(ends.flatMap(({ reported }) => reported)),
    }
  } finally {
    for (const member of members) member.kill()
  }
}

async function openPlain(members: Members): Promise<() => Promise<void>> {
  const source = await serveSource(world.network)
  await Promise.all(members.map((member, item) => member.ask('openPlain', { item, source: source.address })))
  return () => source.close()
}

async function openRedis(members: Members): Promise<() => Promise<void>> {
  const server = await RedisServer.start({ appendonly: 'no' })
  await Promise.all(members.map((member, item) => member.ask('openRedis', { item, url: server.url })))
  return () => server.stop()
}

async function openOurs(members: Members): Promise<() => Promise<void>> {
  const known: string[] = []
  for (const [item, member] of members.entries()) known.push(await member.ask('joinGroup', { item, known }))
  await Promise.all(members.map((member) => member.ask('openOurs', { others: processes - 1 })))
  return async () => {}
}

function comparisonOf(plain: CacheVerdict, redis: CacheVerdict, ours: CacheVerdict): Comparison {
  const row = rowsOf([plain, redis], ours)
  const of = (some: number, all: number): string => `${count(some)} / ${count(all)}`
  const us = (ms: number): string => `${(1_000 * ms).toFixed(1)} µs`
  const all = (some: number) => ({ text: '100 %', isMet: some === ours.conflicts })
  return {
    summary: `${processes} processes update the same ${count(plan.entries)} entries`,
    rivals: ['naive invalidation', 'Redis, compare-and-set'],
    rows: [
      row('consistent reads', (each) => percent(each.consistent), atLeast(ours.consistent, 0.999, percent)),
      row(`  without the ${graceMs} ms grace period`, (each) => percent(each.consistentAtOnce)),
      row('reads', (each) => count(each.reads)),
      row('lost updates', (each) => of(each.updatesLost, each.updates), atMost(ours.updatesLost, 0)),
      row('conflicts detected', (each) => of(each.conflictsFound, each.conflicts), all(ours.conflictsFound)),
      row(
        'conflicts merged without loss',
        (each) => of(each.conflictsSettled, each.conflicts),
        all(ours.conflictsSettled),
      ),
      row(
        'read latency, mean',
        (each) => us(each.readMsMean),
        atMost(ours.readMsMean - Math.min(plain.readMsMean, redis.readMsMean), 1, (ms) => `+${ms} ms`),
      ),
      row('read latency, p99', (each) => us(each.readMsP99)),
    ],
    method,
  }
}

const method = [
  `Every process appends to every list by read-modify-write, within the same ${plan.everyMs} ms, while all read the newest lists. A read is consistent if it has every update that finished at least ${graceMs} ms earlier. No side writes to disk.`,
  "The naive caches write through to one source and broadcast invalidations. Redis prevents conflicts with a compare-and-set script, and serves reads from client-side caches (`CLIENT TRACKING`). Althing's replicated cache merges concurrent updates.",
]
