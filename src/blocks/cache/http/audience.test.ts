import { expect, test } from 'vitest'
import { isCredential } from './audience.ts'

test("a browser's own headers name no user", () => {
  const names = ['user-agent', 'sec-fetch-user', 'sec-fetch-site', 'accept-language', 'x-user-id', 'cookie']
  expect(names.filter(isCredential)).toEqual(['x-user-id', 'cookie'])
})
