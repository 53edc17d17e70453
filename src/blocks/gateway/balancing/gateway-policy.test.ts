import { beforeAll, describe, expect, test } from 'vitest'
import type { ProxyRequest } from '../../../core/contracts/http.ts'
import type { ServiceInstance } from '../../discovery/discovery-types.ts'
import { createKeyHash, type KeyHash } from '../../../protocols/ring/key-hash.ts'
import { parseRoutingOptions, type RoutingOptions } from '../gateway-options.ts'
import { type Priority, priorities } from '../admission/load-shedding.ts'
import { GatewayPolicy, type Route, type RouteQuestion } from './gateway-policy.ts'
import { instanceOf } from '../sim/instance-of.ts'

let hash: KeyHash
beforeAll(async () => {
  hash = await createKeyHash()
})

/** A fixed sequence in [0, 1): tests of balance need no secrets. */
function sequence(): { float(): number; integer(): number; bytes(length: number): Uint8Array } {
  let state = 1
  const float = (): number => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0
    return state / 2 ** 32
  }
  return { float, integer: () => 0, bytes: (length: number) => new Uint8Array(length) }
}

function policyOf(instances: readonly ServiceInstance[], options: RoutingOptions = {}): GatewayPolicy {
  const policy = new GatewayPolicy(parseRoutingOptions(options), { hash, random: sequence(), nowMs: 0 })
  policy.setInstances(instances, 0)
  return policy
}

function questionOf(user: string, changes: Partial<RouteQuestion> = {}): RouteQuestion {
  return {
    identity: { kind: 'user', key: `user:${user}`, address: '' },
    isUpgrade: false,
    failedIds: new Set(),
    keepSession: false,
    ...changes,
  }
}

function send(policy: GatewayPolicy, question: RouteQuestion, nowMs = 0): Route {
  const route = policy.route(question, nowMs)
  policy.commit(question, route, nowMs)
  return route
}

function sendTo(policy: GatewayPolicy, user: string, nowMs = 0): string {
  const route = send(policy, questionOf(user), nowMs)
  return route.kind === 'to' ? route.instance.id : route.cause
}

/** The length of an ejection: shorter than this by a random part, up to a fifth. */
function upTo(ms: number): unknown {
  return {
    asymmetricMatch: (given: unknown) => typeof given === 'number' && given > 0.8 * ms && given <= ms,
    toString: () => `0.8 to 1 times ${ms}`,
  }
}

const users = Array.from({ length: 600 }, (_, i) => `u${i}`)
const abc = (): ServiceInstance[] => [instanceOf('a'), instanceOf('b'), instanceOf('c')]
const without = (id: string): ServiceInstance[] => abc().filter((instance) => instance.id !== id)
const withA = (changes: Partial<ServiceInstance>): ServiceInstance[] => [
  instanceOf('a', changes),
  instanceOf('b'),
  instanceOf('c'),
]
const unhealthy = { state: 'unhealthy', flapping: false, results: [] } as const

function placements(policy: GatewayPolicy, nowMs = 0): Map<string, string> {
  return new Map(users.map((user) => [user, sendTo(policy, user, nowMs)]))
}

function movedUsers(before: Map<string, string>, after: Map<string, string>): string[] {
  return users.filter((user) => before.get(user) !== after.get(user))
}

