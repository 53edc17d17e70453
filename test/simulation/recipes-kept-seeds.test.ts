import { describe, expect, test } from 'vitest'
import { longUnless } from '../levels/level.ts'
import type { RecipeEngine, RecipeName } from '../../src/programs/testing/recipe-simulation/index.ts'
import { soundRun } from './recipe-runs.ts'

/** Seeds that have found something. */
const kept: readonly { readonly recipe: RecipeName; readonly engine: RecipeEngine; readonly seed: number }[] =
  [
    // Every worker id was spent for hours to come, by clocks that had been ahead.
    { recipe: 'ids', engine: 'local', seed: 100_006 },
    { recipe: 'ids', engine: 'cluster', seed: 100_015 },
    // A wait for an id never let go of the loop once the store had failed.
    { recipe: 'ids', engine: 'local', seed: 100_107 },
    // A loss that was sure during a stop was told at the end of the blocks that followed it.
    { recipe: 'cron', engine: 'cluster', seed: 100_313 },
    // The clock reports of crashed instances held up a new schedule until their leases ended.
    { recipe: 'cron', engine: 'local', seed: 740_016 },
    // Let into a room after a stop, when the place in it was gone and the next ones were in.
    { recipe: 'barriers', engine: 'cluster', seed: 50 },
    // A wait that ended while the barrier was about to open never let go of the loop.
    { recipe: 'barriers', engine: 'cluster', seed: 64 },
    // A dispatcher heard of a retry before it knew that its key has one job at a time.
    { recipe: 'queue', engine: 'cluster', seed: 19 },
    // A session that was lost while it was held never let go of the loop.
    { recipe: 'sessions', engine: 'cluster', seed: 80 },
    // Clients were told a start that lay past every high watermark they had heard of.
    { recipe: 'log', engine: 'cluster', seed: 114 },
    // The disk is full while a topic is made.
    { recipe: 'streams', engine: 'local', seed: 26 },
    // An instance refilled a shared limit for a time in which the bucket had been full.
    { recipe: 'resilience', engine: 'local', seed: 100_004 },
    // The lease of a write's claim ended on the way, and the caller got that error.
    { recipe: 'cache', engine: 'cluster', seed: 100_112 },
  ]

describe('the recipes in the simulator', () => {
  for (const { recipe, engine, seed } of kept)
    test(
      `${recipe} keeps what it promises on engine ${engine} from seed ${seed}`,
      longUnless(engine === 'local'),
      async () => {
        expect((await soundRun(recipe, engine, seed)).calls).toBeGreaterThan(0)
      },
    )
})
