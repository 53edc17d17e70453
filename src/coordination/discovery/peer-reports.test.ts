// Bugs that users reported of other registries. All machines are simulated.
import { expect, test } from 'vitest'
import { refusal } from '../../contracts/errors.ts'
import { answerHttp } from '../../testing/world/probe-port.ts'
import { eventually, overriding, settle, simulate } from '../test-bed.test-support.ts'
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
