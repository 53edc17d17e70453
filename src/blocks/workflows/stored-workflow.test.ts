// The sample was recorded from this function, in the middle of its race. Never edit it: later versions must go on from it.
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { putJson } from '../../core/block/key-operations.ts'
import { testWorkflow } from '../../testing/workflows/test-workflow.ts'

const sample = JSON.parse(readFileSync(new URL('./testdata/workflow.json', import.meta.url), 'utf8')) as {
  readonly uuid: string
  readonly keys: Readonly<Record<string, unknown>>
}

test('a stored workflow with pages, mail, a patch and a child goes on', () =>
  testWorkflow(async ({ althing: { transactions, raw } }) => {
    await raw.txn({ then: Object.entries(sample.keys).map(([key, value]) => putJson(key, value)) })
    const child = transactions.open('child', (saga) => saga.waitFor('go'))
    const parent = transactions.open('parent', async (saga, input: string) => {
      const results = [saga.patched('first'), saga.patched('later'), saga.uuid(), input]
      for (let i = 0; i < 15; i++) results.push(await saga.step('count', () => 'ran again'))
      const { value } = await saga.race({ a: saga.child('kid', child, null), b: saga.waitFor('never') })
      return [...results, value, await saga.waitFor('early')]
    })
    expect([await parent.state('1'), await parent.signal('1', 'early', 0, { key: 'k' })]).toEqual([
      'racing',
      false,
    ])
    await child.signal('kid', 'go', 'from the child')
    const counts = Array.from({ length: 15 }, (_, i) => i)
    expect(await parent.result('1')).toEqual([
      true,
      false,
      sample.uuid,
      'größe',
      ...counts,
      'from the child',
      'queued',
    ])
  }))

test('a stored workflow with large values, an error, an update and a waiting next run goes on', () =>
  testWorkflow(async ({ althing: { transactions, raw }, sleep }) => {
    const packed = readFileSync(new URL('./testdata/large-workflow.json', import.meta.url), 'utf8')
    const stored = JSON.parse(
      packed.replace(/<x\*(\d+)>/g, (_, count) => 'x'.repeat(Number(count))),
    ) as object
    await raw.txn({ then: Object.entries(stored).map(([key, value]) => putJson(key, value)) })
    const order = transactions.open('order', async (saga, input: string) => {
      if (input === 'next') return await saga.waitFor('late')
      const code = await saga
        .step('charge', () => 'ran again', { attempts: 1, compensate: () => {} })
        .catch(({ cause }) => cause.code)
      const copy = await saga.step('copy', () => 'ran again')
      await saga.waitFor('go')
      const update = await saga.waitForUpdate('ask')
      await update.reply([code, input.length, copy.length, update.value])
      return null
    })
    await order.signal('1', 'go')
    await sleep('1m')
    expect(await order.update('1', 'ask', 0, { key: 'k' })).toEqual(['declined', 70_000, 140_000, 7])
    expect(await order.result('1')).toBe('carried')
  }))
