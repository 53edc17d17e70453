import { open } from 'althing'

const althing = await open('memory:')

await althing.locks.with('orders/42', async () => {
  console.log('billing order 42') // one process at a time gets here
})

const lock = await althing.locks.acquire('orders/42', { ttl: '30s', waitTimeout: '10s', note: 'billing run' })
try {
  console.log(await althing.locks.tryAcquire('orders/42')) // null: it is held
} finally {
  await lock.release()
}

await althing.locks.with('orders/42', async ({ lost }) => {
  for (const item of ['lamp', 'desk']) {
    lost.throwIfAborted()
    console.log('billing', item)
  }
})

await althing.locks.with('orders/42', async ({ fence }) => {
  await althing.store.put('balance', 100, { fence }) // the store refuses this if the lock is lost
})

await althing.close()
