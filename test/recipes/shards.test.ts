import { simulate } from '../../src/core/block/test-bed.test-support.ts'
import { describeRecipesOn } from './describe-recipes.ts'
import { openShardedStore } from '../../src/blocks/open-sharded-store.ts'

const shards = { name: 'recipes', count: 5, replicas: 1 }

// In the simulator, but with the tests that any engine must pass: the others bring their own store.
await describeRecipesOn(
  'recipes on a store of five shards',
  {
    run: (body) => simulate(body, 1, (world, options) => openShardedStore(world, { ...options, shards })),
    isSimulated: false,
    settleMs: 700,
  },
  false,
)
