// The sample was recorded from this function, while a loser's compensation was failing. Never edit it.
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { putJson } from '../../src/core/block/key-operations.ts'
import { testWorkflow } from '../../src/programs/testing/workflows/test-workflow.ts'

test('a stored workflow with a sticky worker, a retry, a lock, drawn values and a compensating race goes on', () =>
  testWorkflow(async ({ althing: { workflows, raw } }) => {
    const stored = JSON.parse(
      readFileSync(new URL('./testdata/workflow-race.json', import.meta.url), 'utf8'),
    ) as object
    await raw.txn({ then: Object.entries(stored).map(([key, value]) => putJson(key, value)) })
    const undone: unknown[] = []
    const compensate = (result: unknown) => undone.push(result)
    const trip = workflows.open('trip', async (workflow) => {
      await workflow.lock('ada')
      for (let i = 0; i < 200; i++) await workflow.sleep('z', 0)
      const id = workflow.uuid()
      const members = { a: workflow.step('a', () => id), b: workflow.step('b', () => 'b', { compensate }) }
      const { value } = await workflow.race(members, { compensateLosers: true })
      return [value === id, await workflow.waitFor('go')]
    })
    expect([await trip.retry('1'), await trip.result('1'), undone]).toEqual([true, [true, 'queued'], ['b']])
  }))