describe('sessions', () => {
  test.each<[string, ServiceInstance[]]>([
    ['its death', without('a')],
    ['its illness', withA({ health: unhealthy })],
    ['its draining', withA({ state: 'draining' })],
  ])('%s moves only the sessions of that instance, to several others', (_title, later) => {
    const policy = policyOf(abc())
    const before = placements(policy)
    policy.setInstances(later, 0)
    const after = placements(policy)
    const moved = movedUsers(before, after)
    expect(moved).toEqual(users.filter((user) => before.get(user) === 'a'))
    expect(new Set(moved.map((user) => after.get(user)))).toEqual(new Set(['b', 'c']))
  })

  test('an instance that joins takes new clients only', () => {
    const policy = policyOf(abc())
    const before = placements(policy)
    policy.setInstances([...abc(), instanceOf('d')], 0)
    expect(movedUsers(before, placements(policy))).toEqual([])
    const newcomers = Array.from({ length: 400 }, (_, i) => sendTo(policy, `new${i}`))
    expect(newcomers.filter((id) => id === 'd').length).toBeGreaterThan(50)
  })

  test('two gateways that share nothing agree on every client', () => {
    expect(placements(policyOf(abc()))).toEqual(placements(policyOf(abc().reverse())))
  })

  test('a session that moved stays where it went when its first instance comes back', () => {
    const policy = policyOf(abc())
    placements(policy)
    policy.setInstances(without('a'), 0)
    const moved = placements(policy)
    policy.setInstances(abc(), 0)
    expect(movedUsers(moved, placements(policy))).toEqual([])
  })

  test('a move says from where and why', () => {
    const policy = policyOf([instanceOf('a')])
    send(policy, questionOf('u'))
    policy.setInstances([instanceOf('b')], 0)
    expect(send(policy, questionOf('u'))).toMatchObject({
      reason: 'moved',
      instance: { id: 'b' },
      movedFrom: { instanceId: 'a', cause: 'gone' },
    })
    expect(send(policy, questionOf('u'))).toMatchObject({ reason: 'session', instance: { id: 'b' } })
  })

  test('a draining instance keeps a session that holds a tunnel, and gets no new tunnel', () => {
    const policy = policyOf([instanceOf('a')])
    send(policy, questionOf('u'))
    policy.sessions.tunnelOpened('user:u', 'a')
    policy.setInstances([instanceOf('a', { state: 'draining' }), instanceOf('b')], 0)
    expect(sendTo(policy, 'u')).toBe('a')
    expect(sendTo(policy, 'someone else')).toBe('b')
    expect(send(policy, questionOf('u', { isUpgrade: true }))).toMatchObject({
      instance: { id: 'b' },
      movedFrom: { instanceId: 'a', cause: 'draining' },
    })
  })

  test('a session is forgotten after its idle time, unless it holds a tunnel', () => {
    const policy = policyOf(abc(), { sessionIdle: 1_000 })
    sendTo(policy, 'idle')
    sendTo(policy, 'held')
    policy.sessions.tunnelOpened('user:held', policy.sessions.find('user:held', 0)?.instanceId ?? '')
    expect(policy.route(questionOf('idle'), 1_000)).toMatchObject({ reason: 'session' })
    expect(policy.route(questionOf('idle'), 1_001)).toMatchObject({ reason: 'balanced' })
    expect(policy.route(questionOf('held'), 50_000)).toMatchObject({ reason: 'session' })
  })

  test('the end of a tunnel from before the session moved away and back is not taken for that of a later one', () => {
    const { sessions } = policyOf(abc(), { sessionIdle: 1_000 })
    sessions.bind('user:1', 'a', 0)
    const first = sessions.tunnelOpened('user:1', 'a')
    sessions.bind('user:1', 'b', 0)
    sessions.bind('user:1', 'a', 0)
    sessions.tunnelOpened('user:1', 'a')
    sessions.tunnelClosed(first, 0)
    expect(sessions.find('user:1', 50_000)).toMatchObject({ instanceId: 'a', tunnels: 1 })
  })

  test('past the bound the session used least recently is forgotten', () => {
    const policy = policyOf(abc(), { maxSessions: 3 })
    for (const user of ['w', 'x', 'y']) sendTo(policy, user)
    sendTo(policy, 'w')
    sendTo(policy, 'z')
    expect(policy.sessions.size).toBe(3)
    const known = ['w', 'x', 'y', 'z'].filter((user) => policy.sessions.find(`user:${user}`, 0) !== undefined)
    expect(known).toEqual(['w', 'y', 'z'])
    const counted = ['a', 'b', 'c'].reduce((sum, id) => sum + policy.sessions.countOn(id), 0)
    expect(counted).toBe(3)
  })

  test('a failure that leaves the instance in doubt moves the request, not the session', () => {
    const policy = policyOf(abc())
    const home = sendTo(policy, 'u')
    const retry = questionOf('u', { failedIds: new Set([home]), keepSession: true })
    expect(send(policy, retry)).toMatchObject({ movedFrom: { instanceId: home, cause: 'failed' } })
    expect(sendTo(policy, 'u')).toBe(home)
    send(policy, { ...retry, keepSession: false })
    expect(sendTo(policy, 'u')).not.toBe(home)
  })

  test('an instance at its bound is passed over for the one request', () => {
    const policy = policyOf(abc(), { maxRequestsPerInstance: 1 })
    const home = sendTo(policy, 'u')
    policy.count(home, 'requests', 1)
    expect(send(policy, questionOf('u'))).toMatchObject({ movedFrom: { instanceId: home, cause: 'full' } })
    policy.count(home, 'requests', -1)
    expect(sendTo(policy, 'u')).toBe(home)
  })
})

