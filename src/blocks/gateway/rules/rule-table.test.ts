import { describe, expect, test } from 'vitest'
import { SeededRandom } from '../../../testing/world/seeded-random.ts'
import type { GatewayRule } from './gateway-rule.ts'
import { placeOf } from './request-place.ts'
import { RuleTable } from './rule-table.ts'

type Asked = Partial<Parameters<RuleTable['match']>[0]>

function nameFor(rules: readonly GatewayRule[], target: string, asked: Asked = {}): string {
  const match = new RuleTable(rules).match({
    method: 'GET',
    headers: { host: 'shop.test' },
    target,
    ...asked,
  })
  return match.kind === 'rule' ? match.rule.service : match.kind
}

describe('the most specific rule wins, whatever the order', () => {
  const rules: readonly GatewayRule[] = [
    { service: 'site' },
    { service: 'orders', path: '/orders' },
    { service: 'archive', path: '/orders/old' },
    { service: 'health', path: '/orders/health', exact: true },
    { service: 'writes', path: '/orders', methods: ['POST', 'PUT'] },
    { service: 'beta', path: '/orders', ifHeaders: { 'X-Beta': 'yes' } },
    { service: 'shop', host: 'shop.example.com', path: '/' },
    { service: 'tenant', host: '*.example.com' },
    { service: 'deep', host: '*.eu.example.com' },
  ]
  const at = (host: string): Asked => ({ headers: { host } })
  const cases: readonly (readonly [string, Asked, string])[] = [
    ['/', {}, 'site'],
    ['/orders', {}, 'orders'],
    ['/orders/', {}, 'orders'],
    ['/orders/7?old=1', {}, 'orders'],
    ['/orders-old', {}, 'site'],
    ['/orders/old/7', {}, 'archive'],
    ['/orders/health', {}, 'health'],
    ['/orders/health/', {}, 'health'],
    ['/orders/health/more', {}, 'orders'],
    ['/orders/7', { method: 'POST' }, 'writes'],
    ['/orders/7', { headers: { 'x-beta': 'yes' } }, 'beta'],
    ['/orders/7', { headers: { 'x-beta': 'no' } }, 'orders'],
    ['/orders', at('shop.example.com'), 'shop'],
    ['/orders', at('SHOP.Example.COM.:8443'), 'shop'],
    ['/orders', at('a.b.example.com'), 'tenant'],
    ['/orders', at('a.eu.example.com'), 'deep'],
    ['/orders', at('example.com'), 'orders'],
    ['*', { method: 'OPTIONS' }, 'site'],
  ]
  test.each(cases)('%s %j', (target, asked, service) => {
    expect(nameFor(rules, target, asked)).toBe(service)
    expect(nameFor(rules.toReversed(), target, asked)).toBe(service)
  })
})

const guarded: readonly GatewayRule[] = [
  { service: 'site' },
  { service: 'admin', path: '/admin' },
  { service: 'inner', host: 'inner.example.com' },
]

test.each([
  '//admin',
  '/./admin',
  '/x/../admin',
  '/%61dmin',
  '/%2e/admin',
  '/x/%2E%2e/admin',
  '/admin/.',
  '/a/b/../../admin?x=/..',
  '///x/..//admin',
])('%s is no way around the rule for /admin', (target) => {
  expect(nameFor(guarded, target)).toBe('admin')
})

test.each([
  '/x/..%2fadmin',
  '/x/..%5Cadmin',
  '/x\\..\\admin',
  '/x/..;/admin',
  '/x%2f../admin',
  '/admin#x',
  '/%zz',
])('%s, which instances read in several ways, is refused', (target) => {
  expect(nameFor(guarded, target)).toBe('ambiguous')
})

test.each(['INNER.example.com', 'inner.example.com.', 'inner.example.com:80', 'Inner.Example.Com.:443'])(
  'the host %s is no way around the rule for inner.example.com',
  (host) => {
    expect(nameFor(guarded, '/', { headers: { host } })).toBe('inner')
  },
)

test('a rule may name letters of any script, encoded or not', () => {
  const rules = [{ service: 'site' }, { service: 'cafe', path: '/café/@me', host: 'bücher.example' }]
  const headers = { host: 'xn--bcher-kva.example' }
  for (const target of ['/caf%C3%A9/@me', '/caf%c3%a9/%40me/x', '/caf\u00c3\u00a9/@me'])
    expect(nameFor(rules, target, { headers })).toBe('cafe')
})

