import { type Althing, open } from 'althing'
import { createHttpCache, createMemoryCache } from 'althing/cache'
import { HybridClock } from 'althing/protocols/clocks'
import { createGateway } from 'althing/traffic'
import { NodeHttpProxyHost } from 'althing/world'
import { expect, test } from 'vitest'
import { ConfigService } from '../src/blocks/config/config.ts'
import { IdService } from '../src/blocks/ids/id-service.ts'
import { LockService } from '../src/blocks/locks/lock.ts'
import { runCommand } from '../src/programs/command/command-run.test-support.ts'
import { checkStoreBounds } from '../src/cluster/store/store-admission.ts'
import { createSessionStore } from '../src/frameworks/sessions/session-store.ts'

const gateway = ({ world, discovery }: Althing, options: object) =>
  createGateway(
    { world, http: new NodeHttpProxyHost(), directory: discovery },
    { listen: '127.0.0.1:0', routes: [{ service: 'a' }], ...options },
  )
const partsOf = ({ raw, world }: Althing) => ({ store: raw, world, accept: ['durable' as const] })

const routingLimits = [
  'maxAttempts',
  'maxFailures',
  'maxEjectFor',
  'maxEjectShare',
  'maxSessions',
  'maxRequests',
  'maxRequestsPerInstance',
  'maxTunnels',
  'maxClientRequests',
  'maxClientTunnels',
]

const calls: [names: string[], call: (althing: Althing, options: object) => unknown][] = [
  [['maxMessages'], ({ bus }, options) => bus.subscribe('a', () => {}, options)],
  [['maxEntries', 'maxWeight'], ({ world }, options) => createMemoryCache({ world, ...options })],
  [['maxEntries', 'maxWeight'], ({ caches }, memory) => caches.open('a', { memory })],
  [['maxBytes', 'maxBodyBytes'], ({ world }, options) => createHttpCache({ world, ...options })],
  [['maxBytes'], (althing, options) => createSessionStore({ althing, ...options })],
  [['maxHistory'], (althing, options) => new ConfigService({ ...partsOf(althing), ...options })],
  [['maxOpen'], (althing, options) => new IdService({ ...partsOf(althing), ...options })],
  [['maxWaiters'], (althing, options) => new LockService({ ...partsOf(althing), ...options })],
  [['maxStepSize'], ({ ids }, options) => ids.segment('a', options)],
  [['maxLosses'], ({ queues }, options) => queues.open('a').add(1, options)],
  [['maxOpenFor'], ({ resilience }, breaker) => resilience.policy('a', { breaker })],
  [['maxLeases', 'maxKeysPerLease'], (_, bounds) => checkStoreBounds(bounds)],
  [['maxSkewMs'], (_, options) => new HybridClock(options)],
  [
    ['maxMissed', 'maxRuns', 'maxHistory'],
    ({ cron }, options) => cron.schedule({ name: 'a', every: '1h', run() {}, ...options }),
  ],
  [
    ['maxChanges'],
    ({ discovery }, flap) =>
      discovery.register({ service: 'a', address: '127.0.0.1:1', check: { run() {}, flap } }),
  ],
  [['maxPicksPerInstance', 'maxFailures'], ({ discovery }, options) => discovery.balancer('a', options)],
  [[...routingLimits, 'maxRecentRoutes'], gateway],
  [routingLimits, (althing, options) => gateway(althing, { routes: [{ service: 'a', ...options }] })],
  [
    ['maxRequestBodyBytes', 'maxReplayBytes', 'maxClientConnections', 'maxInstanceConnections'],
    (althing, limits) => gateway(althing, { limits }),
  ],
]

test.each(calls)('%j reach the checks of their options', async (names, call) => {
  await using althing = await open('memory:', { accept: ['durable'] })
  for (const name of names)
    await expect(async () => await call(althing, { [name]: -7 })).rejects.toThrow(`${name} is -7`)
})

test.each([
  ['tenant a --max 0.5', { tenants: { a: { most: 0.5 } } }],
  ['configure --reserve-after 7s', { patienceMs: 7_000 }],
])('althing compute %s', async (typed, settings) => {
  const { out } = await runCommand(['compute', ...typed.split(' '), '--url', 'memory:', '--json'])
  expect(JSON.parse(out)).toMatchObject(settings)
})
