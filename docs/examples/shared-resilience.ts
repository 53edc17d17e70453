import { open } from 'althing'

const althing = await open('memory:')
const orders = althing.resilience.policy('orders', {
  breaker: { shared: true },
  limit: { calls: 100, every: '1s', shared: true },
})
console.log(await orders.run(() => 'order 42'))
await althing.close()
