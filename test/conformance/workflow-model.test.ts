import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { openLocalStore } from '../../src/blocks/open-stores.ts'
import { reject, TransactionService } from '../../src/blocks/transactions/index.ts'
import { postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { effort } from '../levels/level.ts'
import { LongLifeBed } from '../workflow-model/long-life-bed.ts'
import { longLives, threeYears } from '../workflow-model/long-lives.ts'
import { PostgresPlace } from '../workflow-model/postgres-place.ts'
import { runProgram, variantOf } from '../workflow-model/run-program.ts'

describe.skipIf(postgresUnavailable() !== undefined)('workflows on virtual time', () => {
  let postgres: PostgresPlace
  beforeAll(async () => void (postgres = await PostgresPlace.start()))
  afterAll(() => postgres.stop())

  test.each([
    ["generated ones account for every effect in PostgreSQL's tables", false],
    ['they do so while they move from keys to tables', true],
  ])('%s', async (_, upgrades) => {
    const build = { openLocalStore, reject, TransactionService }
    const command = `npm run workflow-model -- --postgres ${upgrades ? '--upgrade ' : ''}--programs 1`
    for (let seed = 1; seed <= effort(8, 100); seed++) {
      const { ledger } = await runProgram(build, seed, { ...variantOf(seed), postgres, upgrades })
      expect(ledger.violations, `${command} --seed ${seed}`).toEqual([])
    }
    expect(postgres.moved > 0).toBe(upgrades)
  })

  test.each(Object.entries(longLives))('%s', (_, life) => LongLifeBed.run(postgres, life))

  test('100 subscriptions are charged once a month through three years', { tags: 'long' }, () =>
    LongLifeBed.run(postgres, (bed) => threeYears(bed, 100)),
  )
})
