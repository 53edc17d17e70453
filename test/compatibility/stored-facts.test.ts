// The samples were recorded from these functions: the cart directly after a restart, the rental after an accept. Never edit them.
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import type { WorkflowContext } from '../../src/blocks/workflows/engine/workflow-context.ts'
import { putJson } from '../../src/core/block/key-operations.ts'
import { reject } from '../../src/core/retries/retry-errors.ts'
import { testWorkflow } from '../../src/programs/testing/workflows/test-workflow.ts'

function putsOf(file: string) {
  const stored = JSON.parse(readFileSync(new URL(`./testdata/${file}`, import.meta.url), 'utf8')) as object
  return Object.entries(stored).map(([key, value]) => putJson(key, value))
}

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
    await raw.txn({ then: putsOf('workflow-facts.json') })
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

const rentalAt = (cents: number, limit: number) => async (workflow: WorkflowContext) => {
  workflow.setTags(['new'])
  workflow.onSignal<number>('extend', (days) => days > limit && Promise.reject(reject(new Error('too long'))))
  await workflow.step('charge', () => workflow.setTags(['paid']), { args: { cents } })
  for (;;) await workflow.waitFor('wake')
}

test('a stored run keeps its accepted change, handled message, used key and the tags of a step', () =>
  testWorkflow(async ({ althing: { workflows, raw }, sleep }) => {
    await raw.txn({ then: putsOf('workflow-keys.json') })
    const statusUnder = async (cents: number, limit: number) => {
      const rentals = workflows.open('rental', rentalAt(cents, limit), { replace: true })
      await rentals.signal('1', 'wake')
      await sleep('2m')
      return await rentals.status('1')
    }
    expect(await statusUnder(31, 9)).toMatchObject({ runState: 'running', tags: ['paid'] })
    // The sample lacks the key's receipt, as it does once that has expired.
    await sleep('8d')
    expect(await workflows.open('rental').sendSignal('1', 'extend', 5, { key: 'a' })).toBe('duplicate')
    expect((await statusUnder(32, 9)).parked).toContain('from 30 to 32')
    expect((await statusUnder(31, 1)).parked).toContain('had finished before')
  }))
