import {
  type RecipeEngine,
  type RecipeName,
  type RecipeReport,
  simulateRecipe,
} from '../../src/programs/testing/recipe-simulation/index.ts'
import { faultClasses } from '../../src/testing/world/fault-classes.ts'

/** One run under all faults. Rejects with the broken invariant, if there is one. */
export async function soundRun(
  recipe: RecipeName,
  engine: RecipeEngine,
  seed: number,
  seconds?: number,
): Promise<RecipeReport> {
  const report = await simulateRecipe({ recipe, engine, seed, seconds, faults: faultClasses })
  const { violation } = report
  if (violation !== undefined) throw new Error(`seed ${seed}: ${violation.message}\n${violation.explanation}`)
  return report
}
