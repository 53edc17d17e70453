import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { expect, test } from 'vitest'
import { type TracedOperation, operationsChannel, traceMethods } from './tracing.ts'

class OperationContext {
  give<T>(thing: T): T {
    return thing
  }

  refuse(_names: readonly string[]): never {
    throw new Error('no')
  }
}

test('the caller gets the very promise of the method, whether somebody listens or not', async () => {
  traceMethods('desks', OperationContext)
  traceMethods('desks', OperationContext)
  const ended: string[] = []
  const listener = (message: unknown): void => {
    const { name, subject, outcome, error } = message as TracedOperation
    if (outcome !== undefined) ended.push(`${name} ${subject} ${outcome} ${String(error)}`)
  }
  const context = new OperationContext()
  const promise = Promise.resolve(1)
  expect(context.give(promise)).toBe(promise)
  subscribe(operationsChannel, listener)
  try {
    expect(context.give(promise)).toBe(promise)
    expect(() => context.refuse(['a', 'b'])).toThrowError('no')
    expect(ended).toEqual(['althing.desks.refuse a, b failed Error: no'])
    await promise
    expect(ended).toHaveLength(2)
  } finally {
    unsubscribe(operationsChannel, listener)
  }
})
