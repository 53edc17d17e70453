import { expect, test } from 'vitest'
import { SeededRandom } from '../../testing/world/seeded-random.ts'
import { invalidArgument } from '../contracts/errors.ts'
import { loggedText, loggedValue, looksRandom, maskedPath, maskedText, maskedValue } from './masking.ts'
import { withoutIds } from './without-ids.ts'

const secret = 'qPzLmWxKbTrVnYcHdJfGsAeU'
const token = `${'3f'.repeat(16)}${Buffer.from('refund/A-17').toString('base64url')}`
const digest = 'e3b0c442'.repeat(8)

test.each([
  '/api/v2/payment-intents/1042/line_items',
  '/google.pubsub.v1.Publisher/GetSubscriptionById',
  '/reports/2026-01-05-sales%20summary.csv',
  '/users/1541815603606036480/NOTIFICATION_SETTINGS',
])('the path %s stays readable', (path) => expect(maskedPath(path)).toBe(path))

test.each([
  ['hex', '0123456789abcdef', 32],
  ['base 32', 'abcdefghijklmnopqrstuvwxyz13456789', 26],
  ['base 62', 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789', 24],
  ['base64url', 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_', 22],
])('a thousand secrets in %s all look random', (_, digits, length) => {
  const random = new SeededRandom(1)
  const draw = () => Array.from({ length }, () => digits[random.integer(0, digits.length - 1)]).join('')
  expect(Array.from({ length: 1_000 }, draw).filter((each) => !looksRandom(each))).toEqual([])
})

test.each([
  [`POST https://chat.test/services/T1/${secret}: 404`, 'POST https://chat.test/services/T1/***: 404'],
  ['(see https://ping.test/0b9f4c1e-7a52-4d83-9c6e-5f21a8d7b340).', '(see https://ping.test/***).'],
  [
    'postgres://app:p@ss@db/shop?sslmode=require&password=x',
    'postgres://***@db/shop?sslmode=require&password=***',
  ],
  [`https://files.test/a.png?size=2&s=${secret}#top`, 'https://files.test/a.png?size=2&s=***#top'],
  [`next=%2fapprove%2f${token} and mail-${digest}-${token}`, `next=%2fapprove%*** and mail-${digest}-***`],
  [`Bearer ${secret} was refused`, 'Bearer *** was refused'],
  [`alt_${'0a'.repeat(8)}_${secret}`, '***'],
  [String.raw`{"user":"ada","apiKey": "a\"b","token":7}`, '{"user":"ada","apiKey": "***","token":7}'],
])('%s is masked', (text, masked) => expect(maskedText(text)).toBe(masked))

test.each([
  `sha256:${digest} of job 0b9f4c1e-7a52-4d83-9c6e-5f21a8d7b340`,
  `at run (file:///srv/${secret}/main.js:3:9)`,
  'althing://10.0.0.1:7400,10.0.0.2:7400?shards=profiles',
  'Basic authentication-required',
])('%s is left alone', (text) => expect(maskedText(text)).toBe(text))

test('a long text keeps its start and its end, and says how much is missing', () => {
  const text = loggedText(`start${'x'.repeat(1_000_000)}end`, 448)
  expect(text).toBe(`start${'x'.repeat(295)} [999608 characters left out] ${'x'.repeat(97)}end`)
})

test('fields and settings are masked by their names, and ids only lose tokens', () => {
  const link = `https://shop.test/${secret}`
  const given = {
    values: { webhook: { value: 'https://chat.test/a', layer: 'service' }, limit: { value: 'ten' } },
    changes: [{ key: 'secret', before: { value: 'a' }, after: { value: 'b' } }],
    jobs: [{ id: link, data: link, token: 7 }, { id: token }],
  }
  expect(maskedValue(given)).toEqual({
    values: { webhook: { value: '***', layer: 'service' }, limit: { value: 'ten' } },
    changes: [{ key: 'secret', before: { value: '***' }, after: { value: '***' } }],
    jobs: [{ id: link, data: 'https://shop.test/***', token: 7 }, { id: '***' }],
  })
  expect(given.jobs[1]).toEqual({ id: token })
})

test('an error is copied only if it has something to hide, and keeps its class', () => {
  const plain: Error = new RangeError('no order')
  plain.cause = plain
  expect(loggedValue(plain)).toBe(plain)
  class Headers {
    readonly Authorization = 'Token abc'
  }
  const fields = { config: { headers: new Headers() }, output: new Uint8Array(100_000), status: 401 }
  const cause = new DOMException(`no ${token}`, 'AbortError')
  const logged = loggedValue(Object.assign(new RangeError('refused', { cause }), fields))
  expect(logged).toBeInstanceOf(RangeError)
  expect(logged).toMatchObject({
    message: 'refused',
    status: 401,
    config: { headers: { Authorization: '***' } },
    output: '100000 bytes',
    cause: { name: 'AbortError', message: 'no ***' },
  })
})

test('a refused argument is quoted without its credentials', () => {
  expect(invalidArgument('url', `htp://ada:word@chat.test/${secret}`, 'a URL').message).toBe(
    'url is "htp://***@chat.test/***", but must be a URL',
  )
})

test('a secret in a mount path does not become part of a route, which labels metrics', () => {
  expect(withoutIds(`/hooks/${secret}/payment-notifications`)).toBe('/hooks/:id/payment-notifications')
})
