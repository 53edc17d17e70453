import { type Althing, open } from 'althing'
import { createMemoryCache } from 'althing/cache'
import { Membership, openDatagramTransport } from 'althing/membership'
import { HybridClock } from 'althing/protocols/clocks'
import { checkSequentialConsistency } from 'althing/testing/checkers'
import { HistoryRecorder } from 'althing/testing/history'
import { Simulation } from 'althing/testing/world'
import { createGateway } from 'althing/traffic'
import { NodeHttpProxyHost } from 'althing/world'
import { expect, test } from 'vitest'
import { ConfigService } from '../src/blocks/config/config.ts'
import { IdService } from '../src/blocks/ids/id-service.ts'
import { LockService } from '../src/blocks/locks/lock.ts'
import { SemaphoreService } from '../src/blocks/semaphores/semaphore.ts'

async function openAndCloseGateway({ world, discovery }: Althing, options: object): Promise<void> {
  const gateway = await createGateway(
    { world, http: new NodeHttpProxyHost(), directory: discovery },
    { service: 'a', listen: '127.0.0.1:0', ...options },
  )
  await gateway.close()
}

const accept = ['durable'] as const

/** By the name that another product has for an option, or a likely mistake. */
const calls: Record<string, (althing: Althing, wrong: object) => unknown> = {
  retryCount: ({ locks }, wrong) => locks.acquire('a', wrong),
  id: ({ elections }, wrong) => elections.campaign('a', wrong),
  checks: ({ discovery }, wrong) => discovery.register({ service: 'a', address: '127.0.0.1:1', ...wrong }),
  method: ({ discovery }, wrong) =>
    discovery.register({ service: 'a', address: '127.0.0.1:1', check: { run() {}, ...wrong } }),
  meta: async ({ discovery }, wrong) =>
    (await discovery.register({ service: 'a', address: '127.0.0.1:1' })).update(wrong),
  strategy: ({ discovery }, wrong) => discovery.balancer('a', wrong),
  gossipInterval: async ({ world }, wrong) => {
    const transport = await openDatagramTransport(world, { listen: '127.0.0.1:0' })
    await new Membership({ world, transport }, { id: 'a', ...wrong }).close()
  },
  secretKey: async ({ world }, wrong) =>
    (await openDatagramTransport(world, { listen: '127.0.0.1:0', ...wrong })).close(),
  epoch: ({ ids }, wrong) => ids.snowflake('a', { layout: wrong }),
  type: ({ bus }, wrong) => bus.exchange('a', wrong),
  cacheDir: ({ config }, wrong) => config.open('a', wrong).ready,
  secrets: ({ config }, wrong) => config.set('a', { pool: 1 }, { author: 'ada', ...wrong }),
  // node-cron issue 107.
  timezone: ({ cron }, wrong) => cron.schedule({ name: 'a', schedule: '0 3 * * *', run() {}, ...wrong }),
  datacenter: ({ ids }, wrong) => ids.snowflake('a', wrong),
  maxStep: ({ ids }, wrong) => ids.segment('a', wrong),
  grace: ({ caches }, wrong) => caches.open('a', wrong),
  max: ({ world }, wrong) => createMemoryCache({ world, maxEntries: 5, ...wrong }),
  jobId: ({ queues }, wrong) => queues.open('a').add(1, wrong),
  tz: ({ queues }, wrong) => queues.open('a').repeat('a', 1, { cron: '0 8 * * *', ...wrong }),
  limiter: ({ queues }, wrong) => queues.open('a', wrong),
  queue: ({ bus }, wrong) => bus.subscribe('a', () => {}, wrong),
  changeOrigin: (althing, wrong) => openAndCloseGateway(althing, wrong),
  proxyTimeout: (althing, wrong) => openAndCloseGateway(althing, { limits: wrong }),
  waitersMax: ({ raw: store, world }, wrong) => new LockService({ store, world, accept, ...wrong }),
  maxPermits: ({ raw: store, world }, wrong) => new SemaphoreService({ store, world, accept, ...wrong }),
  openMax: ({ raw: store, world }, wrong) => new IdService({ store, world, accept, ...wrong }),
  historyMax: ({ raw: store, world }, wrong) => new ConfigService({ store, world, accept, ...wrong }),
  skewMsMax: (_, wrong) => new HybridClock(wrong),
  stepsMax: (_, wrong) => checkSequentialConsistency([], wrong),
  callsMax: ({ world }, wrong) => new HistoryRecorder(world.clock, wrong),
  eventsMax: (_, wrong) => new Simulation({ seed: 1, ...wrong }),
  ttl: ({ store }, wrong) => store.put('a', 1, wrong),
}

test.each(Object.entries(calls))('a call with %s is refused, without its value', async (field, call) => {
  await using althing = await open('memory:', { accept: ['durable'] })
  const calling = async () => await call(althing, { [field]: 'hunter2' })
  await expect(calling).rejects.toMatchObject({
    code: 'invalid-argument',
    message: expect.stringMatching(`^${field} is not an option; the options are (?!.*hunter2)`),
  })
})

test('a bare number in place of the options is refused', async () => {
  await using althing = await open('memory:')
  await expect(althing.locks.acquire('a', 5_000 as never)).rejects.toThrow('must be an object')
})

test('an option that only similar calls honour is refused', async () => {
  await using althing = await open('memory:', { accept: ['durable'] })
  const inTransaction: object = { transaction: {} }
  const refusal = 'transaction is not an option'
  await expect(althing.queues.open('a').cancel('a', inTransaction)).rejects.toThrow(refusal)
  await expect(althing.atomics.value('a').set(1, inTransaction)).rejects.toThrow(refusal)
})
