import { runInNewContext } from 'node:vm'
import { expect, test } from 'vitest'
import { jsonValue } from '../schemas/json-value.ts'
import { errorText } from './error-text.ts'
import { failureText } from './failure-text.ts'

test('an error of another realm keeps its message and its cause', () => {
  const error: unknown = runInNewContext("new Error('fetch failed', { cause: new Error('refused') })")
  expect([errorText(error), failureText(error)]).toEqual(['fetch failed', 'fetch failed: refused'])
})

test('an object literal of another realm is a JSON value', () => {
  expect(jsonValue('values', runInNewContext('({ pool: { sizes: [1] } })'))).toStrictEqual({
    pool: { sizes: [1] },
  })
})

test.each(['new Map()', 'new (class Pool {})()', 'Object.create(Object.create(null))'])(
  '%s is none',
  (code) => {
    expect(() => jsonValue('values', runInNewContext(code))).toThrow('a JSON value')
  },
)
