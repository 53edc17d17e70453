import { open } from 'althing'

const althing = await open('memory:')
await althing.store.put('/prices/tea', 3)

const prices = althing.topics.open<number>('prices', { compact: true })
await prices.describe() // makes the topic
althing.topics.feed('prices', { prefix: '/prices/' })
althing.topics.sink('prices', { prefix: '/copy' })

for await (const { key, data } of prices.read()) {
  console.log(key, data) // /prices/tea 3, then /prices/tea 4
  if (data === 4) break
  await althing.store.put('/prices/tea', 4)
}
for await (const change of althing.store.watch('/copy/prices/tea', { fromRevision: 1 }))
  if (change.type === 'put' && change.item.value === 4) break
console.log((await althing.store.get('/copy/prices/tea'))?.value) // 4
await althing.close()
