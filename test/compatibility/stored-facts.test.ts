// The sample was recorded from this function, directly after a restart. Never edit it.
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import type { WorkflowContext } from '../../src/blocks/workflows/engine/workflow-context.ts'
import { putJson } from '../../src/core/block/key-operations.ts'
import { testWorkflow } from '../../src/programs/testing/workflows/test-workflow.ts'

const cartAt = (cents: number, done: string[]) => async (workflow: WorkflowContext) => {
  const items: string[] = []
  workflow.defer('release', () => done.push('release'))
  workflow.onUpdate<string>('add', (item) => items.push(item) * cents)
  workflow.setTags(['open'])
  await workflow.until('filled', () => items.length > 0)
  workflow.setState({ cents })
  await workflow.step('quote', () => {}, { args: { cents } })
  items.push(await workflow.waitFor('more'))
  await workflow.waitFor('end')
  return items
}

test('a stored run with a version, facts, a handler, a cleanup and a redelivered signal goes on', () =>
  testWorkflow(async ({ althing: { workflows, raw }, sleep }) => {
    const stored = JSON.parse(
      readFileSync(new URL('./testdata/workflow-facts.json', import.meta.url), 'utf8'),
    ) as object
    await raw.txn({ then: Object.entries(stored).map(([key, value]) => putJson(key, value)) })
    const done: string[] = []
    const carts = workflows.open('cart', cartAt(7, done), { version: 2 })
    await carts.signal('1', 'end')
    await sleep('1s')
    expect(await carts.status('1')).toMatchObject({
      version: 2,
      tags: ['web', 'open'],
      parked: expect.stringContaining(
        'the reply to "add" from 5 to 7; cents in the args of step "quote" from 5 to 7',
      ),
    })
    workflows.open('cart', cartAt(5, done), { version: 2, replace: true })
    await sleep('2m')
    expect([await carts.result('1'), done]).toEqual([['a lamp', 'a vase'], ['release']])
  }))
