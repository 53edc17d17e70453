// The workflow in memory. Days pass at once, and the test is repeated with a crash at every commit.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { testWorkflow } from 'althing/testing/workflows'
import { fulfilment, type Partners } from './fulfilment.ts'

const order = { id: '1', item: 'apples', quantity: 3 }

/** Like real providers, these ignore a repeated key. */
function recording(): Partners & { done(): string[] } {
  const calls = new Map<string, string>()
  const record = (what: string) => (_: unknown, key: string) => void calls.set(`${what} ${key}`, what)
  return {
    charge: record('charge'),
    refund: record('refund'),
    ship: record('ship'),
    done: () => [...calls.values()],
  }
}

await test('a packed order is charged and shipped once', () =>
  testWorkflow(
    async ({ althing }) => {
      const partners = recording()
      const orders = althing.workflows.open('order', fulfilment(partners))
      await orders.start(order, { id: '1' })
      await orders.signal('1', 'packed')
      await orders.result('1')
      assert.deepEqual(partners.done(), ['charge', 'ship'])
    },
    { crashes: true },
  ))

await test('an order that nobody packs is refunded', () =>
  testWorkflow(
    async ({ althing, sleep }) => {
      const partners = recording()
      const orders = althing.workflows.open('order', fulfilment(partners))
      await orders.start(order, { id: '1' })
      await sleep('4d')
      await assert.rejects(orders.result('1'))
      assert.deepEqual(partners.done(), ['charge', 'refund'])
    },
    { crashes: true },
  ))
