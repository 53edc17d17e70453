import { expect, test } from 'vitest'
import { simulate } from '../../core/block/test-bed.test-support.ts'
import { refusal } from '../../core/contracts/errors.ts'
import { reject, retryAfter, retryHintOf } from '../../core/retries/retry-errors.ts'
import { openCounters, spawnHost } from './actors.test-support.ts'
import { errorOfWire } from './wire.ts'

test.each([
  reject('taken'),
  reject(refusal('conflict', 'held')),
  retryAfter('1m', 'busy'),
  new Error('plain'),
])('a remote caller gets the same retry instruction as a local one: %s', (error) =>
  simulate(async (app, bed) => {
    await spawnHost(bed, 'host', { hooks: { run: () => Promise.reject(error) } })
    expect(await openCounters(app).call('seat', 'run', '').catch(retryHintOf)).toEqual(retryHintOf(error))
  }),
)

test('stored errors are read with and without a retry instruction', () => {
  const stored = [
    '{"name":"Error","message":"taken","fields":{}}',
    '{"name":"Error","message":"taken","fields":{},"wish":{"reason":"rejected"}}',
  ]
  expect(stored.map((text) => retryHintOf(errorOfWire(JSON.parse(text))))).toEqual([
    {},
    { reason: 'rejected' },
  ])
})
