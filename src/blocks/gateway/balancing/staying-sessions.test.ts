import { describe, expect, test } from 'vitest'
import { socketIoRequest } from '../../../core/base/socket-io-request.ts'
import { createKeyHash } from '../../../protocols/ring/key-hash.ts'
import { SeededRandom } from '../../../testing/world/seeded-random.ts'
import { parseRoutingOptions, type RoutingOptions } from '../gateway-options.ts'
import { GatewayPolicy } from './gateway-policy.ts'
import { instanceOf } from '../sim/instance-of.ts'

const hash = await createKeyHash()
const range = (length: number) => Array.from({ length }, (_, i) => i)
const user = (i: number) => ({ 'x-user-id': `user-${i}` })

function gateway(options: RoutingOptions = {}, size = 3) {
  const random = new SeededRandom(1)
  const policy = new GatewayPolicy(parseRoutingOptions(options), { hash, random, nowMs: 0 })
  const instances = range(size).map((i) => instanceOf(`w${i}`))
  policy.setInstances(instances, 0)
  const send = (headers: Record<string, string>, nowMs = 0, target = '/') => {
    const request = { method: 'GET', target, headers, remoteAddress: '10.0.0.1', isUpgrade: false }
    const identity = policy.identify(request, nowMs)
    const socketIo = socketIoRequest(request.target)
    const question = {
      identity,
      socketIo,
      isUpgrade: false,
      failedIds: new Set<string>(),
      keepSession: false,
    }
    const route = policy.route(question, nowMs)
    if (route.kind === 'none') throw new Error(route.cause)
    const session = policy.commit(question, route, nowMs)
    const { id } = route.instance
    return {
      id,
      identity,
      session,
      cookie: policy.cookieFor(request, identity, id, nowMs)?.split(';')[0] ?? '',
    }
  }
  return { policy, instances, send }
}

describe('five consecutive failures', () => {
  type Call = (i: number) => readonly [target: string, client: string, atMs?: number]
  const varied: Call = (i) => [i % 2 === 0 ? '/feed' : '/pay/1', `u${i}`]
  const graphql: Call = (i) => ['/graphql', `u${i}`]

  test.each<[string, Call, Call, boolean]>([
    ['of one route', varied, (i) => [`/pay/${i}?try=${i}`, `u${i}`], false],
    ['of one client', graphql, () => ['/graphql', 'ann'], false],
    ['of several routes and clients', varied, varied, true],
    ['of the only route', graphql, graphql, true],
    ['of what has long been the only route', (i) => (i < 9 ? varied(i) : graphql(i)), graphql, true],
    ['of one route, and no success for 30 s', varied, (i) => ['/pay', 'ann', i * 7_500], true],
  ])('%s', (_title, served, failing, isEjected) => {
    const { policy } = gateway()
    const record = (outcome: 'success' | 'failure', [target, key, atMs = 0]: ReturnType<Call>) =>
      policy.record('w0', outcome, '', atMs, policy.scopeOf({ target }, { kind: 'user', key, address: '' }))
    for (const i of range(200)) record('success', served(i))
    expect(range(5).some((i) => record('failure', failing(i)))).toBe(isEjected)
  })
})

describe('the sticky cookie', () => {
  const options = { cookie: { secrets: ['sixteen bytes or more'] } }

  test('joins calls with and without the user', () => {
    const { send } = gateway(options)
    const staysAtLogin = range(30).every((i) => {
      const { id, cookie } = send({})
      return send({ ...user(i), cookie }).id === id
    })
    const socketFollows = range(30).every((i) => {
      const { id, cookie } = send(user(i))
      return send({ cookie }).id === id
    })
    expect([staysAtLogin, socketFollows]).toEqual([true, true])
  })

  test('leaves a verified user verified', () => {
    const { send } = gateway({ ...options, userOf: ({ headers }) => headers['login']?.toString() })
    const { id, cookie } = send({})
    expect(send({ cookie, login: 'ann' })).toMatchObject({
      id,
      identity: { key: 'user:ann', isVerified: true },
    })
  })

  test('of a user leads to the same instance through another gateway', () => {
    const first = gateway(options)
    const second = gateway(options)
    for (const { id, cookie } of range(30).map((i) => first.send(user(i))))
      expect(second.send({ cookie }).id).toBe(id)
  })

  test("of an idle device does not pull its user's session back", () => {
    const { policy, instances, send } = gateway(options)
    const { id, cookie } = send(user(1))
    policy.setInstances(
      instances.filter((each) => each.id !== id),
      0,
    )
    const moved = send(user(1)).id
    policy.setInstances(instances, 0)
    expect(send({ cookie }).id).toBe(moved)
  })
})

describe('a rolling restart', () => {
  function restarted(options: RoutingOptions = {}, size = 3) {
    const { policy, instances, send } = gateway(options, size)
    let nowMs = 0
    const places = () => range(100 * size).map((i) => send(user(i), nowMs++).id)
    for (const instance of instances) {
      policy.setInstances(
        instances.filter((each) => each !== instance),
        nowMs,
      )
      places()
      policy.setInstances(instances, nowMs)
      places()
    }
    expect(places()).toEqual(places())
    return policy.view(nowMs).map(({ sessions }) => sessions)
  }

  test.each([3, 10])('gives each of %i instances its share back', (size) => {
    const sessions = restarted({ loadFactor: 1.25 }, size)
    expect(Math.min(...sessions)).toBeGreaterThanOrEqual(66)
    expect(Math.max(...sessions)).toBeLessThanOrEqual(125)
  })

  test('moves no session back without `loadFactor`', () => {
    expect(restarted().at(-1)).toBe(0)
  })

  test.each(['WebSocket', 'request', 'poll'])('moves no session that has an open %s', (kind) => {
    const { policy, instances, send } = gateway({ loadFactor: 1.25 })
    policy.setInstances(instances.slice(1), 0)
    for (const i of range(60)) {
      const { id, identity, session } = send(user(i), 0, kind === 'poll' ? '/socket.io/?EIO=4&sid=a' : '/')
      if (kind === 'WebSocket') policy.sessions.tunnelOpened(identity.key, id)
      if (kind === 'request' && session !== undefined) session.requests += 1
    }
    policy.setInstances(instances, 1)
    expect(range(60).map((i) => send(user(i), 2).id)).not.toContain('w0')
  })
})