describe('who is asked', () => {
  test.each<[string, ServiceInstance[], string]>([
    ['nobody is registered', [], 'no-instances'],
    [
      'all are draining',
      abc().map((i) => ({ ...i, state: 'draining' as const })),
      'all-draining-or-unhealthy',
    ],
    [
      'none has said yet that it is ready',
      abc().map((i) => ({ ...i, health: { ...unhealthy, state: 'unknown' as const } })),
      'all-draining-or-unhealthy',
    ],
    ['all have weight 0', abc().map((i) => ({ ...i, weight: 0 })), 'all-draining-or-unhealthy'],
  ])('none when %s', (_title, instances, cause) => {
    expect(policyOf(instances).route(questionOf('u'), 0)).toEqual({ kind: 'none', cause })
  })

  test('the instances that are there, when checks find all of them unhealthy; sessions stay', () => {
    const policy = policyOf(abc(), { slowStart: '10s' })
    const before = placements(policy)
    const sick = abc().map((instance) => ({ ...instance, health: unhealthy }))
    policy.setInstances(sick, 0)
    expect(placements(policy)).toEqual(before)
    expect(send(policy, questionOf('somebody new'))).toMatchObject({ kind: 'to', reason: 'panic' })
    policy.setInstances(abc(), 0)
    expect(placements(policy)).toEqual(before)
    expect(policy.view(0).map(({ startShare }) => startShare)).toEqual([undefined, undefined, undefined])
  })

  test('none when the request has failed everywhere, or all are at their bound', () => {
    const policy = policyOf(abc(), { maxRequestsPerInstance: 1 })
    const failedIds = new Set(['a', 'b', 'c'])
    expect(policy.route(questionOf('u', { failedIds }), 0)).toEqual({ kind: 'none', cause: 'all-failed' })
    for (const id of failedIds) policy.count(id, 'requests', 1)
    expect(policy.route(questionOf('u'), 0)).toEqual({ kind: 'none', cause: 'all-full' })
  })

  test('weights are honoured by the ring', () => {
    const policy = policyOf([instanceOf('a', { weight: 300 }), instanceOf('b', { weight: 100 })])
    const onA = [...placements(policy).values()].filter((id) => id === 'a').length
    expect(onA / users.length).toBeGreaterThan(0.65)
    expect(onA / users.length).toBeLessThan(0.85)
  })
})

