import { setMaxListeners } from 'node:events'
import { pause } from '../../../src/contracts/waiting.ts'
import { createNodeWorld } from '../../../src/world/node-world.ts'
import { formatTable } from '../../report.ts'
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

/** The same cut of the network between the processes of a plain registry, and of ours; returns the table. */
export async function measurePartition(): Promise<string> {
  const seconds = (times.beforeMs + times.cutMs + times.afterMs) / 1_000
  process.stderr.write(
    `${seconds} s with two copies that go on alone, then ${seconds} s with three nodes ...\n`,
  )
  const plain = await measure(await openPlain())
  const ours = await measure(await openOurs())
  return `${tableOf(plain, ours)}\n${method}`
}

async function measure(group: Registry): Promise<PartitionVerdict> {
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
    await group.cut()
    const cutMs = clock.monotonicMs()
    await pause(world, times.cutMs)
    group.heal()
    const healedMs = clock.monotonicMs()
    await pause(world, times.afterMs)
    ending.abort()
    await Promise.all(users)
    return judgePartition({ writes, reads, cutMs, healedMs })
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
  for (let count = 0; !signal.aborted; count += world.random.float() < changeChance ? 1 : 0) {
    const startMs = clock.monotonicMs()
    const body = JSON.stringify({ address: '127.0.0.1:80', ttl: '15s', metadata: { count: String(count) } })
    const headers = { 'content-type': 'application/json' }
    const url = `http://${address}/api/v1/services/shop/${id}`
    const reply = await answerOf(url, { method: 'PUT', body, headers })
    writes.push({ id, count, startMs, endMs: clock.monotonicMs(), isAcknowledged: reply !== undefined })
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

function tableOf(plain: PartitionVerdict, ours: PartitionVerdict): string {
  const answered = ({ answered: some, reads }: PartitionVerdict): number => some / reads
  const row = (
    name: string,
    show: (verdict: PartitionVerdict) => string,
    goal = '',
    isMet = true,
  ): string[] => [name, show(plain), show(ours), goal, goal === '' ? '' : isMet ? 'yes' : 'NO']
  return formatTable(
    ['', 'two copies', 'althing', 'goal', 'met'],
    [
      row('inconsistent answers', (each) => String(each.inconsistent), '0', ours.inconsistent === 0),
      row(
        'recovery after healing',
        (each) => `${Math.round(each.recoveryMs)} ms`,
        '2000 ms',
        ours.recoveryMs <= 2_000,
      ),
      row(
        'reads answered during the cut',
        (each) => `${(100 * answered(each)).toFixed(2)} %`,
        '95.00 %',
        answered(ours) >= 0.95,
      ),
      row('  of', ({ reads }) => String(reads)),
      row('  marked as stale', ({ answeredStale }) => String(answeredStale)),
      row('writes refused during the cut', (each) => `${each.writesRefused} of ${each.writes}`),
    ],
  )
}

const method = `
${instances} instances renew their entries every ${renewEveryMs / 1_000} s and change every second time on average. Clients read the list at each process of the registry. For ${times.cutMs / 1_000} s, the network cuts one process off: one of two copies, or the leading node of three.
An answer is inconsistent when it lacks a change that was acknowledged before the question. An answer that is marked as stale is inconsistent when it was not true at the revision that it names.
The registry has recovered when each process has answered with all changes, and not as stale.
`
