import { open } from 'althing'

const althing = await open('memory:')

const both = await althing.locks.acquireAll(['accounts/7', 'accounts/42'], { waitTimeout: '10s' })
try {
  // The store refuses this if any of the locks is lost.
  await both.txn(althing.store.transaction().thenPut('balance/7', 90).thenPut('balance/42', 110))
  console.log(both.names, await althing.locks.tryAcquire('accounts/7'))
} finally {
  await both.release()
}
await althing.close()
