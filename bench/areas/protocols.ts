import { loadavg } from 'node:os'
import { minMembers } from '../../src/cluster/node/cluster-protocol.ts'
import { type ConsensusProtocol, consensusProtocols } from '../../src/protocols/consensus.ts'
import type { Contender } from '../cluster.ts'
import { type Figure, headlineOf, reportOf, tableOfFigures } from '../figure.ts'
import type { BenchOptions } from '../options.ts'
import { ourCluster, startOurs } from '../our-cluster.ts'
import type { AreaResult } from '../report.ts'
import { rounded } from '../statistics.ts'
import { keysPerClient, measureRates, valueBytes } from './rates.ts'
import { startSides, stopSides } from './sides.ts'
import { warmUp } from './store.ts'

/** Puts on each protocol, beside raft on as many members. One pair of clusters runs at a time. */
export async function benchProtocols(
  options: BenchOptions,
  print: (text: string) => void,
): Promise<AreaResult> {
  const loadAtStart = rounded(loadavg()[0] ?? 0)
  const others = consensusProtocols.filter((protocol) => protocol !== 'raft')
  const notes: string[] = []
  const figures: Figure[] = []
  for (const protocol of others) {
    print(`${protocol} beside raft, ${sizeOf(protocol)} members each`)
    figures.push(...(await measureBesideRaft(protocol, options, notes)))
  }
  print(`\n${tableOfFigures(figures)}`)
  for (const note of notes) print(note)
  // The first protocol's rate with the most clients.
  const rates = figures.filter(({ unit }) => unit === 'op/s').slice(0, options.clients.length)
  const headline = rates[options.clients.indexOf(Math.max(...options.clients))] as Figure
  const { seconds, rounds } = options
  return {
    area: 'protocols',
    ...headlineOf(headline),
    setup: {
      headline: headline.name,
      ours: others.map((protocol) => `${protocol} on ${sizeOf(protocol)} members`).join(', '),
      peer: 'raft on as many members; on both sides a quorum has each write on disk',
      valueBytes,
      keysPerClient,
      seconds,
      rounds,
      loadAtStart,
      notes,
      figures: figures.map(reportOf),
    },
  }
}

/** The fewest members that survive one fault. */
function sizeOf(protocol: ConsensusProtocol): number {
  return Math.max(3, minMembers(protocol))
}

async function measureBesideRaft(
  protocol: ConsensusProtocol,
  { clients: counts, rounds, seconds, only }: BenchOptions,
  notes: string[],
): Promise<Figure[]> {
  const size = sizeOf(protocol)
  const on = (each: ConsensusProtocol): Contender => ({ ...ourCluster, start: () => startOurs(size, each) })
  const sides = await startSides(on(protocol), on('raft'), only)
  const figures: Figure[] = []
  const problems: string[] = []
  try {
    await warmUp(sides, 'raft')
    for (const clients of counts)
      figures.push(
        ...(await measureRates('put', { sides, peer: 'raft', rounds, seconds, clients }, problems)),
      )
  } finally {
    await stopSides(sides)
  }
  notes.push(...problems.map((problem) => `${protocol}: ${problem}`))
  return figures.map((figure) => ({ ...figure, name: `${protocol}, ${size} members: ${figure.name}` }))
}
