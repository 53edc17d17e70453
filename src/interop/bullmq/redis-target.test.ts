import { expect, test } from 'vitest'
import { targetOf } from './redis-target.ts'

test('tls and a password beside a URL apply, unless the URL has its own', () => {
  expect(targetOf({ url: 'redis://cache:6379', tls: {}, password: 'p@ss' })).toEqual({
    url: 'rediss://:p%40ss@cache:6379',
  })
  expect(targetOf({ url: 'redis://:own@cache/1', password: 'other', db: 2 })).toEqual({
    url: 'redis://:own@cache/1',
  })
})

test('a database beside a URL without one is refused', () => {
  expect(() => targetOf({ url: 'redis://cache', db: 2 })).toThrow('db beside connection.url')
})
