import { expect, test } from 'vitest'
import { heapFlags } from './heap-limit.ts'

test('the heap limit follows the memory, but is never lowered and never overrides the user', () => {
  expect(heapFlags(64 * 1024 ** 3, '')).toEqual(['--max-old-space-size=49152'])
  expect(heapFlags(64 * 1024 ** 2, '')).toEqual([])
  expect(heapFlags(64 * 1024 ** 3, '--max_old_space_size=512')).toEqual([])
})
