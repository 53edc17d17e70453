import { open } from 'althing'

const althing = await open('memory:')
const database = new Map([['tea', 4]])

const prices = althing.caches.open<number>('prices', {
  ttl: '1m',
  staleFor: '10m',
  load: async (id) => database.get(id),
  save: async (id, price) => void database.set(id, price),
})

await prices.set('tea', 5, { tags: ['drinks'] })
console.log(database.get('tea')) // 5

database.set('tea', 6)
await prices.delete('tea')
console.log(await prices.get('tea')) // 6

await althing.close()
