import { loadavg } from 'node:os'
import type { Figure } from '../figure.ts'
import type { Goal } from '../goals.ts'
import type { BenchOptions } from '../options.ts'
import type { AreaResult } from '../report.ts'
import { type Call, policySides } from '../resilience/call-costs.ts'
import { rounded } from '../statistics.ts'
import { resultOfFigures } from './id-figures.ts'

/** About 10 ms of work: long enough for the collection of garbage to have its share. */
const callsEach = 20_000
const goal: Goal = { must: 1 }

/** What a policy adds to a call that succeeds, beside `cockatiel`. */
export async function benchResilience(
  options: BenchOptions,
  print: (text: string) => void,
): Promise<AreaResult> {
  const loadAtStart = rounded(loadavg()[0] ?? 0)
  const figures: Figure[] = []
  for (const [name, { ours, peer }] of policySides()) {
    const found = { ours: [] as number[], peer: [] as number[] }
    for (let round = 0; round <= options.rounds; round++) {
      const least = await leastInTurn(peer === undefined ? [ours] : [ours, peer], options.seconds * 1_000)
      // The first is for the compiler.
      if (round === 0) continue
      found.ours.push(least[0] as number)
      if (peer !== undefined) found.peer.push(least[1] as number)
    }
    figures.push({ name, unit: 'ns/call', better: 'less', ...found, goal: peer && goal })
  }
  const setup = {
    ours: `policies of one process; processor time of ${callsEach} calls, one after the other; the smallest of a round`,
    peer: 'cockatiel 3.2.1, in turn with ours',
    loadAtStart,
  }
  return resultOfFigures(options, figures, setup, print)
}

/** Nanoseconds of processor time for a call on each side. What else the machine does can only add to them. */
async function leastInTurn(sides: readonly Call[], ms: number): Promise<number[]> {
  const least = sides.map(() => Number.POSITIVE_INFINITY)
  const endMs = performance.now() + ms
  while (performance.now() < endMs) {
    for (const [index, call] of sides.entries())
      least[index] = Math.min(least[index] as number, await costOf(call))
  }
  return least
}

async function costOf(call: Call): Promise<number> {
  const before = process.cpuUsage()
  for (let i = 0; i < callsEach; i++) await call()
  const { user, system } = process.cpuUsage(before)
  return ((user + system) * 1_000) / callsEach
}
