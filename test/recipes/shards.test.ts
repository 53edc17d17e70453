import { type Bed, simulate, type TestBed } from '../../src/core/block/test-bed.test-support.ts'
import { opened } from './app.ts'
import { describeRecipesOn } from './describe-recipes.ts'
import { openShardedStore } from '../../src/blocks/open-sharded-store.ts'

const shards = { name: 'recipes', count: 5, replicas: 1 }

function opening(bed: TestBed): Bed {
  const spawn = bed.spawn.bind(bed)
  return Object.assign(bed, {
    spawn: ((name, main) => spawn(name, (app) => main(opened(app)))) as typeof spawn,
  })
}

// In the simulator, but with the tests that any engine must pass: the others bring their own store.
await describeRecipesOn(
  'recipes on a store of five shards',
  {
    run: (body) =>
      simulate(
        (app, bed) => body(opened(app), opening(bed)),
        1,
        (world, options) => openShardedStore(world, { ...options, shards }),
      ),
    isSimulated: false,
    settleMs: 700,
  },
  false,
)
