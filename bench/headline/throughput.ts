// The method behind every row of the README's table: Althing and one rival take turns under each demand.
import { runSlice } from '../load/slice.ts'
import { type Spread, spreadOf } from '../statistics.ts'
import { atLeast, count, type Demand, type Featured, type Rounds, type Row, type Text } from './headline.ts'

/** Runs one round, and resolves with its operations per second. */
export type Throughput = (callers: number, seconds: number, processes: number) => Promise<number>

export const manyCallers = 64
const alone: Demand = { processes: 1, callers: 1 }
export const busy: Demand = { processes: 1, callers: manyCallers }
export const fleet: Demand = { processes: 8, callers: manyCallers }
export const allDemands = [alone, busy, fleet]
export const defaultRounds: Rounds = { rounds: 3, seconds: 4 }

/** A fleet's processes share the cores, so their code takes longer to become hot. */
const warmUpSeconds = ({ seconds }: Rounds, processes = 1): number =>
  Math.min(3, seconds) * (processes === 1 ? 1 : 3)

export function demandsOf({ demands }: Featured): readonly Demand[] {
  return demands ?? [alone, busy]
}

export function demandText({ processes, callers }: Demand): Text {
  return processes === 1
    ? { en: `1 process, ${callers} at a time`, zh: `1 个进程，并发 ${callers}` }
    : { en: `${processes} processes`, zh: `${processes} 个进程` }
}

export function rowName({ what }: Featured, demand: Demand): string {
  return `${what.en}, ${demandText(demand).en}`
}

export async function compareThroughput(
  featured: Featured,
  sides: { readonly ours: Throughput; readonly theirs: Throughput },
  options: Rounds,
): Promise<Row[]> {
  const order = ['ours', 'theirs'] as const
  const rows: Row[] = []
  let warmProcesses = 0
  for (const demand of demandsOf(featured)) {
    const { callers, processes } = demand
    const what = rowName(featured, demand)
    process.stderr.write(`${what} ...\n`)
    if (processes > warmProcesses)
      for (const side of order) await sides[side](manyCallers, warmUpSeconds(options, processes), processes)
    warmProcesses = processes
    const rates = { ours: [] as number[], theirs: [] as number[] }
    for (let round = 0; round < options.rounds; round++)
      for (const side of round % 2 === 0 ? order : order.toReversed())
        rates[side].push(await sides[side](callers, options.seconds, processes))
    const [ours, theirs] = [spreadOf(rates.ours), spreadOf(rates.theirs)]
    const goal = featured.mustMatchRival
      ? atLeast(ours.median, theirs.median, () => featured.rival.en)
      : featured.goal?.(ours.median, theirs.median, demand)
    rows.push({ what, rivals: [spreadText(theirs)], ours: spreadText(ours), ...(goal && { goal }) })
  }
  return rows
}

function spreadText({ median, min, max }: Spread): string {
  return `${count(median)} (${count(min)}–${count(max)})`
}

/** Each caller waits for its reply before it calls again. A failed call fails the run. */
export function closedLoop(call: () => Promise<unknown>): Throughput {
  return async (callers, seconds) => {
    const { operationsPerSecond, failures, failure } = await runSlice(callers, 1_000 * seconds, call)
    if (failures > 0) throw new Error(`${failures} calls failed, such as: ${failure}`)
    return operationsPerSecond
  }
}

export function fleetText(options: Rounds): string {
  return `The fleet has ${fleet.processes} processes with ${fleet.callers / fleet.processes} callers each, and warms up for ${warmUpSeconds(options, fleet.processes)} s. They share the cores with the server, so the result shows the cost of coordination, not the gain from more machines.`
}

export function roundsText(options: Rounds): string {
  return `Results are medians and ranges of ${options.rounds} alternating rounds of ${options.seconds} s, after a warm-up of ${warmUpSeconds(options)} s.`
}
