import assert from 'node:assert'
import { reject, type WorkflowContext } from 'althing/workflows'
import { open } from 'althing'

const althing = await open('memory:')

const orders = althing.workflows.open('order', async (workflow, item: string) => {
  const price = await workflow.step('price', () => 30)
  return await workflow.step('ship', () => `shipped ${item} for ${price} euros`)
})

const receipt = await orders.run('a lamp', { id: '7' }) // shipped a lamp for 30 euros
assert.equal(receipt, 'shipped a lamp for 30 euros')

const [charges, mails] = [new Set<string>(), new Set<string>()]
let isFixed = false
const shop = {
  charge: (key: string) => void charges.add(key),
  refund: (key: string) => void charges.delete(key),
  mail: (key: string) => void mails.add(key),
  ship(item: string) {
    if (!isFixed) throw reject('unknown address')
    return `shipped ${item}`
  },
}

async function fulfil(workflow: WorkflowContext, item: string) {
  await workflow.step('charge', ({ key }) => shop.charge(key), {
    compensate: (_result, { stepKey }) => shop.refund(stepKey),
  })
  await workflow.step('mail', ({ key }) => shop.mail(key))
  workflow.setState('packing')
  await workflow.waitFor('packed', { timeout: '3d' })
  return await workflow.step('ship', () => shop.ship(item))
}

await orders.close()
althing.workflows.open('order', fulfil, {
  perKey: { concurrency: 2, rate: { max: 100, per: '1h' } },
})
await orders.start('a vase', { id: '8', key: 'customer-42' })
await orders.signal('8', 'packed')
await assert.rejects(orders.result('8'), /unknown address/)

const query = { key: 'customer-42', state: 'failed', order: 'newest', limit: 20 } as const
const { runs: failed } = await althing.workflows.search(query)
assert.equal(failed[0]?.id, '8')

isFixed = true
const plan = await orders.resume('8', { dryRun: true })
// { repeats: ['charge', 'ship'], keeps: [], undecided: ['mail', 'packed'] }
await orders.resume('8', { keep: ['mail', 'packed'] })
assert.deepEqual(plan, { repeats: ['charge', 'ship'], keeps: [], undecided: ['mail', 'packed'] })
assert.deepEqual([await orders.result('8'), charges.size, mails.size], ['shipped a vase', 1, 1])
await althing.close()
