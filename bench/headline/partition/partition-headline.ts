import { setMaxListeners } from 'node:events'
import { pause } from '../../../src/core/contracts/waiting.ts'
import { createNodeWorld } from '../../../src/world/node-world.ts'
import {
  atLeast,
  atMost,
  type Comparison,
  count,
  type Headline,
  percent,
  rowsOf,
  seconds,
  withoutOptions,
} from '../headline.ts'
import { openEtcd } from './etcd-registry.ts'
import { judgePartition, type PartitionVerdict, type Read, type Write } from './partition-judge.ts'
import { openOurs, openPlain, type Registry } from './registries.ts'
import { timeoutsMs } from './registry-client.ts'

const instances = 30
/** Each instance renews its entry so often, and changes it each time with this chance. */
const renewEveryMs = 5_000
const changeChance = 0.5
const readEveryMs = 50
const times = { beforeMs: 6_000, cutMs: 12_000, afterMs: 10_000 } as const

const world = createNodeWorld({ dataFolder: 'unused' })
const { clock } = world

export const partitionHeadline: Headline = {
  title: { en: 'Partition', zh: '网络分区' },
  minutes: 1.5,
  prepare: withoutOptions(measurePartition),
}

interface Verdict extends PartitionVerdict {
  readonly name: string
  /** Of the reads at the process that is cut off. */
  readonly cutOff: Pick<PartitionVerdict, 'reads' | 'answered'>
}

/** The same partition of each registry. */
async function measurePartition(): Promise<Comparison> {
  process.stderr.write(
    `${seconds(times.beforeMs + times.cutMs + times.afterMs)} with each of three registries ...\n`,
  )
  const rivals = [await measure(await openPlain()), await measure(await openEtcd())]
  return comparisonOf(rivals, await measure(await openOurs()))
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
    return { ...judgePartition(record), name: group.name, cutOff }
  } finally {
    ending.abort()
    await group.close()
  }
}

/** An instance that knows one process of the registry. */
async function renewAll(group: Registry, item: number, writes: Write[], signal: AbortSignal): Promise<void> {
  const address = group.addresses[item % group.addresses.length] as string
  const id = `i${item}`
  await pause(world, (item / instances) * renewEveryMs, signal)
  for (let changes = 0; !signal.aborted; changes += world.random.float() < changeChance ? 1 : 0) {
    const startMs = clock.monotonicMs()
    const isAcknowledged = await group.client.renew(address, id, changes).then(
      () => true,
      () => false,
    )
    writes.push({ id, count: changes, startMs, endMs: clock.monotonicMs(), isAcknowledged })
    await pause(world, isAcknowledged ? renewEveryMs : 500, signal)
  }
}

async function readAll(group: Registry, item: number, reads: Read[], signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    const startMs = clock.monotonicMs()
    const answer = await group.client.list(group.addresses[item] as string).catch(() => undefined)
    const endMs = clock.monotonicMs()
    const read = { process: item, startMs, endMs }
    reads.push(answer === undefined ? read : { ...read, answer })
    await pause(world, readEveryMs, signal)
  }
}

function comparisonOf(rivals: readonly Verdict[], ours: Verdict): Comparison {
  const row = rowsOf(rivals, ours)
  const ofReads = ({ answered, reads }: Verdict['cutOff']): number => answered / reads
  const ofAll = ({ answered, reads, writes, writesRefused }: Verdict): number =>
    (answered + writes - writesRefused) / (reads + writes)
  return {
    summary: `one node of a service registry is partitioned for ${seconds(times.cutMs)}`,
    rivals: rivals.map(({ name }) => name),
    rows: [
      row('inconsistent reads', (each) => count(each.inconsistent), atMost(ours.inconsistent, 0)),
      row('recovery time', (each) => seconds(each.recoveryMs), atMost(ours.recoveryMs, 2_000, seconds)),
      row(
        'reads answered during the partition',
        (each) => percent(ofReads(each)),
        atLeast(ofReads(ours), 0.95, percent),
      ),
      row('  of', ({ reads }) => count(reads)),
      row('  marked as stale', ({ answeredStale }) => count(answeredStale)),
      row(
        'reads answered by the isolated node',
        ({ cutOff }) => percent(ofReads(cutOff)),
        atLeast(ofReads(ours.cutOff), 0.85, percent),
      ),
      row('  of', ({ cutOff }) => count(cutOff.reads)),
      row('writes acknowledged during the partition', (each) => count(each.writes - each.writesRefused)),
      row('  attempts refused', (each) => count(each.writesRefused)),
      row(
        'reads and writes answered during the partition',
        // Retries would make a rival that fails fast look less available.
        (each) => (each === ours ? percent(ofAll(each)) : ''),
        atLeast(ofAll(ours), 0.85, percent),
      ),
    ],
    method,
  }
}

const method = [
  `${instances} instances renew their registrations every ${renewEveryMs / 1_000} s, and half of the renewals change them. Clients poll every node.`,
  `etcd and Althing have three nodes, and their leader is isolated. A linearizable read falls back to a stale local read within ${timeoutsMs.quorumRead} ms: Althing does this itself, and for etcd the client does. etcd uses leases, pre-vote and require-leader. Its peer connections are reset, while the others go silent. Refused writes are retried, so a side that fails fast counts more of them.`,
  'A read is inconsistent if it misses an acknowledged write, or, when marked as stale, if it is wrong for its revision. Recovery ends when every node serves current reads again.',
]
