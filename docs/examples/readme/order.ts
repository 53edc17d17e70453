import { open } from 'althing'

const althing = await open('file:./data/orders')

const order = althing.workflows.open('order', async (workflow, item) => {
  await workflow.step('charge', () => console.log('charged for', item))
  await workflow.sleep('packing', '5s')
  await workflow.step('ship', () => console.log('shipped', item))
})

await order.run('a lamp', { id: 'order-42' })
await althing.close()
