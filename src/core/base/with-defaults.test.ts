import { expect, test } from 'vitest'
import { withDefaults } from './with-defaults.ts'

test('what is undefined counts as not given', () => {
  const given: { readonly limit?: number; readonly name?: string; readonly isOn?: boolean } = {
    limit: undefined,
    name: 'a',
    isOn: false,
  }
  expect(withDefaults({ limit: 5, isOn: true }, given)).toEqual({ limit: 5, name: 'a', isOn: false })
})
