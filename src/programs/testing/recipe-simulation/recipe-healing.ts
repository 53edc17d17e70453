import { checkNothingLeftBehind } from '../../../testing/invariants/nothing-left-behind.ts'
import {
  type MustCome,
  mustComeIn,
  mustEndLeases,
  mustHold,
} from '../../../testing/store-simulation/within.ts'
import type { RecipeRun } from './simulate-recipe.ts'
import type { NamedProgram } from './user-process.ts'
import type { UserProgram } from '../../../testing/recipe-simulation/user.ts'
import { workTtlMs } from '../../../testing/recipe-simulation/workload-configuration.ts'

/** How long recovery may take after all faults end, in simulated milliseconds. */
export const recipeHealingLimits = {
  /**
   * The time after the last fault within which the clients must complete, in total, one operation per client.
   */
  progressMs: 60_000,
  /** The time allowed for all clients to finish. */
  usersEndMs: 45_000,
  /**
   * In the test that one client takes over from another: the time allowed for the first client to acquire the
   * lock or other resource.
   */
  entersMs: 20_000,
  /** The time allowed for watchers to catch up. A watch takes 25 s to detect a silent node. */
  convergeMs: 60_000,
  /** The time allowed for unrenewed leases to expire. */
  leasesMs: 45_000,
} as const

/** So long waits the next in line before the first one dies. */
const inLineMs = 700

/** All faults end. The recipe must make progress, pass on what a dead user held, and leave nothing behind. */
export async function healRecipe(run: RecipeRun): Promise<void> {
  const { simulation, bed, workload, configuration } = run
  const { progressMs, usersEndMs, convergeMs, leasesMs } = recipeHealingLimits
  // Each limit counts from the time when a lost machine's work has moved.
  const outageMs = workload.hasWorkers ? workTtlMs(configuration) - configuration.ttlMs : 0
  const mustCome: MustCome = (rule, what, limitMs, isSo) =>
    mustComeIn(simulation)(rule, what, limitMs + outageMs, isSo)
  bed.heal()
  const due = workload.rounds + configuration.users
  await mustCome(
    'makes-progress',
    'the simulated clients make progress',
    progressMs,
    () => workload.rounds >= due,
  )
  run.phase.isStopping = true
  run.phase.isClosing = workload.observe === undefined
  // On one engine they share a process: it ends when the observers do, too.
  if (configuration.engine === 'cluster')
    await mustCome('calls-end', 'every simulated client has finished', usersEndMs, () => bed.areUsersDone)
  await mustCome('observers-converge', 'observers know the last state', convergeMs, () =>
    workload.hasConverged(),
  )
  run.phase.isClosing = true
  const areAllDone = (): boolean => bed.areUsersDone && bed.areObserversDone
  await mustCome('calls-end', 'all simulated processes have finished', usersEndMs, areAllDone)
  await mustSucceed(run, mustCome)
  await mustEndLeases(simulation, bed.log, leasesMs + outageMs + workload.unrenewedMs)
  const { kvs } = bed.log.model.range({ key: '', end: null })
  mustHold(simulation, checkNothingLeftBehind(workload.leavesNothingUnder, kvs))
}

/** Kills who has it: the next must have it within the ttl. */
async function mustSucceed({ bed, simulation, workload }: RecipeRun, mustCome: MustCome): Promise<void> {
  const has = { first: false, next: false }
  const marking = (name: 'first' | 'next', program: UserProgram): NamedProgram => ({
    name,
    program: async (user) => {
      await program(user)
      has[name] = true
      await new Promise<never>(() => {})
    },
  })
  const { entersMs } = recipeHealingLimits
  bed.enter(marking('first', (user) => workload.take(user)))
  await mustCome('makes-progress', 'a new client is served', entersMs, () => has.first)
  bed.queue(marking('next', (user) => workload.takeOver(user)))
  await simulation.runUntil(simulation.nowMs + inLineMs)
  bed.killFirst()
  const limitMs = workload.takeOverMs + bed.lateMs
  await mustCome('succession', 'another client has taken over from the killed one', limitMs, () => has.next)
  bed.killNext()
}
