import { open } from 'althing'
import { reject } from 'althing/workflows'

const althing = await open('memory:')

const order = althing.workflows.open('order', async (workflow, item: string) => {
  await workflow.step('reserve', () => console.log(`reserved ${item}`), {
    compensate: () => console.log(`released ${item}`),
  })
  await workflow.step('charge', () => {
    throw reject('card declined')
  })
})

await order.run('a lamp', { id: '7' }).catch((error) => console.log(error.message))
// order 7 was rolled back: charge: card declined
await althing.close()
