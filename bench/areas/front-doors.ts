import { loadavg } from 'node:os'
import type { EndpointCluster } from '../cluster.ts'
import { type Figure, headlineOf, ratioOf, reportOf, tableOfFigures, verdictOf } from '../figure.ts'
import { endpointGoal } from '../goals.ts'
import type { BenchOptions, Endpoint, EndpointWork } from '../options.ts'
import { ourEndpoints } from '../our-cluster.ts'
import { etcd } from '../peers/etcd-cluster.ts'
import { h2loadUnavailable } from '../peers/h2load.ts'
import { zooKeeper } from '../peers/zookeeper-cluster.ts'
import type { AreaResult } from '../report.ts'
import { rounded } from '../statistics.ts'
import { type EndpointLoad, type EndpointRound, endpointRounds, nodesPerClient } from './endpoint-rounds.ts'
import { valueBytes } from './rates.ts'
import { inTurn, type Side, type Sides, startSides, stopSides } from './sides.ts'
import { progressLine } from './store.ts'

type Print = (text: string) => void

const realServers = { etcd, zookeeper: zooKeeper }
/** For each operation and side, in lengths of one measurement. Three JVMs take long to compile their code. */
const warmUps: Readonly<Record<Endpoint, number>> = { etcd: 2, zookeeper: 4 }
/** A compiler warms up by calls, not by seconds. So a side repeats its warm-up until it has served this many, and the slower one is not the colder one. */
const warmUpOperations: Readonly<Record<Endpoint, number>> = { etcd: 60_000, zookeeper: 1 }
const warmUpsMax = 8
const warmUpClients = 64

/** The same client against our front doors and against the real servers. One pair of clusters runs at a time. The headline is the worst ratio. */
export async function benchEndpoints(options: BenchOptions, print: Print): Promise<AreaResult> {
  const loadAtStart = rounded(loadavg()[0] ?? 0)
  const figures: Figure[] = []
  const descriptions: Sides['descriptions'][] = []
  const notes: string[] = []
  for (const work of options.doors ?? []) {
    const problem = work.door === 'etcd' ? h2loadUnavailable() : undefined
    if (problem !== undefined) {
      notes.push(`etcd: not tested, ${problem}`)
      continue
    }
    const sides = await startSides<EndpointCluster>(
      ourEndpoints(work.door),
      realServers[work.door],
      options.only,
    )
    descriptions.push(sides.descriptions)
    try {
      figures.push(...(await measureEndpoint(work, sides, options, print)))
    } finally {
      await stopSides(sides)
    }
  }
  print(`\n${tableOfFigures(figures)}`)
  for (const note of notes) print(note)
  const rates = figures.filter(({ goal }) => goal !== undefined)
  const [headline] = rates.toSorted((a, b) => (ratioOf(a) ?? Infinity) - (ratioOf(b) ?? Infinity))
  const said = (side: Side) => [...new Set(descriptions.map((each) => each[side]))].join('; ')
  const { seconds, rounds } = options
  return {
    area: 'front-doors',
    ...headlineOf(headline),
    setup: {
      headline: headline?.name ?? null,
      ...{
        ours: said('ours'),
        peer: said('peer'),
        valueBytes,
        nodesPerClient,
        seconds,
        rounds,
        loadAtStart,
        notes,
      },
      figures: figures.map(reportOf),
      notMet: rates.filter((figure) => verdictOf(figure) === 'no').map(({ name }) => name),
    },
  }
}

/** Each operation is warmed up just before it is measured: creates come last, so the tree is small for the others. */
async function measureEndpoint(
  { door, operations }: EndpointWork,
  { clusters }: Sides<EndpointCluster>,
  { clients: counts, seconds, rounds }: BenchOptions,
  print: Print,
): Promise<Figure[]> {
  const figures: Figure[] = []
  for (const operation of operations) {
    for (const cluster of clusters.values())
      await warmUp(door, cluster, { operation, clients: warmUpClients, seconds: warmUps[door] * seconds })
    for (const clients of counts) {
      const load = { operation, clients, seconds }
      const measured: Record<Side, EndpointRound[]> = { ours: [], peer: [] }
      for (let round = 0; round < rounds; round++)
        for (const [side, cluster] of inTurn(clusters, round))
          measured[side].push(await endpointRounds[door](cluster, load))
      const both = figuresOf(door, load, measured)
      for (const figure of both) print(progressLine(figure))
      figures.push(...both)
    }
  }
  return figures
}

async function warmUp(door: Endpoint, cluster: EndpointCluster, load: EndpointLoad): Promise<void> {
  for (let times = 0, served = 0; times < warmUpsMax && served < warmUpOperations[door]; times++)
    served += (await endpointRounds[door](cluster, load)).operationsPerSecond * load.seconds
}

function figuresOf(
  door: Endpoint,
  { operation, clients }: EndpointLoad,
  rounds: Record<Side, EndpointRound[]>,
): Figure[] {
  const name = `${door} ${operation}, ${clients} ${clients === 1 ? 'client' : 'clients'}`
  const both = (field: keyof EndpointRound) => ({
    ours: rounds.ours.map((round) => round[field]),
    peer: rounds.peer.map((round) => round[field]),
  })
  return [
    { name, unit: 'op/s', better: 'more', goal: endpointGoal, ...both('operationsPerSecond') },
    { name: `${name}, CPU of all members`, unit: 'us/op', better: 'less', ...both('memberUs') },
  ]
}
