import { expect, test } from 'vitest'
import { checkOptions } from './options.ts'

test('maxConnections sets the size of the pool, and leaves one connection for renewals', () => {
  expect(checkOptions({ config: {} }).source).toMatchObject({ config: { max: 3 } })
  expect(checkOptions({ config: {}, maxConnections: 9 }).source).toMatchObject({ config: { max: 8 } })
  expect(() => checkOptions({ config: {}, maxConnections: 2 })).toThrow('maxConnections is 2')
})

test('an unknown option is refused', () => {
  const options = { config: {}, connectionsMax: 20 }
  expect(() => checkOptions(options)).toThrow('connectionsMax is not an option')
})
