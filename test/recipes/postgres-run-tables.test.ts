// The recipes that use workflows, on stores whose runs are in tables.
import { tmpdir } from 'node:os'
import { afterAll, describe, expect, test } from 'vitest'
import { LeveledRunStore } from '../../src/blocks/workflows/adapters/leveled/leveled-run-store.ts'
import { QueuedJobs } from '../../src/blocks/workflows/adapters/keys/queued-jobs.ts'
import { describeRunStore } from '../../src/blocks/workflows/storage/run-store-cases.test-support.ts'
import { runRecipesOn, withBed } from '../../src/core/block/test-bed.test-support.ts'
import { postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { describeUntested } from './describe-recipes.ts'
import { EngineRunner } from './engine-runner.ts'
import { startPostgres } from './places/postgres.ts'

const name = "recipes on PostgreSQL's tables of runs"
const unavailable = postgresUnavailable()

if (unavailable !== undefined) describeUntested(name, unavailable)
else {
  const runner = new EngineRunner((world) => startPostgres(world, true), tmpdir())
  afterAll(() => runner.close())
  runRecipesOn(runner)
  describe(name, { concurrent: true }, async () => {
    test('the stores of these tests have the tables', () =>
      withBed(async (app) => {
        const { level } = new LeveledRunStore(app, new QueuedJobs(app))
        expect([(await level.refresh()) !== undefined, level.hasKeys]).toEqual([true, false])
        await level.close()
      }))
    describeRunStore('runs in tables', (app) => {
      const jobs = new QueuedJobs(app)
      const runs = new LeveledRunStore(app, jobs)
      return { runs, jobs, close: () => runs.level.close() }
    })
    await import('../../src/blocks/transactions/transactions.test.ts')
    await import('../../src/blocks/actors/owned-work.test.ts')
    describe('large values', { tags: 'long', concurrent: false }, async () => {
      await import('../seams/large-values.test.ts')
    })
  })
}
