import { expect, test } from 'vitest'
import { ownerOf, refuseOwn } from './own-names.ts'

test.each([
  ['queue', 'transactions/order', 'workflows'],
  ['queue', 'transactions/order/@turns', 'workflows'],
  ['queue', 'transactions/order/endings/mail', 'endings'],
  ['queue', 'reports/endings/mail', 'endings'],
  ['queue', 'caches/prices', 'caches'],
  ['queue', 'transactions', undefined],
  ['queue', 'endings/mail', undefined],
  ['topic', 'stream.clicks.0123456789ab.count.0', 'streams'],
  ['topic', 'stream.clicks.eu.1', undefined],
  ['key', '/althing/locks/a', 'store'],
  ['key', '/althings', undefined],
] as const)('the %s %s belongs to %s', (kind, name, block) => {
  expect(ownerOf(kind, name)?.block).toBe(block)
})

test('the refusal names the owner and what to do', () => {
  expect(() => refuseOwn('queue', 'transactions/order/charge', 'purge')).toThrow(
    "cannot purge the queue 'transactions/order/charge': the workflow 'order' keeps its state there. Instead, cancel or terminate its runs",
  )
})
