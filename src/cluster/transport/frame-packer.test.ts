import { expect, test } from 'vitest'
import { FramePacker } from './frame-packer.ts'

test('small frames return to a small buffer after a large one, and earlier frames stay intact', () => {
  const packer = new FramePacker()
  const values = ['x'.repeat(1_000_000), ...Array.from({ length: 2_000 }, (_, i) => `frame ${i}`)]
  const frames = values.map((value) => packer.pack(value))
  expect(frames[1]?.buffer.byteLength).toBeGreaterThan(1_000_000)
  expect(frames.at(-1)?.buffer.byteLength).toBeLessThanOrEqual(64 * 1024)
  expect(frames.map((frame) => packer.unpack(frame))).toEqual(values)
})
