import { pause } from '../../../src/contracts/waiting.ts'
import { createNodeWorld } from '../../../src/world/node-world.ts'
import { BenchProcess } from '../../scale/bench-process.ts'
import {
  atLeast,
  atMost,
  type Comparison,
  count,
  type Headline,
  main,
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
  title: { en: 'Cache', zh: '缓存' },
  minutes: 1,
  prepare: withoutOptions(measureCaches),
}

/** The same concurrent updates, once with plain caches and once with a replicated one. */
async function measureCaches(): Promise<Comparison> {
  const seconds = Math.round((plan.entries * plan.everyMs) / 1_000)
  process.stderr.write(
    `${processes} processes, ${seconds} s with plain caches, then ${seconds} s with a replicated one ...\n`,
  )
  const plain = judgeCaches(await measure(openPlain), graceMs)
  const ours = judgeCaches(await measure(openOurs), graceMs)
  return comparisonOf(plain, ours)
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

async function openOurs(members: Members): Promise<() => Promise<void>> {
  const known: string[] = []
  for (const [item, member] of members.entries()) known.push(await member.ask('joinGroup', { item, known }))
  await Promise.all(members.map((member) => member.ask('openOurs', { others: processes - 1 })))
  return async () => {}
}

function comparisonOf(plain: CacheVerdict, ours: CacheVerdict): Comparison {
  const row = rowsOf([plain], ours)
  const of = (some: number, all: number): string => `${count(some)} / ${count(all)}`
  const us = (ms: number): string => `${(1_000 * ms).toFixed(1)} µs`
  const all = (some: number) => ({ text: '100 %', isMet: some === ours.conflicts })
  return {
    summary: {
      en: `${processes} processes update the same ${count(plan.entries)} entries`,
      zh: `${processes} 个进程同时更新 ${count(plan.entries)} 个条目`,
    },
    naive: [{ en: 'plain caches', zh: '普通缓存' }],
    rows: [
      row(
        main('consistent reads', '一致的读取'),
        (each) => percent(each.consistent),
        atLeast(ours.consistent, 0.999, percent),
      ),
      row(`  without the ${graceMs} ms of grace`, (each) => percent(each.consistentAtOnce)),
      row('reads', (each) => count(each.reads)),
      row(
        { what: 'updates lost', zh: '丢失的更新' },
        (each) => of(each.updatesLost, each.updates),
        atMost(ours.updatesLost, 0),
      ),
      row(
        { what: 'conflicts found', zh: '发现的冲突' },
        (each) => of(each.conflictsFound, each.conflicts),
        all(ours.conflictsFound),
      ),
      row(
        main('conflicts settled without loss', '无损解决的冲突'),
        (each) => of(each.conflictsSettled, each.conflicts),
        all(ours.conflictsSettled),
      ),
      row(
        { what: 'time of a read, mean', zh: '一次读取的平均时间' },
        (each) => us(each.readMsMean),
        atMost(ours.readMsMean - plain.readMsMean, 1, (ms) => `+${ms} ms`),
      ),
      row('time of a read, p99', (each) => us(each.readMsP99)),
    ],
    method,
  }
}

const method = [
  `${processes} processes share ${count(plan.entries)} lists. Each adds an item to each list: it reads the list and writes it back, at a random moment of the same ${plan.everyMs} ms. Meanwhile all read the newest lists.`,
  'They first use plain caches: a copy in each process, one source, and a broadcast that invalidates copies. Then they use a replicated cache that merges. A plain cache loses an update when the next write does not know of it.',
  `A read is consistent if it has every item whose update ended at least ${graceMs} ms earlier.`,
]
