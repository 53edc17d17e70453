// Bugs that users reported of other registries. All machines are simulated.
import { expect, test } from 'vitest'
import { refusal } from '../../core/contracts/errors.ts'
import { answerHttp } from '../../testing/world/probe-port.ts'
import { eventually, overriding, settle, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { CheckDuty } from './check-duty.ts'
import { Discovery } from './discovery.ts'
import { HostedRegistrations } from './hosted-registrations.ts'

const api = { service: 'api', id: 'one', address: 'app:80' }
const well = { status: 200, text: '' }

// consul#3559
test('a check is either refused, or its instance is listed', () =>
  simulate(async (app) => {
    const discovery = new Discovery(app)
    await discovery.register({ ...api, check: { tcp: 'app:80', flap: { window: 0 } } })
    await discovery.register({ ...api, id: 'two', check: { tcp: 'app:80', by: 'cluster', removeAfter: 0 } })
    expect(await discovery.instances('api')).toHaveLength(2)
    for (const tcp of ['app:99999', 'app:0', 'app/health:80'])
      await expect(discovery.register({ ...api, id: 'three', check: { tcp } })).rejects.toThrow('check.tcp')
  }))

// consul#2314, consul#5114, consul#1730
test('a check runs at once, keeps its verdict when registered again, and starts over when changed', () =>
  simulate(async (app) => {
    await answerHttp(app.world, 'app:80', () => well)
    await using _ = new CheckDuty({ ...app, candidate: 'a' })
    const [hosted, discovery] = [new HostedRegistrations(app.store, app.world), new Discovery(app)]
    const health = async () => (await discovery.instances('api'))[0]?.health
    const options = { ...api, check: { tcp: 'app:80', interval: '1h' } } as const
    await hosted.register(options)
    await eventually(app.world, async () => expect((await health())?.state).toBe('healthy'))
    expect((await hosted.register(options)).health.state).toBe('healthy')
    await hosted.register({ ...api, check: { http: 'http://app/', interval: '1h' } })
    await eventually(app.world, async () => expect((await health())?.results[0]?.note).toBe('status 200'))
  }))

// nacos#9474
test('the wait behind the checks of hanging instances does not count against a healthy one', () =>
  simulate(async (app) => {
    await answerHttp(app.world, 'app:80', () => well)
    await answerHttp(app.world, 'app:81', () => new Promise(() => {}))
    const discovery = new Discovery(app)
    const check = { http: 'http://app:81/', by: 'cluster', timeout: '10s' } as const
    await Promise.all(
      Array.from({ length: 256 }, (_, i) => discovery.register({ ...api, id: `${i}`, check })),
    )
    await discovery.register({ ...api, service: 'web', check: { http: 'http://app/', by: 'cluster' } })
    const states = new Set<string | undefined>()
    discovery.watch('web').subscribe(({ instances }) => states.add(instances[0]?.health.state))
    await using _ = new CheckDuty({ ...app, candidate: 'a' })
    await eventually(app.world, () => expect(states).toContain('healthy'))
    expect(states).not.toContain('unhealthy')
  }))

// consul#913, consul#5456
test.each(['self', 'cluster'] as const)('a check by %s ends with its instance, and no other does', (by) =>
  simulate(async (app) => {
    const asked: number[] = []
    const discovery = new Discovery(app)
    const register = async (port: number) => {
      await answerHttp(app.world, `app:${port}`, () => {
        asked.push(port)
        return well
      })
      return await discovery.register({ ...api, id: `${port}`, check: { http: `http://app:${port}/`, by } })
    }
    const [first] = [await register(80), await register(8080)]
    await using _ = new CheckDuty({ ...app, candidate: 'a' })
    await eventually(app.world, () => expect(new Set(asked).size).toBe(2))
    await first.deregister()
    await settle(app.world)
    asked.length = 0
    await sleep(app.world, 20_000)
    expect(new Set(asked)).toEqual(new Set([8080]))
  }),
)

// nacos#139, nacos#60
test.each(['round-robin', 'weighted', 'random', 'consistent-hash'] as const)(
  '%s picks no instance of weight 0, and forgets the last one that leaves',
  (policy) =>
    simulate(async (app) => {
      const discovery = new Discovery(app)
      await discovery.register({ ...api, id: 'idle', weight: 0 })
      const last = await discovery.register(api)
      const balancer = await discovery.balancer('api', { policy })
      for (let i = 0; i < 10; i++) expect(balancer.pick().instance.id).toBe('one')
      await last.deregister()
      await settle(app.world)
      expect(() => balancer.pick()).toThrow('can be picked')
    }),
)

// nacos#190, nacos#11890
test('an instance that registers again after an outage keeps its weight, metadata and drain', () =>
  simulate(async (app, bed) => {
    const discovery = new Discovery(app)
    const registration = await discovery.register({ ...api, ttl: '2s' })
    const changes = { weight: 7, metadata: { shard: '3' } }
    await registration.update(changes)
    await registration.drain()
    const before = registration.instance.registrationRevision
    const heal = bed.isolate('app')
    await sleep(app.world, 10_000)
    heal()
    await eventually(app.world, () =>
      expect(registration.instance.registrationRevision).toBeGreaterThan(before),
    )
    expect(await discovery.instances('api')).toMatchObject([{ ...changes, state: 'draining' }])
  }))

test('a listener that throws keeps no change from the others', () =>
  simulate(async (app) => {
    const discovery = new Discovery(app)
    const live = discovery.watch('api')
    let count = 0
    live.subscribe(({ instances }) => {
      if (instances.length > 0) throw new Error('a bug')
    })
    live.subscribe(({ instances }) => (count = instances.length))
    await discovery.register(api)
    await settle(app.world)
    expect(count).toBe(1)
  }))

test('a drain or a health report that failed is written when it is repeated', () =>
  simulate(async (app) => {
    let isAway = false
    const store = overriding(app.store, {
      txn: (...call) => (isAway ? Promise.reject(refusal('unavailable', 'away')) : app.store.txn(...call)),
    })
    const discovery = new Discovery({ ...app, store })
    const registration = await discovery.register(api)
    const afterRetry = async (call: () => Promise<void>) => {
      isAway = true
      await expect(call()).rejects.toThrow('away')
      isAway = false
      await call()
      return (await discovery.instances('api'))[0]
    }
    expect((await afterRetry(() => registration.drain()))?.state).toBe('draining')
    await registration.reportHealth(false)
    await registration.reportHealth(false)
    expect((await afterRetry(() => registration.reportHealth(false)))?.health.state).toBe('unhealthy')
  }))

test('services are sorted by name', () =>
  simulate(async (app) => {
    const discovery = new Discovery(app)
    for (const service of ['api', 'api-v2']) await discovery.register({ ...api, service })
    expect(await discovery.services()).toEqual(['api', 'api-v2'])
  }))
