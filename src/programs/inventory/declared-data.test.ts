import { expect, test } from 'vitest'
import { auditWrites } from './declared-writes.test-support.ts'
import { recipeNames } from '../testing/recipe-simulation/recipe-names.ts'
import { simulateRecipe } from '../testing/recipe-simulation/simulate-recipe.ts'

// `log` uses no keys. The first calls of each block are checked in test/block-conventions.test.ts.
test.each(recipeNames.filter((name) => name !== 'log'))(
  '%s writes only what is declared',
  { tags: 'long' },
  async (recipe) => {
    const { owners, problems } = auditWrites()
    await simulateRecipe({ recipe, engine: 'local', seed: 1, faults: [], seconds: 2 })
    expect([...problems].slice(0, 5)).toEqual([])
    expect(owners.size).toBeGreaterThan(0)
  },
)