describe('ejection', () => {
  test('a refused connection ejects at once; its sessions move, others do not; it comes back after its time', () => {
    const policy = policyOf(abc(), { ejectFor: 1_000 })
    const before = placements(policy)
    expect(policy.record('a', 'refused', 'connect ECONNREFUSED', 0)).toBe(true)
    const after = placements(policy)
    expect(movedUsers(before, after)).toEqual(users.filter((user) => before.get(user) === 'a'))
    expect(policy.view(0).find(({ id }) => id === 'a')).toMatchObject({
      state: 'ejected',
      ejectedForMs: upTo(1_000),
      ejectionCause: 'connect ECONNREFUSED',
    })
    expect(policy.view(1_000).find(({ id }) => id === 'a')?.state).toBe('up')
  })

  test('five failures in a row eject; a success between them starts the count anew', () => {
    const policy = policyOf(abc())
    for (let i = 0; i < 4; i++) expect(policy.record('a', 'failure', 'reset', 0)).toBe(false)
    policy.record('a', 'success', '', 0)
    for (let i = 0; i < 4; i++) expect(policy.record('a', 'failure', 'reset', 0)).toBe(false)
    expect(policy.record('a', 'failure', 'reset', 0)).toBe(true)
  })

  test('each ejection soon after another is twice as long, up to a bound, and a healthy time forgives', () => {
    const policy = policyOf(abc(), { ejectFor: 1_000, maxEjectFor: 3_000 })
    const lengths: number[] = []
    let nowMs = 0
    for (let i = 0; i < 4; i++) {
      policy.record('a', 'refused', 'x', nowMs)
      const length = policy.view(nowMs)[0]?.ejectedForMs ?? 0
      lengths.push(length)
      nowMs += length
    }
    expect(lengths).toEqual([1_000, 2_000, 3_000, 3_000].map(upTo))
    policy.record('a', 'success', '', nowMs + 3_001)
    policy.record('a', 'refused', 'x', nowMs + 3_002)
    expect(policy.view(nowMs + 3_002)[0]?.ejectedForMs).toEqual(upTo(1_000))
  })

  test('a new registration of the same id starts with a clean record', () => {
    const policy = policyOf(abc())
    policy.record('a', 'refused', 'x', 0)
    policy.setInstances(withA({ weight: 200 }), 0)
    expect(policy.view(0)[0]?.state).toBe('ejected')
    policy.setInstances(withA({ registrationRevision: 2 }), 0)
    expect(policy.view(0)[0]?.state).toBe('up')
  })

  test('no more than the share is ejected, and never the last', () => {
    const policy = policyOf(abc(), { maxEjectShare: 1 })
    expect(['a', 'b', 'c'].map((id) => policy.record(id, 'refused', 'x', 0))).toEqual([true, true, false])
    const half = policyOf(abc())
    expect(['a', 'b', 'c'].map((id) => half.record(id, 'refused', 'x', 0))).toEqual([true, false, false])
    expect(policyOf([instanceOf('a')]).record('a', 'refused', 'x', 0)).toBe(false)
  })

  test('when only ejected instances are left they are used all the same, and the route says so', () => {
    const policy = policyOf([instanceOf('a'), instanceOf('b')])
    policy.record('a', 'refused', 'x', 0)
    policy.setInstances([instanceOf('a'), instanceOf('b', { state: 'draining' })], 0)
    expect(policy.route(questionOf('u'), 0)).toMatchObject({ reason: 'panic', instance: { id: 'a' } })
  })
})

describe('balancers', () => {
  const sent = (policy: GatewayPolicy, count: number): Record<string, number> => {
    const shares: Record<string, number> = {}
    for (let i = 0; i < count; i++) {
      const id = sendTo(policy, 'same client')
      shares[id] = (shares[id] ?? 0) + 1
      policy.count(id, 'requests', 1)
    }
    return shares
  }

  test('round robin goes round, smoothly by weight', () => {
    const policy = policyOf([instanceOf('a', { weight: 300 }), instanceOf('b')], { balancer: 'round-robin' })
    expect(Array.from({ length: 8 }, () => sendTo(policy, 'u')).join('')).toBe('aabaaaba')
  })

  test('random follows the weights', () => {
    const policy = policyOf([instanceOf('a', { weight: 300 }), instanceOf('b')], { balancer: 'random' })
    const { a = 0, b = 0 } = sent(policy, 2_000)
    expect(a / (a + b)).toBeCloseTo(0.75, 1)
  })

  test('least connections keeps loads equal', () => {
    expect(sent(policyOf(abc(), { balancer: 'least-connections' }), 300)).toEqual({ a: 100, b: 100, c: 100 })
  })

  test('two choices keeps loads closer together than random', () => {
    const spread = (balancer: 'two-choices' | 'random'): number => {
      const loads = Object.values(sent(policyOf(abc(), { balancer }), 3_000))
      return Math.max(...loads) - Math.min(...loads)
    }
    expect(spread('two-choices')).toBeLessThan(10)
    expect(spread('random')).toBeGreaterThan(10)
  })

  test('consistent hashing with a load factor bounds the sessions of each instance', () => {
    const policy = policyOf(abc(), { loadFactor: 1.05 })
    placements(policy)
    for (const id of ['a', 'b', 'c']) expect(policy.sessions.countOn(id)).toBeLessThanOrEqual(211)
    expect(policy.sessions.size).toBe(600)
  })

  test('with sticky off, a client goes wherever the balancer says', () => {
    expect(new Set(users.map(() => sendTo(policyOf(abc(), { balancer: 'round-robin' }), 'u'))).size).toBe(1)
    const policy = policyOf(abc(), { balancer: 'round-robin' })
    expect(new Set(users.map(() => sendTo(policy, 'u')))).toEqual(new Set(['a', 'b', 'c']))
    const sticky = policyOf(abc(), { balancer: 'round-robin', sticky: true })
    expect(new Set(users.map(() => sendTo(sticky, 'u'))).size).toBe(1)
  })
})

