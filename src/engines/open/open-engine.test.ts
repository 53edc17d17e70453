import { expect, test } from 'vitest'
import { engineKindOf, quietWorld } from './open-engine.ts'

// The URLs are refused, so nothing is dialled.
test.each(['postgres:', 'redis:'])('%s warns of TLS and a login that it will not use', async (url) => {
  const warned: unknown[] = []
  const logger = { log: (_level: string, _message: string, fields?: unknown) => void warned.push(fields) }
  const world = { ...quietWorld('.'), logger }
  for (const options of [{}, { tls: { caFile: 'ca.pem' }, password: 'secret' }])
    await expect(engineKindOf(url).open(url, { world, ...options }, {})).rejects.toMatchObject({
      code: 'invalid-argument',
    })
  expect(warned).toEqual([{ unused: 'tls, password' }])
})
