import { readdirSync, readFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { open } from 'althing'
import type { Cluster, Contender } from '../cluster.ts'
import { type Figure, headlineOf, reportOf, tableOfFigures } from '../figure.ts'
import type { BenchOptions } from '../options.ts'
import { processorSeconds } from '../processor-time.ts'
import type { AreaResult } from '../report.ts'
import { type Sides, startSides, stopSides } from './sides.ts'

/** For elections, leader balancing and the garbage collection that follows a start. */
const settleMs = 45_000
const partitions = 16
const syncCount = /^(?:althing_disk_sync|etcd_disk_wal_fsync_duration)_seconds_count\S* (\S+)/m

const counters: readonly { name: string; unit: string; read(pids: readonly number[]): number }[] = [
  { name: 'CPU', unit: '% of a core', read: (pids) => 100 * processorSeconds(pids) },
  {
    name: 'wake-ups',
    unit: '/s',
    read: (pids) => ofThreads(pids, 'status', /^voluntary_ctxt_switches:\s*(\d+)/m),
  },
  { name: 'messages (write calls)', unit: '/s', read: (pids) => ofThreads(pids, 'io', /^syscw: (\d+)/m) },
]

/** Three idle nodes beside three of etcd, at the same time: empty, and then with a topic, shards and a file. */
export async function benchIdleNodes(
  ours: Contender,
  peer: Contender,
  options: BenchOptions,
  print: (text: string) => void,
): Promise<AreaResult> {
  const sides = await startSides(ours, peer, options.only)
  try {
    const figures = await compare(sides, 'empty', options.seconds)
    const own = sides.clusters.get('ours')
    if (own !== undefined) {
      await addGroups(own)
      figures.push(...(await compare(sides, 'with a topic, shards and a file', options.seconds)))
    }
    print(tableOfFigures(figures))
    const setup = {
      ...sides.descriptions,
      seconds: options.seconds,
      partitions,
      figures: figures.map(reportOf),
    }
    return { area: options.area, ...headlineOf(figures[0]), setup }
  } finally {
    await stopSides(sides)
  }
}

async function compare({ clusters }: Sides, state: string, seconds: number): Promise<Figure[]> {
  await pause(settleMs)
  const [ours, peer] = await Promise.all([
    rates(clusters.get('ours'), seconds),
    rates(clusters.get('peer'), seconds),
  ])
  return [...counters, { name: 'syncs of the leader', unit: '/s' }].map(({ name, unit }, at) => ({
    name: `${name}, ${state}`,
    unit,
    better: 'less',
    ours: ours.slice(at, at + 1),
    peer: peer.slice(at, at + 1),
  }))
}

async function rates(cluster: Cluster | undefined, seconds: number): Promise<number[]> {
  if (cluster === undefined) return []
  const address = (await cluster.httpAddress?.()) ?? (await cluster.target()).addresses[0]
  const syncs = async (): Promise<number> =>
    Number(syncCount.exec(await (await fetch(`http://${address}/metrics`)).text())?.[1])
  const count = (): number[] => counters.map((counter) => counter.read(cluster.pids))
  const syncsBefore = await syncs()
  const before = [...count(), syncsBefore]
  await pause(seconds * 1_000)
  return [...count(), await syncs()].map((after, at) => (after - (before[at] as number)) / seconds)
}

async function addGroups(cluster: Cluster): Promise<void> {
  const url = `althing://${(await cluster.target()).addresses.join(',')}`
  const althing = await open(url, { timeout: '30s' })
  try {
    await althing.topics.open('idle', { partitions }).publish('message')
    await althing.files.write('/idle', 'x'.repeat(1024 * 1024))
  } finally {
    await althing.close()
  }
  const sharded = await open(`${url}?shards=idle&by=range&boundaries=g,n,t`, { timeout: '30s' })
  try {
    await sharded.store.put('key', 'value')
  } finally {
    await sharded.close()
  }
}

/** Sums a counter in /proc over all threads of the processes. */
function ofThreads(pids: readonly number[], file: string, counter: RegExp): number {
  let sum = 0
  for (const pid of pids)
    for (const thread of readdirSync(`/proc/${pid}/task`))
      sum += Number(counter.exec(readFileSync(`/proc/${pid}/task/${thread}/${file}`, 'latin1'))?.[1])
  return sum
}