describe('an instance that hangs', () => {
  const hung = (options: RoutingOptions = {}): GatewayPolicy => {
    const policy = policyOf(abc(), { hangAfter: '2s', ...options })
    for (let i = 0; i < 5; i++) policy.sent('a', i * 100)
    return policy
  }

  test('is ejected when it leaves several requests without a reply, and given another try later', () => {
    const policy = hung()
    expect(policy.ejectSilent(2_399)).toEqual([])
    expect(policy.ejectSilent(2_600)).toMatchObject([
      { instance: { id: 'a' }, cause: 'no reply for 2000 ms' },
    ])
    expect(policy.view(2_600)[0]).toMatchObject({ state: 'ejected', ejectionCause: 'no reply for 2000 ms' })
    expect(policy.ejectSilent(9_000)).toEqual([])
    expect(policy.view(9_000)[0]?.state).toBe('up')
  })

  test('is not ejected again for a silence from before its return', () => {
    const failed = hung()
    failed.record('a', 'refused', 'x', 500)
    expect(failed.ejectSilent(9_000)).toEqual([])
    const askedMeanwhile = hung()
    askedMeanwhile.ejectSilent(2_600)
    for (let i = 0; i < 5; i++) askedMeanwhile.sent('a', 2_700)
    expect([5_000, 9_000].flatMap((nowMs) => askedMeanwhile.ejectSilent(nowMs))).toEqual([])
    const restarted = hung()
    restarted.setInstances(withA({ registrationRevision: 99 }), 1_000)
    expect(restarted.ejectSilent(2_600)).toEqual([])
  })

  test('is not taken for one that replies to some, or whose clients leave early', () => {
    const replying = hung()
    replying.settled('a', { sentMs: 0, outcome: 'replied', tellsLatency: true }, 1_000)
    replying.sent('a', 1_500)
    expect(replying.ejectSilent(2_600)).toEqual([])
    expect(replying.ejectSilent(3_600)).toHaveLength(1)
    const abandoned = hung()
    abandoned.settled('a', { sentMs: 400, outcome: 'abandoned', tellsLatency: true }, 1_000)
    expect(abandoned.ejectSilent(60_000)).toEqual([])
  })

  test('is noticed too when hedged requests are answered elsewhere', () => {
    const policy = policyOf(abc(), { hangAfter: '2s' })
    for (let i = 0; i < 5; i++) {
      policy.sent('a', i * 100)
      policy.settled('a', { sentMs: i * 100, outcome: 'overtaken', tellsLatency: true }, i * 100 + 50)
    }
    expect(policy.ejectSilent(2_600)).toHaveLength(1)
  })

  test('stays when it is the last, and when nobody asked for this', () => {
    const policy = policyOf([instanceOf('a')], { hangAfter: '2s' })
    for (let i = 0; i < 9; i++) policy.sent('a', 0)
    expect(policy.ejectSilent(60_000)).toEqual([])
    expect(hung({ hangAfter: undefined }).ejectSilent(60_000)).toEqual([])
  })
})

