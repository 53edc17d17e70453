import { availableParallelism } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { Worker } from 'node:worker_threads'
import { invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import type { FaultKind } from './faults.ts'
import { withSimulatedGlobals } from './globals.ts'
import { lives } from './life.ts'
import { type Plan, planOf, type SimulateOptions } from './options.ts'
import { logOf, SimulationFailure } from './report.ts'
import type { Scenario } from './scenario.ts'
import { loadScenario, SeedQueue, search } from './search.ts'
import { type Outcome, runSeed } from './seed-run.ts'
import { shorten } from './shorten.ts'
import { type Summary, summaryOf, Tally } from './tally.ts'

/** How long a real `import()` that a failed run has begun gets to finish. */
const importMs = 200

/** The result of a simulation in which every seed passed. */
export interface SimulateResult {
  /** A hash of each seed's events. Identical runs have equal hashes. */
  readonly hashes: readonly string[]
  /** How often each kind of fault happened, over all seeds. */
  readonly faults: Readonly<Partial<Record<FaultKind, number>>>
  /** The injected faults and the last 1,000 log lines of the last seed. */
  readonly log: readonly string[]
}

/**
 * Runs a scenario under injected faults, once per seed. Given the URL of a module whose default export is the
 * scenario, it runs seeds in parallel threads.
 * @throws {@link SimulationFailure} for the first failing seed, after replaying and shrinking it.
 *
 * @example
 * ```ts
 * import { simulate } from 'althing/testing/simulate'
 *
 * await simulate(async (sim) => {
 *   sim.start('shop', () => () => new Response('ok'))
 *   await sim.heal('1s')
 *   if (!(await fetch('http://shop/')).ok) throw new Error('the shop did not recover')
 * })
 * ```
 */
export async function simulate(
  scenarioOrUrl: Scenario | URL,
  options: SimulateOptions = {},
): Promise<SimulateResult> {
  const plan = planOf(options, process.env)
  const url = scenarioOrUrl instanceof URL ? scenarioOrUrl.href : undefined
  if (url === undefined && typeof scenarioOrUrl !== 'function')
    throw invalidArgument('scenario', scenarioOrUrl, 'a function, or the URL of a module that exports one')
  if (url === undefined && (options.threads ?? 1) > 1)
    throw invalidArgument(
      'threads',
      options.threads,
      '1, unless the scenario is given as the URL of a module',
    )
  if (lives.getStore() !== undefined) throw refusal('invalid-argument', 'a scenario cannot call simulate')
  options.signal?.throwIfAborted()
  const scenario = url === undefined ? (scenarioOrUrl as Scenario) : await loadScenario(url)
  return await withSimulatedGlobals(async () => {
    const { tally, end } = await runSeeds(scenario, url, plan, options)
    const last = tally.outcomes.get(Math.min(end, plan.seeds.length - 1)) as Outcome
    if (plan.replay !== undefined) console.log(logOf(last).join('\n'))
    if (last.failure !== undefined) throw await explain(scenario, plan, last, end)
    return { hashes: tally.hashes, faults: tally.faults, log: logOf(last) }
  })
}

/** Resolves with the tally and `end`: the index of the first seed that failed, or else the number of seeds. */
async function runSeeds(scenario: Scenario, url: string | undefined, plan: Plan, options: SimulateOptions) {
  const { threads = availableParallelism(), signal } = options
  const queue = SeedQueue.of(plan)
  const tally = new Tally()
  const workerFailed = Promise.withResolvers<never>()
  workerFailed.promise.catch(() => queue.endAt(0))
  const workerCount = url === undefined ? 0 : Math.min(threads, plan.seeds.length) - 1
  const workers = Array.from({ length: workerCount }, () =>
    new Worker(new URL('./seed-worker.js', import.meta.url), {
      workerData: { url, plan, shared: queue.shared },
    })
      .on('message', (summary: Summary) => tally.add(summary))
      .on('error', workerFailed.reject),
  )
  try {
    await search(scenario, plan, queue, (index, outcome) => {
      signal?.throwIfAborted()
      const summary = summaryOf(index, outcome, plan)
      tally.add({ ...summary, outcome: summary.outcome && outcome })
    })
    await Promise.race([
      workerFailed.promise,
      tally.complete(() => Math.min(queue.end, plan.seeds.length - 1)),
    ])
    return { tally, end: queue.end }
  } finally {
    await Promise.all(workers.map((worker) => worker.terminate()))
  }
}

/** Builds the error for a failing seed. It runs the seed again, and shrinks its faults if it repeats exactly. */
async function explain(scenario: Scenario, plan: Plan, found: Outcome, passedCount: number): Promise<Error> {
  const runWith = (points: readonly string[] | undefined): Promise<Outcome> =>
    runSeed(scenario, plan.settings, found.seed, points)
  const { name } = Object(found.failure?.error) as Partial<Error>
  // An `import()` cannot be cut off. The code after it must still find the simulated globals, which keep it inert.
  if (name === 'EscapeError' || name === 'UnfinishedError') await sleep(importMs)
  // A run that did real I/O is not repeated.
  if (name === 'EscapeError') return new SimulationFailure({ first: found, short: found, passedCount })
  const again = await runWith(plan.replay?.points)
  if (again.hash !== found.hash || again.failure === undefined)
    return new SimulationFailure({ first: found, short: undefined, passedCount })
  return new SimulationFailure({ first: again, short: await shorten(again, runWith), passedCount })
}
