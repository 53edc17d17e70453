import { formatTable } from '../report.ts'
import type { Command, Step } from './command.ts'
import type { Entry, Run } from './figures.ts'
import { type Comparison, meetsGoals, seconds, textOf } from './headline.ts'
import { loadOf, thisMachine } from './machine.ts'

export interface Means {
  measure(step: Step): Promise<Comparison>
  /** Of the machine's processors, now. */
  busyShare(): Promise<number>
  /** As `watchStolenTime`. */
  watchStolenTime?(): () => number
  save(name: string, outcome: Entry): void
  print(text: string): void
}

/** Runs and saves one headline after the other, also after a failure. Resolves with whether all goals were met. */
export async function runSteps({ steps, writes, json }: Command, means: Means): Promise<boolean> {
  const verdicts: string[][] = []
  for (const step of steps) {
    if (steps.length > 1) means.print(`\n== ${step.name}\n`)
    const startedMs = performance.now()
    const { outcome, more } = await runStep(step, means)
    if (writes) means.save(step.name, outcome)
    const { run, failedOn } = outcome
    const isMet = run !== undefined && meetsGoals(run)
    if (json) means.print(`${JSON.stringify({ ...more, headline: step.name, isMet, ...run, failedOn })}\n`)
    const verdict = run === undefined ? 'FAILED' : isMet ? 'met' : 'NOT MET'
    verdicts.push([step.name, verdict, seconds(performance.now() - startedMs), run?.load ?? ''])
  }
  if (steps.length > 1 && !json) means.print(`\n${formatTable(['', 'goals', 'took', 'machine'], verdicts)}\n`)
  return verdicts.every(([, verdict]) => verdict === 'met')
}

async function runStep(step: Step, means: Means): Promise<{ outcome: Entry; more?: Comparison['json'] }> {
  const date = new Date().toISOString().slice(0, 10)
  const before = await means.busyShare()
  const stolen = means.watchStolenTime?.()
  try {
    const { json: more, ...comparison } = await means.measure(step)
    means.print(textOf(comparison))
    const load = loadOf([before, stolen?.() ?? 0, await means.busyShare()])
    // The folder of a run means nothing to a reader.
    const args = step.args.map((each, at) =>
      step.args[at - 1] === '--data' ? 'FOLDER' : each.replace(/^--data=.*/, '--data=FOLDER'),
    )
    const run: Run = { date, machine: thisMachine(), load, args, ...comparison }
    return { outcome: { run }, more }
  } catch (error) {
    means.print(`${step.name} failed: ${(error as Error).message}\n`)
    return { outcome: { failedOn: date } }
  }
}