describe('health', () => {
  test('one failure is enough right after an ejection', () => {
    const policy = policyOf(abc(), { ejectFor: 1_000 })
    policy.record('a', 'refused', 'x', 0)
    expect(policy.record('a', 'failure', 'reset', 1_001)).toBe(true)
    expect(policy.view(1_001)[0]?.ejectedForMs).toEqual(upTo(2_000))
    policy.record('a', 'success', '', 5_000)
    expect(policy.record('a', 'failure', 'reset', 5_001)).toBe(false)
  })

  test('gateways that eject an instance at one moment take it back at different ones', () => {
    const random = sequence()
    const ends = Array.from({ length: 20 }, () => {
      const policy = new GatewayPolicy(parseRoutingOptions({}), { hash, random, nowMs: 0 })
      policy.setInstances(abc(), 0)
      policy.record('a', 'refused', 'x', 0)
      return policy.view(0)[0]?.ejectedForMs ?? 0
    })
    expect(Math.max(...ends) - Math.min(...ends)).toBeGreaterThan(500)
  })

  test('an instance that active checks find well again is back at once', () => {
    const policy = policyOf(abc())
    policy.record('a', 'refused', 'x', 0)
    policy.setInstances(withA({ health: unhealthy }), 100)
    policy.setInstances(abc(), 200)
    expect(policy.view(200)[0]?.state).toBe('up')
  })
})

describe('slow start', () => {
  const four = (): ServiceInstance[] => [...abc(), instanceOf('d')]
  /** Of new sessions, while 60 requests are under way. */
  const shareOfD = (policy: GatewayPolicy, nowMs: number): number => {
    const underWay: string[] = []
    const ids = users.map((user) => {
      const id = sendTo(policy, `${nowMs} ${user}`, nowMs)
      policy.count(id, 'requests', 1)
      underWay.push(id)
      if (underWay.length > 60) policy.count(underWay.shift() as string, 'requests', -1)
      return id
    })
    for (const id of underWay) policy.count(id, 'requests', -1)
    return ids.filter((id) => id === 'd').length / users.length
  }

  test.each<RoutingOptions>([
    { balancer: 'consistent-hash' },
    { balancer: 'round-robin' },
    { balancer: 'random' },
    { balancer: 'least-connections' },
    { balancer: 'two-choices' },
    { balancer: 'least-latency' },
  ])('%o: an instance that joins is given more and more new sessions', (options) => {
    const policy = policyOf(abc(), { ...options, slowStart: '10s' })
    policy.setInstances(four(), 1_000)
    const shares = [1_000, 6_000, 11_000].map((nowMs) => shareOfD(policy, nowMs))
    expect(shares[0]).toBeLessThan(0.08)
    expect(shares[1]).toBeGreaterThan(shares[0] as number)
    expect(shares[2]).toBeGreaterThan(0.17)
    expect(policy.view(6_000)[3]).toMatchObject({ id: 'd', startShare: 0.5 })
  })

  test('sessions that it has stay, and instances that were there first start at once', () => {
    const policy = policyOf(abc(), { slowStart: '10s', ejectFor: '1s' })
    const before = placements(policy)
    expect(new Set(before.values()).size).toBe(3)
    policy.record('a', 'refused', 'x', 0)
    const onB = users.filter((user) => before.get(user) === 'b')
    expect(policy.view(1_000)[0]).toMatchObject({ state: 'up', startShare: 0.1 })
    expect(onB.filter((user) => sendTo(policy, user, 1_000) !== 'b')).toEqual([])
  })

  test('a service whose instances are all new is served all the same', () => {
    const policy = policyOf([instanceOf('a')], { slowStart: '10s' })
    policy.setInstances([instanceOf('b'), instanceOf('c')], 0)
    expect(new Set(placements(policy).values())).toEqual(new Set(['b', 'c']))
  })
})

