import { expect, test } from 'vitest'
import { jsonFrom } from './operation-fields.ts'

test('JSON is read as Windows saves it, and a mistake is named', () => {
  expect(jsonFrom('data', '\uFEFF{"to":"Zoë"}\r\n')).toEqual({ to: 'Zoë' })
  expect(() => jsonFrom('data', '{to}')).toThrow('data is "{to}", but must be JSON')
})
