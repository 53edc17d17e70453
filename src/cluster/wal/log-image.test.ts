import { expect, test } from 'vitest'
import { LogImage } from './log-image.ts'

test.for([
  ['raft', []],
  ['zab', []],
  ['paxos', [1, 2, 3]],
  ['pbft', [1, 2, 3]],
] as const)(
  '%s: a snapshot that differs from the log at its index leaves the entries %j',
  ([protocol, left]) => {
    const log = new LogImage(1, { term: 0, vote: 0 }, protocol)
    for (const index of [1, 2, 3])
      log.apply({
        type: 'entry',
        group: 1,
        entry: { index, term: 1, kind: 'empty', data: new Uint8Array(0) },
      })
    log.join({ index: 2, term: 5, configuration: { voters: [1] } })
    expect(log.entries.map(({ index }) => index)).toEqual(left)
  },
)

test("a quiet group's few entries do not keep their whole segment in memory", () => {
  const segment = Buffer.alloc(1024 * 1024, 7)
  const restored = (bytes: number) => {
    const log = new LogImage(1, { term: 0, vote: 0 })
    const entry = { index: 1, term: 1, kind: 'command', data: segment.subarray(0, bytes) } as const
    log.apply({ type: 'entry', group: 1, entry })
    return log.entriesFrom(0)[0]?.data
  }
  expect(restored(3)).toEqual(Buffer.of(7, 7, 7))
  expect([3, 900_000].map((bytes) => restored(bytes)?.buffer === segment.buffer)).toEqual([false, true])
})
