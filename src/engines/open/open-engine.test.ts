import { expect, test } from 'vitest'
import { engineKindOf, localPlaceOf, quietWorld } from './open-engine.ts'

// The URLs are refused, so nothing is dialled.
test.each([
  ['postgres:', 'tls'],
  ['postgres:?sslmode=disable', 'tls'],
  ['redis:', 'tls'],
  ['postgres:?sslmode=verify-full', 'url'],
  ['rediss:', 'url'],
])('the option tls never leaves %s unencrypted', async (url, field) => {
  const options = { world: { ...quietWorld('.'), logger: { log() {} } }, tls: { caFile: 'ca.pem' } }
  await expect(engineKindOf(url).open(url, options, {})).rejects.toMatchObject({ details: { field } })
})

test('a query does not name a second folder', () => {
  expect(() => localPlaceOf('file:./data?cacheBytes=1024', {})).toThrow('without options after ?')
})
