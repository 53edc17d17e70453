import { afterAll, describe, expect, test } from 'vitest'
import type { World } from '../../src/core/contracts/world.ts'
import { type BedRunner, runRecipesOn } from '../../src/core/block/test-bed.test-support.ts'
import { level } from '../levels/level.ts'
import { EngineRunner } from './engine-runner.ts'
import type { Engine } from './place.ts'
import { tmpdir } from 'node:os'
import { assertGuarantees, missingGuarantees } from '../../src/core/block/guarantees.ts'
import { blocks } from '../../src/blocks/services.ts'

const recipes = Object.values(blocks).map(({ needs }) => needs())

/** Runs the test files of the recipes, those of the blocks that use a store, beside one real engine. */
export async function describeRecipes(name: string, start: (world: World) => Promise<Engine>): Promise<void> {
  const runner = new EngineRunner(start, tmpdir())
  afterAll(() => runner.close())
  await describeRecipesOn(name, runner)
}

/** `concurrent`: false for a runner that does not wait for real time. */
export async function describeRecipesOn(name: string, runner: BedRunner, concurrent = true): Promise<void> {
  runRecipesOn(runner)
  describe(name, { concurrent }, async () => {
    test('recipes refuse to start, by name, unless what the engine lacks is accepted: no more, no less', async () => {
      await runner.run(async ({ store, accept }) => {
        const lacked = new Set(recipes.flatMap((recipe) => missingGuarantees(store.capabilities, recipe)))
        expect([...lacked].toSorted()).toEqual(accept.toSorted())
        for (const recipe of recipes) assertGuarantees(store, recipe, { accept })
      })
    })
    await import('../../src/blocks/locks/lock.test.ts')
    await import('../../src/blocks/locks/lock-faults.test.ts')
    await import('../../src/blocks/locks/read-write-lock.test.ts')
    await import('../../src/blocks/semaphores/semaphore.test.ts')
    await import('../../src/blocks/locks/guards/stale-writes.test.ts')
    await import('../../src/blocks/elections/election.test.ts')
    await import('../../src/core/leases/lease-keeper.test.ts')
    await import('../../src/core/block/accepted-weaknesses.test.ts')
    await import('../../src/blocks/cron/cron.test.ts')
    await import('../../src/blocks/ids/segment-ids.test.ts')
    await import('../../src/blocks/primitives/counters.test.ts')
    await import('../../src/blocks/bus/bus.test.ts')
    await import('../../src/blocks/bus/exchange.test.ts')
    await import('../../src/blocks/bus/live/live-stream.test.ts')
    await import('../../src/blocks/queues/queue.test.ts')
    await import('../../src/blocks/queues/queue-overview.test.ts')
    await import('../../src/blocks/queues/queue-holds.test.ts')
    await import('../../src/blocks/queues/queue-repair.test.ts')
    await import('../../src/blocks/queues/generated-work.test.ts')
    await import('../../src/blocks/resilience/managed-limit.test.ts')
    await import('../../src/blocks/resilience/reservations.test.ts')
    await import('../../src/blocks/transactions/transactions.test.ts')
    await import('../../src/blocks/workflows/adapters/keys/key-run-store.test.ts')
    await import('../../src/core/block/shared-reads.test.ts')
    await import('../../src/blocks/actors/actors.test.ts')
    await import('../../src/blocks/actors/actor-data.test.ts')
    await import('../../src/blocks/actors/owned-work.test.ts')
    await import('../../src/blocks/cache/cache.test.ts')
    await import('../../src/blocks/cache/cache-operations.test.ts')
    await import('../../src/frameworks/sessions/session-store.test.ts')
    if (level === 'long') await importOtherRecipes()
    describe('large values', { tags: 'long', concurrent: false }, async () => {
      await import('../seams/large-values.test.ts')
    })
  })
}

/** These use only the store contract. CI runs that on each engine, and these blocks in the simulator. */
async function importOtherRecipes(): Promise<void> {
  await import('../../src/blocks/locks/multi-lock.test.ts')
  await import('../../src/blocks/locks/read-write-faults.test.ts')
  await import('../../src/blocks/semaphores/semaphore-faults.test.ts')
  await import('../../src/blocks/discovery/discovery.test.ts')
  await import('../../src/blocks/discovery/checks.test.ts')
  await import('../../src/blocks/discovery/hosted-registrations.test.ts')
  await import('../../src/blocks/discovery/service-balancer.test.ts')
  await import('../../src/blocks/ids/snowflake.test.ts')
  await import('../../src/blocks/ids/copied-machine.test.ts')
  await import('../../src/blocks/ids/ids-faults.test.ts')
  await import('../../src/blocks/primitives/barriers.test.ts')
  await import('../../src/blocks/primitives/latches.test.ts')
  await import('../../src/blocks/config/config.test.ts')
  await import('../../src/blocks/config/config-faults.test.ts')
  await import('../../src/blocks/tree/tree.test.ts')
  await import('../../src/blocks/compute/compute.test.ts')
}

/** Says why an engine is not tested. */
export function describeUntested(name: string, why: string): void {
  test(name, ({ skip }) => skip(why))
}