describe('who the client is', () => {
  const request = (headers: Record<string, string>, remoteAddress = '10.1.1.1'): ProxyRequest => ({
    method: 'GET',
    target: '/',
    headers,
    remoteAddress,
    isUpgrade: false,
  })

  test('with ip-hash its trusted address, whoever the user is', () => {
    const policy = policyOf(abc(), { balancer: 'ip-hash', trustedProxies: ['10.0.0.0/8'] })
    const seen = request({ 'x-user-id': '42', 'x-forwarded-for': '198.51.100.7' })
    expect(policy.identify(seen, 0)).toMatchObject({ kind: 'address', key: 'address:198.51.100.7' })
    expect(policy.config.sticky).toBe(true)
  })

  test('its cookie where nothing else names it, and the cookie leads to its instance', () => {
    const options = { cookie: { secrets: ['a secret of gateways'] } }
    const policy = policyOf(abc(), options)
    expect(policy.identify(request({ 'x-user-id': '42' }), 0).kind).toBe('user')
    const identity = policy.identify(request({}), 0)
    const cookie = policy.cookieFor(request({}), identity, 'b', 0)?.split(';', 1)[0] ?? ''
    const other = policyOf([...abc(), instanceOf('d'), instanceOf('e')], options)
    const known = other.identify(request({ cookie }), 0)
    expect(known.key).toBe(identity.key)
    const question = { ...questionOf(''), identity: known }
    expect(send(other, question)).toMatchObject({ reason: 'cookie', instance: { id: 'b' } })
    expect(send(other, question)).toMatchObject({ reason: 'session', instance: { id: 'b' } })
    const detour = { ...question, failedIds: new Set(['b']), keepSession: true }
    const elsewhere = send(other, detour)
    expect(elsewhere).toMatchObject({ movedFrom: { instanceId: 'b', cause: 'failed' } })
    expect(other.cookieFor(request({ cookie }), known, 'c', 0)).toBeUndefined()
    other.setInstances([instanceOf('a')], 0)
    expect(send(other, question)).toMatchObject({ reason: 'moved', movedFrom: { instanceId: 'b' } })
  })
})

describe('admission', () => {
  const request = (headers: Record<string, string> = {}, remoteAddress = '10.1.1.1'): ProxyRequest => ({
    method: 'GET',
    target: '/',
    headers,
    remoteAddress,
    isUpgrade: false,
  })
  const admit = (policy: GatewayPolicy, asked: ProxyRequest, requests: number, rule?: Priority): string => {
    const identity = policy.identify(asked, 0)
    const admission = policy.admission.admit(asked, identity, { requests, tunnels: 0 }, 0, rule)
    return admission.kind === 'admitted' ? admission.priority : `${admission.status} ${admission.cause}`
  }

  test('as the gateway fills up, the lowest priority is refused first and the highest last', () => {
    const policy = policyOf(abc(), { maxRequests: 100 })
    const admitted = (requests: number): string[] =>
      priorities.filter((priority) => admit(policy, request(), requests, priority) === priority)
    expect(admitted(79)).toEqual(['low', 'normal', 'high', 'critical'])
    expect(admitted(80)).toEqual(['normal', 'high', 'critical'])
    expect(admitted(100)).toEqual(['high', 'critical'])
    expect(admitted(110)).toEqual(['critical'])
    expect(admitted(120)).toEqual([])
  })

  test('an instance that fills up takes the highest priority last too', () => {
    const policy = policyOf([instanceOf('a')], { maxRequestsPerInstance: 10 })
    for (let i = 0; i < 10; i++) policy.count('a', 'requests', 1)
    expect(policy.route(questionOf('u'), 0)).toEqual({ kind: 'none', cause: 'all-full' })
    expect(policy.route(questionOf('u', { priority: 'high' }), 0)).toMatchObject({ kind: 'to' })
  })

  test('a priority is that of the function, the trusted field, the rule, or the service, in this order', () => {
    const policy = policyOf(abc(), {
      priority: 'low',
      priorityHeader: 'x-priority',
      trustedProxies: ['10.0.0.0/8'],
      priorityOf: ({ target }) => (target === '/health' ? 'critical' : undefined),
    })
    const marked = { 'x-priority': 'high' }
    expect(admit(policy, { ...request(marked), target: '/health' }, 0, 'normal')).toBe('critical')
    expect(admit(policy, request(marked), 0, 'normal')).toBe('high')
    expect(admit(policy, request(marked, '198.51.100.7'), 0, 'normal')).toBe('normal')
    expect(admit(policy, request({ 'x-priority': 'huge' }), 0)).toBe('low')
  })

  test('a client cannot get around its limits with other ids', () => {
    const policy = policyOf(abc(), {
      maxClientRequests: 1,
      userOf: ({ headers }) => headers['x-proven'] as string,
    })
    expect(admit(policy, request({ 'x-user-id': '1' }), 0)).toBe('normal')
    expect(admit(policy, request({ 'x-user-id': '2' }), 0)).toBe('429 client-requests')
    expect(admit(policy, request({ 'x-proven': '3' }), 0)).toBe('normal')
    expect(admit(policy, request({}, '10.1.1.2'), 0)).toBe('normal')
  })
})

