// The sample was recorded from this function, while a loser's compensation was failing. Never edit it.
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { putJson } from '../../src/core/block/key-operations.ts'
import { testSaga } from '../../src/testing/sagas/test-saga.ts'

test('a stored workflow with a sticky worker, a retry, a lock, drawn values and a compensating race goes on', () =>
  testSaga(async ({ althing: { workflows, raw } }) => {
    const stored = JSON.parse(
      readFileSync(new URL('./testdata/workflow-race.json', import.meta.url), 'utf8'),
    ) as object
    await raw.txn({ then: Object.entries(stored).map(([key, value]) => putJson(key, value)) })
    const undone: unknown[] = []
    const compensate = (result: unknown) => undone.push(result)
    const trip = workflows.saga('trip', async (saga) => {
      await saga.lock('ada')
      for (let i = 0; i < 200; i++) await saga.sleep('z', 0)
      const id = saga.uuid()
      const members = { a: saga.step('a', () => id), b: saga.step('b', () => 'b', { compensate }) }
      const { value } = await saga.race(members, { compensateLosers: true })
      return [value === id, await saga.waitFor('go')]
    })
    expect([await trip.retry('1'), await trip.result('1'), undone]).toEqual([true, [true, 'queued'], ['b']])
  }))
