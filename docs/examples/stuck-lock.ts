import { open } from 'althing'

const althing = await open('memory:')
await althing.locks.acquire('orders/42')

await althing.locks.forceRelease('orders/42', { by: 'ada', reason: 'the billing run hangs' })
console.log((await althing.locks.forcedReleases('orders/42')).length) // 1

await althing.close()
