import { expect, test } from 'vitest'
import { checkOptions } from './options.ts'

test.each(['maxConnections', 'connectionsMax'])('%s sets the size of the pool', (name) => {
  expect(checkOptions({ config: {}, [name]: 9 }).source).toMatchObject({ config: { max: 9 } })
  expect(() => checkOptions({ config: {}, [name]: 2 })).toThrow(`${name} is 2`)
})
