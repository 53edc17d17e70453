import { open } from 'althing'
import type { Cluster } from '../cluster.ts'
import { forEachAtOnce } from '../load/at-once.ts'
import { millisecondsOf } from '../milliseconds-of.ts'
import { residentMebibytes } from '../scale/server-usage.ts'
import { spreadOf } from '../statistics.ts'
import { type Figures, ownArea, roundedFigures, tableOfOwn } from './ours-only.ts'
import { valueBytes } from './rates.ts'

const prefix = 'bench/restart/'
const keys = 1_000_000
const keysEachWrite = 100
const writesAtOnce = 8
const rounds = 3
const call = { timeoutMs: 60_000 }
const headline = 'start to the first write, median s'

/** All three nodes are killed with a million keys, and start again at once. */
export const benchRestart = ownArea(async (cluster, print) => {
  await fill(cluster)
  const members = cluster.pids.map((_, member) => member)
  const seconds: number[] = []
  for (let round = 0; round < rounds; round++) {
    await Promise.all(members.map((member) => cluster.kill(member)))
    const ms = await millisecondsOf(() => Promise.all(members.map((member) => cluster.restart(member))))
    seconds.push(ms / 1_000)
    await requireAllKeys(cluster)
  }
  const figures: Figures = {
    [headline]: spreadOf(seconds).median,
    'start to the first write, longest s': Math.max(...seconds),
    'memory of each node, MiB': residentMebibytes(cluster.pids) / members.length,
  }
  print(tableOfOwn('three nodes with a million keys', figures))
  const setup = { keys, valueBytes, rounds, ...roundedFigures(figures) }
  return { headline: figures[headline] ?? null, unit: 's', setup }
})

async function connect(cluster: Cluster) {
  return await open(`althing://${(await cluster.target()).addresses.join(',')}`)
}

async function fill(cluster: Cluster): Promise<void> {
  await using althing = await connect(cluster)
  const value = Buffer.alloc(valueBytes, 0x61)
  const firsts = Array.from({ length: keys / keysEachWrite }, (_, write) => write * keysEachWrite)
  await forEachAtOnce(firsts, writesAtOnce, (first) => {
    const then = Array.from(
      { length: keysEachWrite },
      (_, i) => ({ op: 'put', key: `${prefix}${first + i}`, value }) as const,
    )
    return althing.raw.txn({ then }, call)
  })
}

async function requireAllKeys(cluster: Cluster): Promise<void> {
  await using althing = await connect(cluster)
  const { count } = await althing.raw.range({ key: prefix, end: `${prefix}~`, countOnly: true }, call)
  if (count !== keys) throw new Error(`the store has ${count} of ${keys} keys after the restart`)
}
