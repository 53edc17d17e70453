import { open } from 'althing'

// Or 'file:./data', or a cluster: 'althing://10.0.0.1:7400'
const althing = await open('memory:')
const lock = await althing.locks.acquire('nightly-report')
await althing.store.put('reports/last', { by: lock.name }, { fence: lock.fence })
console.log(lock.isHeld, (await althing.store.get('reports/last'))?.value)
await althing.close()
