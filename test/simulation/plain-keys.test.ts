import { expect, test } from 'vitest'
import { CacheWorkload } from '../../src/blocks/cache/sim/cache.ts'
import { ResilienceWorkload } from '../../src/blocks/resilience/sim/resilience.ts'
import { overriding } from '../../src/core/block/test-bed.test-support.ts'
import { simulateWorkload } from '../../src/programs/testing/recipe-simulation/simulate-recipe.ts'
import type { Workload, WorkloadStage } from '../../src/testing/recipe-simulation/workload.ts'
import { faultClasses } from '../../src/testing/world/fault-classes.ts'
import { effort } from '../levels/level.ts'
import { PlainServer } from './plain-server.ts'

function cacheWorkload(stage: WorkloadStage, server: PlainServer): Workload {
  return new (class extends CacheWorkload {
    protected override standingToken({ key, token }: { key: string; token: number }): number | undefined {
      const standing = server.modelOf(key).item(`l/numbers/${key}`)?.token
      // A claim can be evicted, and the key claimed again, while the answer is on its way.
      return standing !== undefined && standing <= token ? standing : undefined
    }
  })(stage)
}

function onPlainKeys(stage: WorkloadStage, recipe: 'cache' | 'resilience'): Workload {
  const { seed } = stage.configuration
  // An evicted bucket is full, so limits have their bound only without eviction.
  const server = new PlainServer(stage, seed % 2 === 0 ? 1 : 3, recipe === 'cache' && seed % 3 > 0)
  const workload = recipe === 'cache' ? cacheWorkload(stage, server) : new ResilienceWorkload(stage)
  for (const role of ['use', 'take', 'takeOver'] as const) {
    const play = workload[role].bind(workload)
    workload[role] = (user) =>
      play(Object.assign(user, { store: overriding(user.store, { plainKeys: server.clientOf(user) }) }))
  }
  workload.reached = () => server.counts
  return workload
}

test.for([
  ['cache', ['evicted', 'unanswered', 'repeated', 'unheard']],
  ['resilience', ['unanswered', 'repeated']],
] as const)('%s keeps its invariants on plain keys', async ([recipe, faults]) => {
  const met = new Set<string>()
  for (let seed = 1; seed <= effort(4, 60); seed++) {
    const engine = seed % 5 === 0 ? 'cluster' : 'local'
    const { violation, reached } = await simulateWorkload(
      { recipe, engine, seed, faults: faultClasses },
      (stage) => onPlainKeys(stage, recipe),
    )
    expect(violation, `seed ${seed}`).toBeUndefined()
    for (const fault of faults) if ((reached[fault] ?? 0) > 0) met.add(fault)
  }
  expect(met).toEqual(new Set(faults))
})
