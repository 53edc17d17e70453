import { open } from 'althing'

const althing = await open('memory:')
const database = new Map([['tea', 4]])

const prices = althing.caches.open<number>('prices', {
  ttl: '5m',
  load: async (id) => database.get(id),
})

console.log(await prices.get('tea')) // 4, from the database
console.log(await prices.get('tea')) // 4, from the cache
console.log(prices.statistics.loads) // 1

database.set('tea', 6)
await prices.delete('tea')
console.log(await prices.get('tea')) // 6

await althing.close()
