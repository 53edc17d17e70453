// The method behind every row of the README's table: Althing and one rival take turns, with one caller and with many.
import { runSlice } from '../load/slice.ts'
import { spreadOf } from '../statistics.ts'
import { atLeast, count, type Featured, type Rounds, type Row } from './headline.ts'

/** Runs one round, and resolves with its operations per second. */
export type Throughput = (callers: number, seconds: number) => Promise<number>

export const manyCallers = 64
export const callerCounts = [1, manyCallers]
export const defaultRounds: Rounds = { rounds: 3, seconds: 10 }

const warmUpSeconds = ({ seconds }: Rounds): number => Math.min(3, seconds)

export function rowName({ what }: Featured, callers: number): string {
  return `${what.en}, ${callers} ${callers === 1 ? 'caller' : 'callers'}`
}

export async function compareThroughput(
  featured: Featured,
  sides: { readonly ours: Throughput; readonly theirs: Throughput },
  options: Rounds,
): Promise<Row[]> {
  const order = ['ours', 'theirs'] as const
  for (const side of order) await sides[side](manyCallers, warmUpSeconds(options))
  const rows: Row[] = []
  for (const callers of callerCounts) {
    const what = rowName(featured, callers)
    process.stderr.write(`${what} ...\n`)
    const rates = { ours: [] as number[], theirs: [] as number[] }
    for (let round = 0; round < options.rounds; round++)
      for (const side of round % 2 === 0 ? order : order.toReversed())
        rates[side].push(await sides[side](callers, options.seconds))
    const [ours, theirs] = [spreadOf(rates.ours), spreadOf(rates.theirs)]
    const goal = featured.mustMatchRival && atLeast(ours.median, theirs.median, () => featured.rival.en)
    const range = ({ min, max }: typeof ours): string => `${count(min)} to ${count(max)}`
    rows.push(
      { what, rivals: [count(theirs.median)], ours: count(ours.median), ...(goal && { goal }) },
      { what: '  range', rivals: [range(theirs)], ours: range(ours) },
    )
  }
  return rows
}

/** Each caller waits for its reply before it calls again. A failed call fails the run. */
export function closedLoop(call: () => Promise<unknown>): Throughput {
  return async (callers, seconds) => {
    const { operationsPerSecond, failures, failure } = await runSlice(callers, 1_000 * seconds, call)
    if (failures > 0) throw new Error(`${failures} calls failed, such as: ${failure}`)
    return operationsPerSecond
  }
}

export function roundsText(options: Rounds): string {
  return `Results are medians of ${options.rounds} alternating rounds of ${options.seconds} s, after a warm-up of ${warmUpSeconds(options)} s.`
}
