import { expect, test } from 'vitest'
import type { DiskStall } from './disk-stalls.ts'
import type { Span } from '../tracing/span.ts'
import { explain } from './bottleneck.ts'
import { withDiskWaits } from './disk-waits.ts'

const write: Span = {
  traceId: 't',
  spanId: 'txn',
  name: 'txn althing',
  kind: 'client',
  service: 'shop',
  instance: 'shop-1',
  startMs: 1_000,
  durationMs: 500,
  attributes: { 'db.system.name': 'althing', 'db.operation.name': 'txn', 'db.query.summary': 'txn a' },
  links: [],
}
const stall = (node: string, startMs: number, endMs: number): DiskStall => ({ node, startMs, endMs })

test('a write waits for the slowest disk of the fastest majority', () => {
  const [one] = withDiskWaits([write], [stall('node 1', 1_000, 1_500)], 3)
  expect(one).toBe(write)
  const stalls = [stall('node 1', 900, 1_500), stall('node 2', 1_050, 1_200), stall('node 2', 1_200, 1_450)]
  const [two] = withDiskWaits([write], stalls, 3)
  expect(explain([two as Span])?.sentence).toBe(
    '400ms of 500ms (80 %) went into writing txn a to the disk of node 2.',
  )
})

test('a read waits for no disk', () => {
  const read = { ...write, attributes: { ...write.attributes, 'db.operation.name': 'range' } }
  expect(withDiskWaits([read], [stall('node 1', 900, 1_500)], 1)).toEqual([read])
})

test('a lock that nobody held waits for disks, one that somebody held for its holder', () => {
  const stalls = [stall('node 1', 1_000, 1_450)]
  const lock = { ...write, name: 'althing.locks.acquire', attributes: {} }
  const kindOf = (span: Span) => explain(withDiskWaits([span], stalls, 1))?.waits[0]?.kind
  expect(kindOf(lock)).toBe('disk')
  expect(kindOf({ ...lock, attributes: { 'althing.lock.holder': 'b' } })).toBe('lock')
})
