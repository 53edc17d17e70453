import { expect, test } from 'vitest'
import { makeFrame } from './frame.ts'

test('kept frames hold little more memory than their own, however much is allocated between them', () => {
  const batch = new Uint8Array(10)
  const heads = Array.from({ length: 1_000 }, (_, offset) => {
    Buffer.allocUnsafe(4_000)
    return makeFrame(offset, offset + 1, 0, batch).head
  })
  const held = [...new Set(heads.map(({ buffer }) => buffer))]
  expect(held.reduce((bytes, { byteLength }) => bytes + byteLength, 0)).toBeLessThan(64 * 1024)
})
