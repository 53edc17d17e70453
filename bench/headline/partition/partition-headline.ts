import { setMaxListeners } from 'node:events'
import { pause } from '../../../src/contracts/waiting.ts'
import { createNodeWorld } from '../../../src/world/node-world.ts'
import {
  atLeast,
  atMost,
  type Comparison,
  count,
  type Headline,
  main,
  percent,
  rowsOf,
  seconds,
  withoutOptions,
} from '../headline.ts'
import { judgePartition, type PartitionVerdict, type Read, type Write } from './partition-judge.ts'
import { openOurs, openPlain, type Registry } from './registries.ts'

const instances = 30
/** Each instance renews its entry so often, and changes it each time with this chance. */
const renewEveryMs = 5_000
const changeChance = 0.5
const readEveryMs = 50
const readTimeoutMs = 300
const deadlineMs = { read: 1_000, write: 5_000 } as const
const times = { beforeMs: 6_000, cutMs: 12_000, afterMs: 10_000 } as const

const world = createNodeWorld({ dataFolder: 'unused' })
const { clock } = world

export const partitionHeadline: Headline = {
  title: { en: 'Partition', zh: '网络分区' },
  minutes: 1,
  prepare: withoutOptions(measurePartition),
}

interface Verdict extends PartitionVerdict {
  /** Of the reads at the process that is cut off. */
  readonly cutOff: Pick<PartitionVerdict, 'reads' | 'answered'>
}

/** The same cut of the network between the processes of a plain registry, and of ours. */
async function measurePartition(): Promise<Comparison> {
  const length = seconds(times.beforeMs + times.cutMs + times.afterMs)
  process.stderr.write(`${length} with two copies that go on alone, then ${length} with three nodes ...\n`)
  const plain = await measure(await openPlain())
  const ours = await measure(await openOurs())
  return comparisonOf(plain, ours)
}

async function measure(group: Registry): Promise<Verdict> {
  const writes: Write[] = []
  const reads: Read[] = []
  const ending = new AbortController()
  setMaxListeners(0, ending.signal)
  try {
    const users = [
      ...Array.from({ length: instances }, (_, id) => renewAll(group, id, writes, ending.signal)),
      ...group.addresses.map((_, item) => readAll(group, item, reads, ending.signal)),
    ]
    await pause(world, times.beforeMs)
    const alone = await group.cut()
    const cutMs = clock.monotonicMs()
    await pause(world, times.cutMs)
    group.heal()
    const healedMs = clock.monotonicMs()
    await pause(world, times.afterMs)
    ending.abort()
    await Promise.all(users)
    const record = { writes, reads, cutMs, healedMs }
    const cutOff = judgePartition({ ...record, reads: reads.filter((read) => read.process === alone) })
    return { ...judgePartition(record), cutOff }
  } finally {
    ending.abort()
    await group.close()
  }
}

/** An instance that knows one process of the registry. */
async function renewAll(group: Registry, item: number, writes: Write[], signal: AbortSignal): Promise<void> {
  const address = group.addresses[item % group.addresses.length]
  const id = `i${item}`
  await pause(world, (item / instances) * renewEveryMs, signal)
  for (let changes = 0; !signal.aborted; changes += world.random.float() < changeChance ? 1 : 0) {
    const startMs = clock.monotonicMs()
    const body = JSON.stringify({ address: '127.0.0.1:80', ttl: '15s', metadata: { count: String(changes) } })
    const headers = { 'content-type': 'application/json' }
    const url = `http://${address}/api/v1/services/shop/${id}`
    const reply = await answerOf(url, { method: 'PUT', body, headers })
    writes.push({
      id,
      count: changes,
      startMs,
      endMs: clock.monotonicMs(),
      isAcknowledged: reply !== undefined,
    })
    await pause(world, reply === undefined ? 500 : renewEveryMs, signal)
  }
}

