import { pathToFileURL } from 'node:url'
import { type Althing, open } from 'althing'
import { temporaryFolder } from '../../test/engines/servers/server-process.ts'
import { cachedRelease } from '../../test/processes/support/previous-release.ts'
import { openCounters } from '../actors/counter-actors.ts'
import {
  appendLoads,
  counterLoads,
  type Loads,
  measureCounters,
  writeLoads,
} from '../actors/counter-rates.ts'
import { type CallCounter, callEach, type CounterSide, keepCalling } from '../actors/counters.ts'
import { measureHistory } from '../actors/long-history.ts'
import { startCounterHost, startOurCounters, startRemoteCounters } from '../actors/our-counters.ts'
import { measureTimers } from '../actors/pending-timers.ts'
import { startRedisCounters } from '../actors/redis-counters.ts'
import { startRestateCounters } from '../actors/restate-counters.ts'
import { restateUnavailable } from '../peers/restate.ts'
import { startUpsertCounters } from '../actors/upsert-counters.ts'
import { startWorkerdCounters, workerdUnavailable } from '../actors/workerd-counters.ts'
import type { EngineName } from '../engines/engine.ts'
import { engineTable } from '../engines/engine-table.ts'
import { type Figure, headlineOf, reportOf, tableOfFigures } from '../figure.ts'
import { type ActorOperation, actorOperations, type BenchOptions } from '../options.ts'
import { type AreaResult, formatNumber, formatTable } from '../report.ts'
import { heapMebibytesInUse } from '../scale/heap-in-use.ts'
import { rounded } from '../statistics.ts'

const sizes = [10_000, 100_000]

const sides = {
  embedded: { unavailable: () => undefined, start: () => startOurCounters('file') },
  'three nodes': { unavailable: engineTable.cluster.unavailable, start: () => startOurCounters('cluster') },
  Redis: { unavailable: engineTable.redis.unavailable, start: startRedisCounters },
  workerd: { unavailable: workerdUnavailable, start: startWorkerdCounters },
  Restate: { unavailable: restateUnavailable, start: startRestateCounters },
  'over HTTP': { unavailable: () => undefined, start: () => startCounterHost('over HTTP') },
  PostgreSQL: { unavailable: engineTable.postgres.unavailable, start: startRemoteCounters },
  upsert: { unavailable: engineTable.postgres.unavailable, start: startUpsertCounters },
  now: { unavailable: () => undefined, start: () => startCounterHost('in the host') },
  '0.7': { unavailable: () => undefined, start: startRelease },
}
type SideName = keyof typeof sides

type Print = (text: string) => void

interface Match {
  readonly pairs: readonly (readonly [ours: SideName, peer: SideName])[]
  readonly loads: readonly Loads[]
  readonly goal?: Figure['goal']
}

const matches = {
  http: {
    pairs: [
      ['over HTTP', 'workerd'],
      ['over HTTP', 'Restate'],
    ],
    loads: [counterLoads, appendLoads],
    goal: { must: 2 },
  },
  redis: {
    pairs: [
      ['embedded', 'Redis'],
      ['three nodes', 'Redis'],
    ],
    loads: [counterLoads],
  },
  upsert: { pairs: [['PostgreSQL', 'upsert']], loads: [writeLoads] },
  release: { pairs: [['now', '0.7']], loads: [counterLoads], goal: { must: 0.95 } },
} satisfies Record<string, Match>

/** Durable actors beside their peers and version 0.7, and their cost as histories, timers and awake actors grow. */
export async function benchActors(options: BenchOptions, print: Print): Promise<AreaResult> {
  const figures: Figure[] = []
  const described: Record<string, string> = {}
  const describe = (side: string, text: string): void => {
    described[side] = text
    print(`${side}: ${text}`)
  }
  const costs = []
  for (const operation of options.actors?.operations ?? actorOperations) {
    if (operation === 'awake') for (const awake of sizes) costs.push(await costsAt(awake, options.seconds))
    else figures.push(...(await measure(operation, options, describe)))
  }
  if (figures.length > 0) print(tableOfFigures(figures))
  const head = ['awake actors', 'wake, µs of CPU', 'write, µs of CPU', 'read, µs of CPU', 'bytes each, awake']
  if (costs.length > 0)
    print(
      formatTable(
        head,
        costs.map((each) => Object.values(each).map(formatNumber)),
      ),
    )
  const [ours = 'embedded', peer = 'none'] = Object.values(described)
  return {
    area: 'actors',
    ...headlineOf(figures[0]),
    setup: { ours, peer, sides: described, figures: figures.map(reportOf), costs },
  }
}

type Describe = (side: string, text: string) => void

function measure(
  operation: Exclude<ActorOperation, 'awake'>,
  options: BenchOptions,
  describe: Describe,
): Promise<Figure[]> {
  const { engines, rounds, actors } = options
  if (operation === 'history')
    return onEngines(engines ?? ['file'], describe, (althing) => measureHistory(althing, rounds))
  if (operation === 'timers')
    return onEngines(engines ?? ['postgres'], describe, (althing) =>
      measureTimers(althing, actors?.timers ?? 1_000_000),
    )
  return compare(matches[operation], options, describe)
}

async function compare(
  { pairs, loads, goal }: Match,
  options: BenchOptions,
  describe: Describe,
): Promise<Figure[]> {
  const running = new Map<string, CounterSide>()
  const figures: Figure[] = []
  try {
    for (const name of new Set(pairs.flat())) {
      const missing = sides[name].unavailable()
      if (missing === undefined) running.set(name, await sides[name].start())
      describe(name, missing ?? running.get(name)?.description ?? '')
    }
    for (const each of loads)
      for (const { title, rates } of await measureCounters(running, each, options))
        for (const pair of pairs) {
          const [ours = [], peer = []] = pair.map((name) => rates.get(name))
          figures.push({
            name: `${title}: ${pair.join(' / ')}`,
            unit: '1/s',
            better: 'more',
            ours,
            peer,
            goal,
          })
        }
  } finally {
    for (const side of running.values()) await side.stop()
  }
  return figures
}

async function onEngines(
  names: readonly EngineName[],
  describe: Describe,
  run: (althing: Althing) => Promise<Figure[]>,
): Promise<Figure[]> {
  const figures: Figure[] = []
  for (const name of names) {
    const missing = engineTable[name].unavailable()
    const engine = missing === undefined ? await engineTable[name].start() : undefined
    describe(name, missing ?? engine?.description ?? '')
    if (engine === undefined) continue
    try {
      await using althing = await open(engine.url)
      for (const figure of await run(althing)) figures.push({ ...figure, name: `${name}, ${figure.name}` })
    } finally {
      await engine.stop()
    }
  }
  return figures
}

async function startRelease(): Promise<CounterSide> {
  const release = await cachedRelease()
  if ('missing' in release) throw new Error(release.missing)
  return await startCounterHost('in the host', pathToFileURL(release.entry).href)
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
    await actors.host({ maxAwake: awake, idle: '1h' })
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
