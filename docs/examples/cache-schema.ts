import { open } from 'althing'
import { z } from 'zod'

const althing = await open('memory:')
await althing.caches.open('prices').set('tea', { euros: 4 }) // the shape before a deploy

const prices = althing.caches.open('prices', {
  schema: z.object({ cents: z.number() }),
  load: async () => ({ cents: 400 }),
})

console.log(await prices.get('tea')) // { cents: 400 }
await althing.close()
