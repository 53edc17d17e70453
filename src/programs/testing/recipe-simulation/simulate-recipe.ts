import type { InvariantViolation } from '../../../testing/invariants/violation.ts'
import { checkLockExclusive } from '../../../testing/invariants/lock-exclusive.ts'
import { checkLossNamesItsCause } from '../../../testing/invariants/loss-names-its-cause.ts'
import { strike } from '../../../testing/store-simulation/client-faults.ts'
import {
  judged,
  keepLooking,
  reportOf,
  type RunReport,
} from '../../../testing/store-simulation/run-report.ts'
import type { FaultClass } from '../../../testing/world/fault-classes.ts'
import { Simulation } from '../../../testing/world/simulation.ts'
import { ClusterBed } from './cluster-bed.ts'
import { LocalBed } from './local-bed.ts'
import type { BedOptions } from './recipe-bed.ts'
import {
  drawRecipeConfiguration,
  type RecipeConfiguration,
  type RecipeSimulationOptions,
} from './recipe-configuration.ts'
import { healRecipe } from './recipe-healing.ts'
import { workloadOf } from './recipe-names.ts'
import { RecipeObservations } from '../../../testing/recipe-simulation/recipe-observations.ts'
import type { NamedProgram } from './user-process.ts'
import type { UserProgram } from '../../../testing/recipe-simulation/user.ts'
import type { CreateWorkload } from '../../../testing/recipe-simulation/workload.ts'

/** The result of simulating one seed. */
export interface RecipeReport extends RunReport {
  readonly configuration: Omit<RecipeConfiguration, 'faultPlan' | 'store'> & {
    readonly faults: readonly FaultClass[]
  }
}

/** Everything that takes part in one run. */
export type RecipeRun = ReturnType<typeof setUp>

/** How often the invariants on locks and leases are checked. */
const checkEveryMs = 20

/**
 * Simulates one workload under faults, then heals them and checks progress, takeover and cleanup. Violations
 * are reported, not thrown.
 */
export async function simulateRecipe(options: RecipeSimulationOptions): Promise<RecipeReport> {
  return await simulateWorkload(options, await workloadOf(options.recipe))
}

/** {@link simulateRecipe} with a variant of the recipe's workload. */
export async function simulateWorkload(
  options: RecipeSimulationOptions,
  createWorkload: CreateWorkload,
): Promise<RecipeReport> {
  const run = setUp(options, createWorkload)
  const { simulation, bed, workload, observations } = run
  const { faultPlan, store: _, ...configuration } = run.configuration
  const judgement = await judged(async () => {
    const observers = workload.observe === undefined ? 0 : configuration.observers
    bed.start(
      named('user', configuration.users, (user) => workload.use(user)),
      named('observer', observers, async (user) => workload.observe?.(user)),
    )
    keepLooking(simulation, checkEveryMs, () => {
      observations.look()
      workload.look()
    })
    await simulation.runUntil(configuration.seconds * 1000)
    await healRecipe(run)
    const { ttlMs, maxStallMs } = configuration
    const circumstances = { stalls: observations.stalls, ttlMs }
    const violation =
      workload.judge() ??
      checkLockExclusive(observations.rights.tenures) ??
      checkLossNamesItsCause(observations.losses, {
        ...circumstances,
        maxStallMs: bed.hasRenewalThread ? maxStallMs : undefined,
      })
    return { violation }
  })
  return {
    ...reportOf(simulation, judgement),
    configuration: { ...configuration, faults: [...faultPlan.keys()] },
    steps: bed.steps,
    entries: bed.log.index,
    calls: workload.rounds,
    faults: bed.faults(),
    reached: {
      ...bed.reached(),
      rightsGiven: observations.given,
      ...observations.lossesByCause,
      stalls: observations.stalls.length,
      ...workload.reached(),
    },
  }
}

/** Wires the simulation, its fixture (`bed`) and the workload, which refer to each other through callbacks. */
function setUp(options: RecipeSimulationOptions, createWorkload: CreateWorkload) {
  const simulation: Simulation = new Simulation({
    seed: options.seed,
    logCapacity: 0,
    onEvent: (event) => observations.saw(event),
  })
  const violated = (violation: InvariantViolation): void => simulation.fail(violation.message, violation)
  const nowMs = (): number => simulation.nowMs
  const observations: RecipeObservations = new RecipeObservations(() => bed.log, nowMs, violated)
  const configuration = drawRecipeConfiguration(simulation.random('recipe'), options)
  const phase = { isStopping: false, isClosing: false }
  const bedOptions: BedOptions = {
    simulation,
    configuration,
    violated,
    observations,
    died: (user) => {
      observations.died(user)
      workload.died(user)
    },
    phase,
  }
  const bed = configuration.engine === 'local' ? new LocalBed(bedOptions) : new ClusterBed(bedOptions)
  const isFaulty = (): boolean => options.faults.length > 0 && simulation.nowMs < configuration.seconds * 1000
  const workload = createWorkload({
    configuration,
    observations,
    log: bed.log,
    nowMs,
    after: (delayMs, action) => simulation.after(delayMs, action),
    random: (name) => simulation.random(name),
    strike: (user, pauseMs) => {
      if (isFaulty()) simulation.after(0, () => strikeIfRunning(simulation, user.process, pauseMs))
      return isFaulty()
    },
    cutOff: (user, durationMs) => {
      const isDue = isFaulty() && configuration.engine === 'cluster'
      if (isDue)
        simulation.after(0, () => simulation.after(durationMs, simulation.network.isolate(user.process)))
      return isDue
    },
    handOverPartitions: () => simulation.after(0, () => bed.handOverPartitions()),
  })
  return { simulation, configuration, bed, observations, workload, phase }
}

function strikeIfRunning(simulation: Simulation, name: string, pauseMs: number | undefined): void {
  const process = simulation.processes.find((each) => each.name === name)
  if (process?.isRunning === true) strike(simulation, process, pauseMs)
}

function named(kind: string, count: number, program: UserProgram): NamedProgram[] {
  return Array.from({ length: count }, (_, i) => ({ name: `${kind}${i + 1}`, program }))
}
