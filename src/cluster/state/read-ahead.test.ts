import { expect, test } from 'vitest'
import { UnreadableKeys } from '../../core/model/layered-versions.ts'
import { ReadAhead } from './read-ahead.ts'

test.each([
  ['small values', () => 10, 64],
  ['large values', () => 100_000, 3],
  [
    'damage',
    (): number => {
      throw new UnreadableKeys('corrupt', 'damaged')
    },
    1,
  ],
])('reading ahead does bounded work in a later turn: %s', (_, valueBytes, expected) => {
  const turns: (() => void)[] = []
  let reads = 0
  const readAhead = new ReadAhead({ immediate: (turn) => void turns.push(turn) }, (key) => {
    reads++
    return {
      key,
      value: new Uint8Array(valueBytes()),
      createRevision: 1,
      modRevision: 1,
      version: 1,
      lease: 0,
    }
  })
  for (const round of [1, 2]) {
    for (let i = 0; i < 100; i++) readAhead.add({ then: [{ op: 'delete', key: `key-${i}` }] })
    expect(turns).toHaveLength(1)
    turns.pop()?.()
    expect(reads).toBe(round * expected)
  }
})