async function readAll(group: Registry, item: number, reads: Read[], signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    const startMs = clock.monotonicMs()
    const answer = await answerOf(
      `http://${group.addresses[item]}/api/v1/services/shop?timeout=${readTimeoutMs}ms`,
    )
    const endMs = clock.monotonicMs()
    const read = { process: item, startMs, endMs }
    reads.push(answer === undefined ? read : { ...read, answer: entriesOf(answer) })
    await pause(world, readEveryMs, signal)
  }
}

/** `undefined`: refused, or nothing in time. */
async function answerOf(url: string, init: RequestInit = {}): Promise<unknown> {
  try {
    const reply = await fetch(url, {
      ...init,
      signal: AbortSignal.timeout(init.method === 'PUT' ? deadlineMs.write : deadlineMs.read),
    })
    const body: unknown = await reply.json()
    return reply.ok ? body : undefined
  } catch {
    return undefined
  }
}

interface Answer {
  readonly stale: boolean
  readonly revision: number
  readonly instances: readonly {
    readonly id: string
    readonly revision?: number
    readonly metadata: { readonly count: string }
  }[]
}

function entriesOf(answer: unknown): NonNullable<Read['answer']> {
  const { stale, revision, instances: found } = answer as Answer
  const entries = found.map(({ id, metadata, revision: own = 0 }) => {
    return [id, { count: Number(metadata.count), revision: own }] as const
  })
  return { stale, revision, entries: new Map(entries) }
}

function comparisonOf(plain: Verdict, ours: Verdict): Comparison {
  const row = rowsOf([plain], ours)
  const ofReads = ({ answered, reads }: Verdict['cutOff']): number => answered / reads
  const ofAll = ({ answered, reads, writes, writesRefused }: Verdict): number =>
    (answered + writes - writesRefused) / (reads + writes)
  return {
    summary: {
      en: `a service registry's network is cut for ${seconds(times.cutMs)}`,
      zh: `服务注册中心的网络中断 ${times.cutMs / 1_000} 秒`,
    },
    naive: [{ en: 'two copies', zh: '两个独立副本' }],
    rows: [
      row(
        main('inconsistent answers', '不一致的回答'),
        (each) => count(each.inconsistent),
        atMost(ours.inconsistent, 0),
      ),
      row(
        main('recovery after the cut', '网络恢复后的恢复时间'),
        (each) => seconds(each.recoveryMs),
        atMost(ours.recoveryMs, 2_000, seconds),
      ),
      row(
        { what: 'reads answered during the cut', zh: '中断期间得到回答的读取' },
        (each) => percent(ofReads(each)),
        atLeast(ofReads(ours), 0.95, percent),
      ),
      row('  of', ({ reads }) => count(reads)),
      row('  marked as stale', ({ answeredStale }) => count(answeredStale)),
      row(
        main('reads answered on the side that is cut off', '被隔离一侧得到回答的读取'),
        ({ cutOff }) => percent(ofReads(cutOff)),
        atLeast(ofReads(ours.cutOff), 0.85, percent),
      ),
      row('  of', ({ cutOff }) => count(cutOff.reads)),
      row('writes refused during the cut', (each) => `${each.writesRefused} / ${each.writes}`),
      row(
        { what: 'reads and writes answered during the cut', zh: '中断期间得到回答的读写请求' },
        (each) => percent(ofAll(each)),
        atLeast(ofAll(ours), 0.85, percent),
      ),
    ],
    method,
  }
}

const method = [
  `${instances} instances renew their entries every ${renewEveryMs / 1_000} s and change every second time on average. Clients read the list at each process of the registry. For ${times.cutMs / 1_000} s, the network cuts one process off: one of two copies, or the leading node of three.`,
  'An answer is inconsistent when it lacks a change that was acknowledged before the question. An answer that is marked as stale is inconsistent when it was not true at the revision that it names.',
  'The registry has recovered when each process has answered with all changes, and not as stale.',
  'The node that is cut off is read-only: it refuses writes, and marks its answers as stale.',
]
