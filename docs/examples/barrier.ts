import { open } from 'althing'

const althing = await open('memory:')

// Three workers start together and end together. Usually each is its own process.
async function worker(): Promise<void> {
  const stay = await althing.barriers.enter('load-test', { parties: 3, waitTimeout: '5m' })
  if (stay.index === 0) console.log('all 3 are there')
  stay.lost.addEventListener('abort', () =>
    console.error('the others may go on without me:', stay.lost.reason),
  )
  await stay.leave()
}
await Promise.all([worker(), worker(), worker()])
console.log('all have left')

// A service is ready once two of its parts are. Each part counts once, however often it calls.
await althing.latches.create('ready', 2, { keepFor: '1d' })
const ready = althing.latches.wait('ready', { waitTimeout: '5m' })
await althing.latches.countDown('ready', { party: 'schema' })
await althing.latches.countDown('ready', { party: 'schema' })
await althing.latches.countDown('ready', { party: 'cache' })
await ready
console.log('open')
await althing.close()
