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
  /** The time after the last fault within which the clients must complete, in total, one operation per client. */
  progressMs: 60_000,
  /** The time allowed for all clients to finish. */
  usersEndMs: 45_000,
  /** In the takeover test: the time allowed for the first client to acquire the lock or other resource. */
  entersMs: 20_000,
  /** The time allowed for watchers to catch up. A watch takes 25 s to detect a silent node. */
  convergeMs: 60_000,
  /** The time allowed for unrenewed leases to expire. */
  leasesMs: 45_000,
} as const

/** How long the successor waits before the holder is killed. */
const successorWaitMs = 700

/** Ends all faults. The workload must then make progress, take over from a dead user, and leave no keys behind. */
export async function healRecipe(run: RecipeRun): Promise<void> {
  const { simulation, bed, workload, configuration } = run
  const { progressMs, usersEndMs, convergeMs, leasesMs } = recipeHealingLimits
  // Workers hold leases that outlast an outage, so their work moves that much later. Each limit is extended by it.
  const outageMs = workload.hasWorkers ? workTtlMs(configuration) - configuration.ttlMs : 0
  const mustCome: MustCome = (rule, what, limitMs, isSo) =>
    mustComeIn(simulation)(rule, what, limitMs + outageMs, isSo)
  bed.heal()
  const targetRounds = workload.rounds + configuration.users
  const hasProgressed = (): boolean => workload.rounds >= targetRounds
  await mustCome('makes-progress', 'the simulated clients make progress', progressMs, hasProgressed)
  run.phase.isStopping = true
  run.phase.isClosing = workload.observe === undefined
  // On an embedded store, users share their process with the observers, so they cannot finish first.
  if (configuration.engine === 'cluster')
    await mustCome('calls-end', 'every simulated client has finished', usersEndMs, () => bed.areUsersDone)
  await mustCome('observers-converge', 'observers know the last state', convergeMs, () =>
    workload.hasConverged(),
  )
  run.phase.isClosing = true
  const areAllDone = (): boolean => bed.areUsersDone && bed.areObserversDone
  await mustCome('calls-end', 'all simulated processes have finished', usersEndMs, areAllDone)
  await mustTakeOver(run, mustCome)
  await mustEndLeases(simulation, bed.log, leasesMs + outageMs + workload.unrenewedMs)
  const { kvs } = bed.log.model.range({ key: '', end: null })
  mustHold(simulation, checkNothingLeftBehind(workload.leavesNothingUnder, kvs))
}

/** Kills the holder of a resource. Its successor must get that within the TTL. */
async function mustTakeOver({ bed, simulation, workload }: RecipeRun, mustCome: MustCome): Promise<void> {
  const hasAcquired = { first: false, next: false }
  const holder = (name: 'first' | 'next', program: UserProgram): NamedProgram => ({
    name,
    program: async (user) => {
      await program(user)
      hasAcquired[name] = true
      await new Promise<never>(() => {})
    },
  })
  const { entersMs } = recipeHealingLimits
  bed.enter(holder('first', (user) => workload.take(user)))
  await mustCome('makes-progress', 'a new client is served', entersMs, () => hasAcquired.first)
  bed.queue(holder('next', (user) => workload.takeOver(user)))
  await simulation.runUntil(simulation.nowMs + successorWaitMs)
  bed.killFirst()
  const limitMs = workload.takeOverMs + bed.lateMs
  await mustCome(
    'succession',
    'another client has taken over from the killed one',
    limitMs,
    () => hasAcquired.next,
  )
  bed.killNext()
}
