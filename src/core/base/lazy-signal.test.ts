import { expect, test } from 'vitest'
import { LazySignal } from './lazy-signal.ts'

test('tells its owner first, then the listeners of its signal, once', () => {
  const heard: string[] = []
  const lazy = new LazySignal()
  lazy.listen((reason) => heard.push(`owner ${String(reason)}`))
  lazy.signal.addEventListener('abort', () => heard.push(`listener ${String(lazy.signal.reason)}`))
  lazy.abort('a')
  lazy.abort('b')
  expect(heard).toEqual(['owner a', 'listener a'])
})

test('has fired for those who ask late', () => {
  const lazy = new LazySignal()
  lazy.abort('a')
  const heard: unknown[] = []
  lazy.listen((reason) => heard.push(reason))
  expect(heard).toEqual(['a'])
  expect(lazy.signal).toMatchObject({ aborted: true, reason: 'a' })
})
