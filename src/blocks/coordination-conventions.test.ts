import { promisify } from 'node:util'
import { expect, onTestFinished, test } from 'vitest'
import { createSessionStore } from '../frameworks/sessions/session-store.ts'
import { type Althing, open } from './althing.ts'
import { operations as configs } from './config/config-operations.ts'
import { operations as services } from './discovery/service-operations.ts'
import { createGateway } from './gateway/adapters/node-gateway.ts'
import { LockOverview } from './locks/lock-overview.ts'

async function opened() {
  const althing = await open('memory:')
  onTestFinished(() => althing.close())
  return althing
}

const contextOf = ({ raw: store, world }: Althing) => ({
  store,
  world,
  signer: () => 'ada',
  secrets: () => undefined as never,
})
const author = { author: 'ada' }
const calls: Record<string, (althing: Althing, extra: object) => unknown> = {
  'atomics.set': ({ atomics }, extra) => atomics.value('a').set(1, extra),
  'barriers.wait': ({ barriers }, extra) => barriers.wait('a', { parties: 1, ...extra }),
  'config.get': ({ config }, extra) => config.get('a', extra),
  'counters.add': ({ counters }, extra) => counters.add('a', 1, extra),
  'discovery.watch': ({ discovery }, extra) => discovery.watch('a', extra),
  'elections.leader': ({ elections }, extra) => elections.leader('a', extra),
  'ids.nextAsync': ({ ids }, extra) => ids.segment('a').nextAsync(extra),
  'latches.create': ({ latches }, extra) => latches.create('a', 1, extra),
  'locks.acquire': ({ locks }, extra) => locks.acquire('a', extra),
  'semaphores.list': ({ semaphores }, extra) => semaphores.list(extra),
  'sessions.list': ({ sessions }, extra) => sessions.overview.list(extra),
  'tree.create': ({ tree }, extra) => tree.create('/a', undefined, extra),
}

test.each(Object.entries(calls))('%s refuses an unknown option', async (_name, call) => {
  const althing = await opened()
  await expect(async () => await call(althing, { permits: 2 })).rejects.toThrow('permits is not an option')
  await call(althing, {})
})

test("a gateway's limits take durations", async () => {
  const althing = await opened()
  const start = (replyTimeout: string) =>
    createGateway(althing, { service: 'a', listen: '127.0.0.1:0', limits: { replyTimeout } })
  await expect(start('soon')).rejects.toThrow('replyTimeout')
  await (await start('1m')).close()
})

test("`for await` reads every page of a configuration's history", async () => {
  const { config } = await opened()
  for (let size = 0; size < 5; size++) await config.set('shop', { size }, { ...author, timeout: '1m' })
  const versions = []
  for await (const { version } of config.history('shop', { limit: 2 })) versions.push(version)
  expect(versions).toEqual([5, 4, 3, 2, 1])
  expect(await config.history('shop', { limit: 2 })).toHaveLength(2)
})

test('an atomic date compares equal to one that is stored as text', async () => {
  const due = (await opened()).atomics.value('due')
  await due.set(new Date(1).toISOString())
  expect(await due.compareAndSet(new Date(1), new Date(2))).toBe(true)
  expect(await due.get()).toEqual(new Date(2))
  expect(await due.compareAndSet(new Date(1), null)).toBe(false)
})

test('a date in a web session stays a date', async () => {
  const store = createSessionStore({ althing: await opened() })
  await new Promise((resolve) => store.set('id', { cookie: {}, since: new Date(0) }, resolve))
  expect(await promisify(store.get)('id')).toMatchObject({ since: new Date(0) })
})

test('locks are found by the start of their name, however many hold one', async () => {
  const { locks, raw, world } = await opened()
  for (const name of ['eu/a', 'eu/a', 'eu/a', 'eu/a', 'eu/ab', 'eu/b', 'eu/c', 'us/李'])
    await locks.acquire(name, { mode: 'read' })
  const overview = new LockOverview(raw, world)
  expect(await overview.names('eu/', 3)).toEqual(['eu/a', 'eu/ab', 'eu/b'])
  expect(await overview.names('us/李', 3)).toEqual(['us/李'])
  expect(await overview.names('x', 3)).toEqual([])
})

test('a change to a mistyped name suggests the nearest', async () => {
  const althing = await opened()
  const hint = 'did you mean "orders"?'
  await althing.locks.acquire('orders')
  await expect(althing.locks.forceRelease('order', { by: 'ada', reason: 'stuck' })).rejects.toThrow(hint)
  await althing.config.set('orders', { orders: 1 }, author)
  await expect(althing.config.unset('orders', ['order'], author)).rejects.toThrow(hint)
  const promotion = { scope: 'order', ...author, message: undefined, expectedVersion: undefined }
  await expect(configs.promote.run(contextOf(althing), promotion, {})).rejects.toThrow(hint)
  await althing.discovery.register({ service: 'shop', id: 'orders', address: '127.0.0.1:1' })
  const deregister = (at: Althing) =>
    services.deregister.run(contextOf(at), { name: 'shop', id: 'order' }, {})
  await expect(deregister(althing)).rejects.toThrow(hint)
})
