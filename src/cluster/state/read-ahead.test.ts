import { expect, test } from 'vitest'
import { decodeCommand, encodeCommand } from '../../core/model/codec.ts'
import type { StoreCommand } from '../../core/model/types.ts'
import { ReadAhead } from './read-ahead.ts'

const deleting = (key: string): StoreCommand => ({
  ...{ type: 'txn', session: 0, sequence: 0, acknowledged: 0 },
  ...{ compare: [], then: [{ op: 'delete', key }], else: [] },
})
const entryOf = (command: StoreCommand) => ({ index: 1, data: encodeCommand(command) })

function setUp() {
  const turns: (() => void)[] = []
  const reads: { keys: readonly string[]; promise: Promise<void>; resolve(): void }[] = []
  const readAhead = new ReadAhead({
    timers: { immediate: (turn) => void turns.push(turn) },
    decode: ({ data }) => decodeCommand(data),
    prefetch: (keys) => reads[reads.push({ keys, ...Promise.withResolvers<void>() }) - 1]?.promise,
  })
  return { turns, reads, readAhead }
}

test('a proposal waits for its own read, and not for a later one', async () => {
  const { turns, reads, readAhead } = setUp()
  const first = deleting('a')
  for (const command of [first, deleting('b')]) {
    readAhead.proposed(command)
    turns.pop()?.()
  }
  expect(reads.map(({ keys }) => keys)).toEqual([['a'], ['b']])
  expect(readAhead.committed([entryOf(first)], [first])).toBe(reads[0]?.promise)
  reads[0]?.resolve()
  await reads[0]?.promise
  expect(readAhead.committed([entryOf(first)], [first])).toBeUndefined()
})

test("another member's commands are decoded once, up to a damaged one", () => {
  const { reads, readAhead } = setUp()
  const hints = [undefined, undefined]
  void readAhead.committed([entryOf(deleting('a')), { index: 2, data: Uint8Array.of(255) }], hints)
  expect(hints).toMatchObject([deleting('a'), undefined])
  expect(reads.map(({ keys }) => keys)).toEqual([['a']])
})

test('one turn reads a bounded number of keys', () => {
  const { turns, reads, readAhead } = setUp()
  for (let i = 0; i < 2_000; i++) readAhead.proposed(deleting(`key-${i}`))
  for (const turn of turns) turn()
  expect(reads.map(({ keys }) => keys.length)).toEqual([1_024])
})
