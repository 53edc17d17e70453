import { calm, drawConfiguration } from '../../../testing/store-simulation/configuration.ts'
import { diskFaults, type FaultClass, processFaults } from '../../../testing/world/fault-classes.ts'
import { drawFaultPlan } from '../../../testing/world/fault-plan.ts'
import type { SeededRandom } from '../../../testing/world/seeded-random.ts'
import type { RecipeName } from './recipe-names.ts'
import {
  type RecipeEngine,
  type WorkloadConfiguration,
  bareStore,
} from '../../../testing/recipe-simulation/workload-configuration.ts'

/** Options for `simulateRecipe`. */
export interface RecipeSimulationOptions {
  /** The workload to simulate. */
  readonly recipe: RecipeName
  /** Whether the workload runs on an embedded store or a cluster. */
  readonly engine: RecipeEngine
  /** The seed that determines all randomness in the run. */
  readonly seed: number
  /** The allowed fault classes. The seed decides which occur, and how often. */
  readonly faults: readonly FaultClass[]
  /** The length of the fault phase, in simulated seconds. Default: 8 to 20, chosen by the seed. */
  readonly seconds?: number
}

/** The parameters of a simulation run, derived from its seed. */
export interface RecipeConfiguration extends WorkloadConfiguration {
  /** The workload to simulate. */
  readonly recipe: RecipeName
}

/** The faults of an embedded store. Disk corruption is left out, since no replica could repair it. */
const localFaults: ReadonlySet<FaultClass> = new Set(
  [...processFaults, ...diskFaults].filter((each) => each !== 'bit-flip' && each !== 'misdirected-write'),
)

/** Draws a run's parameters from its seed. This is swarm testing (Groce et al., ISSTA 2012). */
export function drawRecipeConfiguration(
  random: SeededRandom,
  { recipe, engine, seed, faults, seconds }: RecipeSimulationOptions,
): RecipeConfiguration {
  // The log's workload keeps the membership changes, so that partitions move to new members.
  const shape = recipe === 'log' ? { ...bareStore, membersMsMean: undefined } : bareStore
  const store = drawConfiguration(random.fork('store'), { seed, faults, nodes: 3, seconds, shape })
  const embeddedFaults = faults.filter(
    (name) => localFaults.has(name) && !(name === 'clock-step' && followsWallTime(recipe)),
  )
  return {
    recipe,
    engine,
    seed,
    seconds: store.seconds,
    nodes: engine === 'local' ? 1 : store.nodes,
    users: random.integer(2, 5),
    observers: random.integer(1, 2),
    ttlMs: random.pick([800, 1_500, 3_000]),
    holdMsMean: random.pick([100, 1_000, 4_000]),
    thinkMsMean: random.pick([20, 200, 1_000]),
    things: random.integer(1, 2),
    sharesKeeper: random.chance(0.5),
    maxOutage: random.fork('outage').pick([0, undefined]),
    maxStallMs: random.pick([1_500, 30_000, 30_000]),
    driftMax: random.pick([0.01, 0.04]),
    stepMsMax: followsWallTime(recipe) ? 1_000 : 6 * 3_600_000,
    userFaultMsMean: faults.length === 0 ? 0 : random.pick([0, 300, 800, 2_000]),
    // Faults are made rarer: a store that is down most of the time grants no lock or lease that could be lost.
    faultPlan:
      engine === 'local'
        ? calm(drawFaultPlan(random.fork('faults'), embeddedFaults), random.pick([1, 2, 4, 8]))
        : calm(store.faultPlan, random.pick([1, 4, 16])),
    store,
  }
}

/**
 * Whether a workload follows wall time. It then stalls while a majority's clocks are set back, so it gets only small
 * clock steps. `cron-faults.test.ts` covers a minority whose clocks are hours off.
 */
function followsWallTime(recipe: RecipeName): boolean {
  return recipe === 'cron' || recipe === 'queue' || recipe === 'transactions'
}