test('options change while sessions, loads and ejections stay', () => {
  const policy = policyOf(abc(), { ejectFor: '60s', maxRequestsPerInstance: 1 })
  const before = placements(policy)
  policy.record('a', 'refused', 'x', 0)
  policy.count('b', 'requests', 1)
  policy.reconfigure(
    parseRoutingOptions({ balancer: 'round-robin', sticky: true, maxRequestsPerInstance: 2 }),
  )
  const after = placements(policy, 1)
  expect(movedUsers(before, after)).toEqual(users.filter((user) => before.get(user) === 'a'))
  expect(policy.view(1)).toMatchObject([{ id: 'a', state: 'ejected' }, { id: 'b', requests: 1 }, { id: 'c' }])
})

describe('options', () => {
  test.each<[string, RoutingOptions]>([
    ['balancer', { balancer: 'best' as 'random' }],
    ['loadFactor', { loadFactor: 1 }],
    ['userHeader', { userHeader: 'X-User' }],
    ['maxAttempts', { maxAttempts: 0 }],
    ['retryRatio', { retryRatio: 2 }],
    ['ejectFor', { ejectFor: 'soon' }],
    ['maxSessions', { maxSessions: 0.5 }],
    ['routeHeaders', { routeHeaders: 'all' as 'node' }],
    ['slowStart', { slowStart: 'soon' }],
    ['hangAfter', { hangAfter: 0 }],
    ['priority', { priority: 'urgent' as 'high' }],
    ['priorityHeader', { priorityHeader: 'X-Priority' }],
    ['latencyTarget', { latencyTarget: -1 }],
    ['maxClientRequests', { maxClientRequests: 0 }],
    ['clientRequestsPerSecond', { clientRequestsPerSecond: 0 }],
    ['clientBurst', { clientBurst: 1.5 }],
    ['maxClientTunnels', { maxClientTunnels: -1 }],
    ['sticky', { sticky: 'false' as never }],
    ['cookie.secrets', { cookie: { secrets: [] } }],
    ['token', { token: {} }],
  ])('%s out of its bounds is refused by name', (field, options) => {
    expect(() => parseRoutingOptions(options)).toThrow(
      expect.objectContaining({ code: 'invalid-argument', details: { field } }),
    )
  })

  test('the budget pays for a share of the requests, and for a few a second', () => {
    const { retries } = policyOf(abc(), { retryRatio: 0.5, retriesPerSecondMin: 1 })
    expect(retries.tryWithdraw(0)).toBe(true)
    expect(retries.tryWithdraw(0)).toBe(false)
    for (let i = 0; i < 4; i++) retries.deposit()
    expect([1, 2, 3].map(() => retries.tryWithdraw(0))).toEqual([true, true, false])
    expect(retries.tryWithdraw(1_000)).toBe(true)
    expect(retries.tryWithdraw(1_000)).toBe(false)
  })
})