test('an instance gets the path that the rules were compared with, without the prefix if the rule says so', () => {
  const table = new RuleTable([{ service: 'site' }, { service: 'api', path: '/api/v1', stripPrefix: true }])
  const target = (given: string): string => {
    const match = table.match({ method: 'GET', headers: {}, target: given })
    return match.kind === 'rule' ? (match.target ?? given) : match.kind
  }
  expect(target('/a//b/./c%7E?x=//')).toBe('/a/b/c~?x=//')
  expect(target('/api/v1')).toBe('/')
  expect(target('/api/v1?x')).toBe('/?x')
  expect(target('/api//v1/users/a%2Fb/')).toBe('/users/a%2Fb/')
  expect(target('/api/v1x')).toBe('/api/v1x')
})

test('a lone rule for all requests leaves them as they are', () => {
  const match = new RuleTable([{ service: 'site' }]).match({
    method: 'GET',
    headers: {},
    target: '/a//..;/b',
  })
  expect(match).toMatchObject({ kind: 'rule', target: undefined })
})

test.each<readonly [string, readonly GatewayRule[]]>([
  [
    'routes[0] and routes[1]',
    [
      { service: 'a', path: '/x' },
      { service: 'b', path: '/x/' },
    ],
  ],
  [
    'routes[1] and routes[2]',
    [{ service: 'a' }, { service: 'b', host: 'x.test' }, { service: 'c', host: 'X.test.' }],
  ],
  [
    'neither is more specific',
    [
      { service: 'a', methods: ['GET'] },
      { service: 'b', methods: ['HEAD', 'POST'] },
    ],
  ],
  [
    'neither is more specific',
    [
      { service: 'a', ifHeaders: { a: '1' } },
      { service: 'b', ifHeaders: { b: '1' } },
    ],
  ],
])('%s: two rules that could both win are refused', (message, rules) => {
  expect(() => new RuleTable(rules)).toThrow(message)
})

test('rules that never fit the same request may stand side by side', () => {
  const rules = [
    { service: 'a', methods: ['GET'] },
    { service: 'b', methods: ['POST'] },
    { service: 'c', path: '/x', ifHeaders: { tenant: '1' } },
    { service: 'd', path: '/x', ifHeaders: { tenant: '2' } },
  ]
  expect(nameFor(rules, '/x', { headers: { tenant: '2' } })).toBe('d')
  expect(nameFor(rules, '/y', { method: 'POST' })).toBe('b')
  expect(nameFor(rules, '/y', { method: 'PUT' })).toBe('none')
})

test.each<readonly [string, Partial<GatewayRule>]>([
  ['routes[0].host', { host: 'http://shop.test' }],
  ['routes[0].host', { host: 'shop.test:80' }],
  ['routes[0].host', { host: 'a.*.test' }],
  ['routes[0].path', { path: 'orders' }],
  ['routes[0].path', { path: '/orders/*' }],
  ['routes[0].path', { path: '/orders/:id' }],
  ['routes[0].path', { path: '/orders/{id}/items' }],
  ['routes[0].methods', { methods: ['GET /'] }],
  ['routes[0].setRequestHeaders', { setRequestHeaders: { 'Content-Length': '3' } }],
  ['routes[0].setReplyHeaders.x-a', { setReplyHeaders: { 'x-a': 'a\r\nx-b: b' } }],
  ['routes[0].replyTimeout', { replyTimeout: 'soon' }],
])('%s is named when it is wrong: %j', (field, given) => {
  expect(() => new RuleTable([{ service: 'a', ...given }])).toThrow(field)
})

test('what an instance gets is read in one way by the URL parser of browsers and Node.js', () => {
  const random = new SeededRandom(20)
  const parts = [
    '/',
    '/',
    '.',
    '..',
    '%2e',
    '%2E',
    '%2f',
    '%5c',
    '\\',
    ';',
    'a',
    'b',
    '%61',
    '%25',
    ':',
    '@',
    '//',
    'é',
  ]
  let read = 0
  for (let i = 0; i < 20_000; i++) {
    const length = random.integer(1, 9)
    const raw = `/${Array.from({ length }, () => parts[random.integer(0, parts.length - 1)]).join('')}`
    const place = placeOf('x.test', raw)
    if (place === undefined) continue
    read++
    expect(new URL(`http://x.test${place.path}`).pathname, raw).toBe(place.path)
    expect(placeOf('x.test', place.path)?.path, raw).toBe(place.path)
  }
  expect(read).toBeGreaterThan(5_000)
})
