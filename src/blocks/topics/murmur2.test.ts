import { expect, test } from 'vitest'
import { bytesFromText } from '../../core/base/bytes.ts'
import { murmur2, partitionOfKey } from './murmur2.ts'

// The values of Kafka's Java client, as Akka's Murmur2Spec lists them.
test.each([
  ['1', -1993445489],
  ['12', 126087238],
  ['123', -267702483],
  ['1234', -1614185708],
  ['12345', -1188365604],
])('hashes %s as Kafka does', (key, hash) => {
  expect(murmur2(bytesFromText(key))).toBe(hash)
})

test('a negative hash loses its sign bit, and is not negated', () => {
  expect(partitionOfKey(bytesFromText('1'), 100)).toBe((2 ** 31 - 1993445489) % 100)
})
