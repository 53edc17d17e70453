import { open } from 'althing'
import { temporaryFolder } from '../../test/engines/servers/server-process.ts'
import { type CounterRates, measureCounters } from '../actors/counter-rates.ts'
import { type CallCounter, callEach, type CounterSide, keepCalling } from '../actors/counters.ts'
import { openCounters, startOurCounters } from '../actors/our-counters.ts'
import { startRedisCounters } from '../actors/redis-counters.ts'
import { startWorkerdCounters, workerdUnavailable } from '../actors/workerd-counters.ts'
import { engineTable } from '../engines/engine-table.ts'
import { type Figure, headlineOf, reportOf, tableOfFigures } from '../figure.ts'
import type { BenchOptions } from '../options.ts'
import { type AreaResult, formatNumber, formatTable } from '../report.ts'
import { heapMebibytesInUse } from '../scale/heap-in-use.ts'
import { rounded } from '../statistics.ts'

const sizes = [10_000, 100_000]

const sides = {
  embedded: { unavailable: () => undefined, start: () => startOurCounters('file') },
  'three nodes': { unavailable: engineTable.cluster.unavailable, start: () => startOurCounters('cluster') },
  Redis: { unavailable: engineTable.redis.unavailable, start: startRedisCounters },
  workerd: { unavailable: workerdUnavailable, start: startWorkerdCounters },
}
type SideName = keyof typeof sides

const pairs: readonly (readonly [ours: SideName, peer: SideName])[] = [
  ['embedded', 'Redis'],
  ['embedded', 'workerd'],
  ['three nodes', 'Redis'],
]

/** Durable counters as actors, beside Durable Objects and beside a Redis script; then the cost by the number of awake actors. */
export async function benchActors(options: BenchOptions, print: (text: string) => void): Promise<AreaResult> {
  const running = new Map<string, CounterSide>()
  let figures: Figure[]
  try {
    for (const [name, { unavailable, start }] of Object.entries(sides)) {
      const missing = unavailable()
      if (missing === undefined) running.set(name, await start())
      print(`${name}: ${missing ?? running.get(name)?.description}`)
    }
    figures = (await measureCounters(running, options)).flatMap(figuresOf)
  } finally {
    for (const side of running.values()) await side.stop()
  }
  print(tableOfFigures(figures))
  const costs = []
  for (const awake of sizes) costs.push(await costsAt(awake, options.seconds))
  const head = ['awake actors', 'wake, µs of CPU', 'write, µs of CPU', 'read, µs of CPU', 'bytes each, awake']
  print(
    formatTable(
      head,
      costs.map((each) => Object.values(each).map(formatNumber)),
    ),
  )
  const [ours, peer] = [running.get('embedded')?.description, running.get('Redis')?.description]
  return {
    area: 'actors',
    ...headlineOf(figures[0] as Figure),
    setup: { ours, peer: peer ?? 'not installed', figures: figures.map(reportOf), costs },
  }
}

function figuresOf({ title, rates }: CounterRates): Figure[] {
  return pairs.map(([ours, peer]) => ({
    name: `${title}: ${ours} / ${peer}`,
    unit: '1/s',
    better: 'more',
    ours: rates.get(ours) ?? [],
    peer: rates.get(peer) ?? [],
  }))
}

/** On the embedded engine, whose work is part of each figure. Its copy of the keys is not part of the memory. */
async function costsAt(awake: number, seconds: number) {
  const folder = temporaryFolder('actors')
  const althing = await open(`file:${folder.path}`)
  try {
    const actors = openCounters(althing)
    const call: CallCounter = (id, method) => actors.call(id, method)
    const filler = await actors.host()
    await callEach(call, 'add', awake)
    await filler.close()
    await actors.host({ awakeMax: awake, idle: '1h' })
    const heapBefore = heapMebibytesInUse()
    const wakeUs = await processorUs(() => callEach(call, 'get', awake).then(() => ({ calls: awake })))
    const bytes = Math.round((2 ** 20 * (heapMebibytesInUse() - heapBefore)) / awake)
    const load = { counters: awake, callers: 64, ms: 1_000 * seconds }
    const writeUs = await processorUs(() => keepCalling(call, { ...load, method: 'add' }))
    const readUs = await processorUs(() => keepCalling(call, { ...load, method: 'get' }))
    return { awake, wakeUs, writeUs, readUs, bytes }
  } finally {
    await althing.close()
    folder.remove()
  }
}

async function processorUs(run: () => Promise<{ readonly calls: number }>): Promise<number> {
  const before = process.cpuUsage()
  const { calls } = await run()
  const { user, system } = process.cpuUsage(before)
  return rounded((user + system) / calls)
}
