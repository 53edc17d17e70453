import { open } from 'althing'

const althing = await open('memory:')
const orders = althing.resilience.policy('orders', {
  deadline: '5s',
  timeout: '1s',
  attempts: 3,
  breaker: { shared: true },
  limit: { calls: 100, every: '1s', shared: true },
})

let calls = 0
const ask = async (signal: AbortSignal) => {
  calls += 1
  if (calls === 1) throw new Error('connection reset')
  return `order 42, not cancelled: ${!signal.aborted}`
}

console.log(await orders.run(({ signal }) => ask(signal))) // the second attempt succeeds
console.log(await orders.run(() => Promise.reject(new Error('down')), { fallback: () => 'none' }))
console.log(orders.view.retries)
await althing.close()
