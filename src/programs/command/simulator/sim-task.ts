import { declared } from '../../../blocks/declared.ts'
import {
  type ConsensusSimulationOptions,
  simulateConsensus,
} from '../../../testing/consensus/simulate-consensus.ts'
import type { RecipeSimulationOptions } from '../../testing/recipe-simulation/recipe-configuration.ts'
import { simulateRecipe } from '../../testing/recipe-simulation/simulate-recipe.ts'
import type { StoreSimulationOptions } from '../../../testing/store-simulation/configuration.ts'
import type { RunReport } from '../../../testing/store-simulation/run-report.ts'
import { simulateStore } from '../../testing/store-simulation/simulate-store.ts'
import type { TracedStep } from '../../../testing/store-simulation/trace.ts'
import { NodeClock } from '../../../world/clock.ts'

export const blockSims = declared('simulations')
export type BlockSimName = keyof typeof blockSims
export const isBlockSim = (name: string): name is BlockSimName => name in blockSims

/** One seed of `althing sim`, as plain data that can be sent to a child process. */
export type SimTask =
  | { readonly kind: 'store'; readonly options: StoreSimulationOptions }
  | { readonly kind: 'consensus'; readonly options: ConsensusSimulationOptions }
  | { readonly kind: 'block'; readonly name: BlockSimName; readonly options: { readonly seed: number } }
  | { readonly kind: 'recipe'; readonly options: RecipeSimulationOptions }

export async function runSimTask(task: SimTask, stepped?: (step: TracedStep) => void): Promise<RunReport> {
  if (task.kind === 'consensus') return simulateConsensus(task.options, stepped)
  if (task.kind === 'recipe') return simulateRecipe(task.options)
  if (task.kind === 'block') return (await blockSims[task.name]()).simulation.run(task.options)
  const hooks = { clock: new NodeClock(), stepped }
  return simulateStore(task.options, hooks)
}
