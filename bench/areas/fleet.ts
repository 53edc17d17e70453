import { type Figure, headlineOf, reportOf, tableOfFigures, verdictOf } from '../figure.ts'
import type { FleetSide } from '../fleet/fleet-sides.ts'
import { type FleetReport, runFleet } from '../fleet/run-fleet.ts'
import type { BenchOptions, FleetOperation, FleetWork } from '../options.ts'
import type { AreaResult } from '../report.ts'
import { emmettUnavailable } from '../topics/event-stores.ts'
import { turnsOf } from './sides.ts'

/** The goals apply to this many processes. */
const goalProcesses = 16

const matches: Record<FleetOperation, { readonly peer: FleetSide; readonly must?: number }> = {
  put: { peer: 'SQL upsert', must: 0.3 },
  actor: { peer: 'SQL upsert', must: 0.2 },
  workflow: { peer: 'DBOS', must: 1.5 },
  add: { peer: 'pg-boss', must: 1 },
  publish: { peer: 'SQL insert' },
  append: { peer: 'Emmett' },
}

/** Many processes on one PostgreSQL whose commits take as long as a managed server's. */
export async function benchFleet(options: BenchOptions, print: (text: string) => void): Promise<AreaResult> {
  const { operations, processes, commitMs, callers } = options.fleet as FleetWork
  const figures: Figure[] = []
  for (const operation of operations) {
    const from = figures.length
    for (const count of processes) figures.push(...(await figuresOf(operation, count, options)))
    const { peer } = matches[operation]
    print(`\n${operation} beside ${peer}\n${tableOfFigures(figures.slice(from))}${unavailable(peer) ?? ''}`)
  }
  const headline = figures.find(({ goal }) => goal !== undefined) ?? figures[0]
  return {
    area: 'fleet',
    ...headlineOf(headline),
    setup: {
      headline: headline?.name,
      rounds: options.rounds,
      ours: `Althing with its defaults; commits of ${commitMs} ms; callers in each process: ${callers}`,
      peer: [...new Set(operations.map((operation) => matches[operation].peer))].join(', '),
      figures: figures.map(reportOf),
      notMet: figures.filter((figure) => verdictOf(figure) === 'no').map(({ name }) => name),
    },
  }
}

function unavailable(side: FleetSide): string | undefined {
  return side === 'Emmett' ? emmettUnavailable() : undefined
}

async function figuresOf(
  operation: FleetOperation,
  processes: number,
  options: BenchOptions,
): Promise<Figure[]> {
  const { peer, must } = matches[operation]
  const request = { ...(options.fleet as FleetWork), processes, seconds: options.seconds }
  const reports = { ours: [] as FleetReport[], peer: [] as FleetReport[] }
  for (const turn of turnsOf(options)) {
    const side = turn === 'ours' ? operation : peer
    if (unavailable(side) === undefined) reports[turn].push(await runFleet(side, request))
  }
  const both = (pick: keyof FleetReport) => ({
    ours: reports.ours.map((report) => report[pick]),
    peer: reports.peer.map((report) => report[pick]),
  })
  const name = `${operation} × ${processes}`
  const goal = must !== undefined && processes === goalProcesses ? { must } : undefined
  return [
    { name, ...both('rate'), unit: 'op/s', better: 'more', goal },
    { name: `${name}, p99`, ...both('p99Ms'), unit: 'ms', better: 'less' },
    { name: `${name}, connections`, ...both('connections'), unit: 'connections', better: 'less' },
  ]
}
