import { describe, expect, onTestFinished, test } from 'vitest'
import {
  type RecipeEngine,
  type RecipeName,
  recipeNames,
  type RecipeReport,
} from '../../src/programs/testing/recipe-simulation/index.ts'
import { covering, effort, level } from '../levels/level.ts'
import { soundRun } from './recipe-runs.ts'

/** A few seeds of each here; `althing sim RECIPE --seeds 1..1000` runs many. */
const seeds = effort([1], [1, 2])
/** Their runs cost several times as much. With seed 5 a job of streams goes on from a savepoint; seed 7 has the other operators. */
const fewerSeeds: Partial<Record<RecipeName, Record<RecipeEngine, readonly number[]>>> = {
  files: { local: [1], cluster: [1] },
  streams: { local: effort([7], [5, 7]), cluster: [1] },
}
const engines: readonly RecipeEngine[] = level === 'quick' ? ['local'] : ['local', 'cluster']

/** CI runs these on a cluster too: the blocks that most applications use, and those that have code in the nodes. */
const onClusterInCi: ReadonlySet<RecipeName> = new Set([
  'actors',
  'queue',
  'transactions',
  'lock',
  'election',
  'leases',
  'log',
  'topics',
  'files',
  'discovery',
])
/** The fault phase in CI, where the one that the seed draws costs too much on a cluster. */
const shortSeconds: Partial<Record<RecipeName, number>> = effort({ actors: 5, queue: 3, transactions: 5 }, {})

const reports = new Map<string, RecipeReport>()

/** For a run that several tests look at. */
async function runOnce(recipe: RecipeName, engine: RecipeEngine, seed: number): Promise<RecipeReport> {
  const key = `${recipe} ${engine} ${seed}`
  const report =
    reports.get(key) ??
    (await soundRun(recipe, engine, seed, engine === 'cluster' ? shortSeconds[recipe] : undefined))
  reports.set(key, report)
  return report
}

describe('the recipes in the simulator', () => {
  for (const engine of engines)
    test.each(covering(recipeNames, (recipe) => engine === 'local' || onClusterInCi.has(recipe)))(
      `%s keeps what it promises under all faults on engine ${engine}`,
      async (recipe) => {
        let rounds = 0
        for (const seed of fewerSeeds[recipe]?.[engine] ?? seeds)
          rounds += (await runOnce(recipe, engine, seed)).calls
        expect(rounds).toBeGreaterThan(2)
      },
    )

  test.each(recipeNames)(
    '%s takes the same course whatever its stack traces say',
    { tags: 'long' },
    async (recipe) => {
      const [engine, seed] = recipe === 'streams' ? (['local', 7] as const) : (['cluster', 1] as const)
      const first = await runOnce(recipe, engine, seed)
      const { stackTraceLimit } = Error
      onTestFinished(() => {
        Error.stackTraceLimit = stackTraceLimit
      })
      Error.stackTraceLimit = 0
      expect((await soundRun(recipe, engine, seed)).logHash).toBe(first.logHash)
    },
  )

  test.each(engines)('take the same course twice from the same seed on engine %s', async (engine) => {
    const first = await soundRun('lock', engine, 7)
    expect(await soundRun('lock', engine, 7)).toEqual(first)
    expect((await soundRun('lock', engine, 8)).logHash).not.toBe(first.logHash)
  })
})
