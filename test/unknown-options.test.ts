import { type Althing, open } from 'althing'
import { createMemoryCache } from 'althing/cache'
import { Membership, openDatagramTransport } from 'althing/membership'
import { createGateway } from 'althing/traffic'
import { NodeHttpProxyHost } from 'althing/world'
import { expect, onTestFinished, test, vi } from 'vitest'

async function openAndCloseGateway({ world, discovery }: Althing, options: object): Promise<void> {
  const gateway = await createGateway(
    { world, http: new NodeHttpProxyHost(), directory: discovery },
    { service: 'a', listen: '127.0.0.1:0', ...options },
  )
  await gateway.close()
}

/** By the name that another product has for an option. */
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
  max: ({ world }, wrong) => createMemoryCache({ world, entriesMax: 5, ...wrong }),
  jobId: ({ queues }, wrong) => queues.open('a').add(1, wrong),
  tz: ({ queues }, wrong) => queues.open('a').repeat('a', 1, { cron: '0 8 * * *', ...wrong }),
  limiter: ({ queues }, wrong) => queues.open('a', wrong),
  queue: ({ bus }, wrong) => bus.subscribe('a', () => {}, wrong),
  changeOrigin: (althing, wrong) => openAndCloseGateway(althing, wrong),
  proxyTimeout: (althing, wrong) => openAndCloseGateway(althing, { limits: wrong }),
  ttl: ({ store }, wrong) => store.put('a', 1, wrong),
  'a bare number': ({ locks }) => locks.acquire('a', 5_000 as never),
}

test.each(Object.entries(calls))('a call with %s still works, and warns once', async (field, call) => {
  const warn = vi.spyOn(process, 'emitWarning').mockReturnValue()
  onTestFinished(() => warn.mockRestore())
  for (const value of ['hunter2', 'again']) {
    await using althing = await open('memory:', { accept: ['durable'] })
    await call(althing, { [field]: value })
  }
  const texts = warn.mock.calls.map(([text]) => text)
  expect(texts).toEqual([expect.stringMatching(`^${field} is not an option; the options are [a-zA-Z, ]+$`)])
})

test('an option that only similar calls honour is named in a warning', async () => {
  const warn = vi.spyOn(process, 'emitWarning').mockReturnValue()
  onTestFinished(() => warn.mockRestore())
  await using althing = await open('memory:', { accept: ['durable'] })
  const inTransaction: object = { transaction: {} }
  await althing.queues.open('a').cancel('a', inTransaction)
  await althing.queues.open('a').repeat('a', 1, { every: '1h', id: 'b' })
  await althing.atomics.value('a').set(1, inTransaction)
  expect(warn.mock.calls.map(([text]) => String(text).split(':')[0]).sort()).toEqual([
    'a write to the store ignores the option transaction',
    'queue.cancel ignores the option transaction',
    'queue.repeat ignores the option id',
  ])
})
