import { open } from 'althing'

const althing = await open('memory:')

const lock = await althing.locks.acquire('orders/42', { ttl: '30s', waitTimeout: '10s', note: 'billing run' })
try {
  await althing.store.put('balance', 100, { fence: lock.fence }) // the store refuses this if the lock is lost
  console.log(await althing.locks.tryAcquire('orders/42', { owner: 'another' })) // null: it is held
} finally {
  await lock.release()
}

const sum = await althing.locks.with('orders/42', async ({ lost }) => (lost.aborted ? 0 : 1 + 1))
console.log(sum)
await althing.close()
