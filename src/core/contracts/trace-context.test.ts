import { expect, test } from 'vitest'
import {
  parseBaggage,
  parseTraceparent,
  parseTracestate,
  traceContextIn,
  traceHeaders,
} from './trace-context.ts'

const traceId = '4bf92f3577b34da6a3ce929d0e0e4736'
const spanId = '00f067aa0ba902b7'
const parent = `00-${traceId}-${spanId}-01`

test('reads the place of an operation, also of later versions', () => {
  expect(parseTraceparent(parent)).toEqual({ traceId, spanId, flags: 1 })
  expect(parseTraceparent(`cc-${traceId}-${spanId}-01-what-comes`)).toEqual({ traceId, spanId, flags: 1 })
})

test.each([
  '',
  `ff-${traceId}-${spanId}-01`,
  `${parent}-more`,
  `00-${'0'.repeat(32)}-${spanId}-01`,
  `00-${traceId}-${'0'.repeat(16)}-01`,
  `00-${traceId.toUpperCase()}-${spanId}-01`,
  `${parent},${parent}`,
])('begins anew where it gets %j', (text) => {
  expect(parseTraceparent(text)).toBeUndefined()
})

test('a state that breaks a rule is void as a whole', () => {
  expect(parseTracestate('a=1 ,\t b@c=2,,')).toBe('a=1,b@c=2')
  for (const wrong of ['', 'A=1', 'a=1,b', 'a=1,=2', `a=${'x'.repeat(257)}`, 'a=b=c'])
    expect(parseTracestate(wrong)).toBeUndefined()
  expect(parseTracestate(Array.from({ length: 33 }, (_, i) => `k${i}=1`).join(','))).toBeUndefined()
})

test('a state full of blanks does not hold the process up', () => {
  expect(parseTracestate(`a=1${' '.repeat(4_000_000)}2`)).toBeUndefined()
})

test('what comes with a request goes out with those that it leads to', () => {
  const headers = { traceparent: parent, tracestate: 'a=1', baggage: 'user=ada%20l' }
  expect(traceHeaders(traceContextIn(headers))).toEqual(headers)
  expect(traceHeaders(traceContextIn({ baggage: 'user=ada' }))).toEqual({})
})

test('reads baggage, and leaves out what is not of its form', () => {
  const entries = parseBaggage('user=ada%20l;secret=1, plan = gold ,wrong,=1,half=%')
  expect([...entries]).toEqual([
    ['user', 'ada l'],
    ['plan', 'gold'],
  ])
})
