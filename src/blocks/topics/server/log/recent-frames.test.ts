import { expect, test } from 'vitest'
import { makeFrame } from './frame.ts'
import { RecentFrames } from './recent-frames.ts'

test('small frames do not keep the buffers that they came in', () => {
  const recent = new RecentFrames()
  const batches = Array.from({ length: 200 }, (_, i) => new Uint8Array(64 * 1024).fill(i).subarray(8, 108))
  for (const [i, batch] of batches.entries()) recent.add(makeFrame(i, i + 1, 0, batch))
  const kept = (recent.from(0) ?? []).map(({ batch }) => batch)
  expect(kept).toEqual(batches)
  const buffers = [...new Set(kept.map(({ buffer }) => buffer))]
  expect(buffers.reduce((bytes, { byteLength }) => bytes + byteLength, 0)).toBeLessThan(200 * 400)
})
