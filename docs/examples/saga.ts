import { open } from 'althing'
import { reject } from 'althing/transactions'

const althing = await open('memory:')

const order = althing.transactions.saga('order', async (saga, item: string) => {
  await saga.step('reserve', () => console.log(`reserved ${item}`), {
    compensate: () => console.log(`released ${item}`),
  })
  await saga.step('charge', () => {
    throw reject('card declined')
  })
})

await order.run('a lamp', { id: '7' }).catch((error) => console.log(error.message))
// order 7 was rolled back: charge: card declined
await althing.close()
