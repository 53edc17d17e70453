import { open } from 'althing'
import { reject } from 'althing/transactions'

const althing = await open('memory:')
const { transactions, store, queues } = althing
await store.put('lamps', 5)

const stock = transactions.storeParticipant<number>({
  async prepare(data, count) {
    const left = Number(await data.get('lamps')) - count
    if (left < 0) throw reject('sold out')
    data.put('lamps', left)
  },
  abort: async (data, count) => data.put('lamps', Number(await data.get('lamps')) + count),
})
const parcel = transactions.queueParticipant(queues.open<string>('parcels'))

const order = transactions.coordinator('order', { stock, parcel }, { protocol: '2pc' })
await order.run({ stock: 2, parcel: 'two lamps for Ada' })
console.log((await store.get('lamps'))?.value) // 3
await althing.close()
