import { open } from 'althing'

const althing = await open('memory:')
const { bus } = althing

await bus.subscribe<{ id: number }>('orders.*.placed', ({ subject, data }) => console.log(subject, data.id))
await bus.publish('orders.eu.placed', { id: 7 }) // orders.eu.placed 7

await bus.reply<string>('price', ({ data }) => (data === 'figs' ? 3 : 5))
console.log(await bus.request('price', 'figs')) // 3
await althing.close()
