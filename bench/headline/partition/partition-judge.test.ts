import { expect, test } from 'vitest'
import { judgePartition, type Read } from './partition-judge.ts'

const read = (startMs: number, stale: boolean, revision: number, count: number, changed: number): Read => ({
  process: 0,
  startMs,
  endMs: startMs + 1,
  answer: { stale, revision, entries: new Map([['a', { count, revision: changed }]]) },
})
const write = { id: 'a', isAcknowledged: true }

test('an old answer is inconsistent unless it is marked, and true at its revision', () => {
  const verdict = judgePartition({
    cutMs: 100,
    healedMs: 200,
    writes: [
      { ...write, count: 1, startMs: 0, endMs: 10 },
      { ...write, count: 2, startMs: 110, endMs: 120 },
      { ...write, count: 3, startMs: 130, endMs: 140, isAcknowledged: false },
    ],
    reads: [
      read(20, false, 5, 1, 5),
      read(115, false, 5, 1, 5),
      read(130, false, 5, 1, 5),
      read(140, true, 6, 1, 5),
      read(150, true, 7, 1, 5),
      read(160, false, 7, 2, 7),
      { process: 0, startMs: 170, endMs: 180 },
      read(230, true, 5, 1, 5),
      { ...read(220, false, 7, 2, 7), process: 1 },
      read(240, false, 7, 2, 7),
      read(250, false, 5, 1, 5),
    ],
  })
  expect(verdict).toEqual({
    reads: 6,
    answered: 5,
    answeredStale: 2,
    writes: 2,
    writesRefused: 1,
    inconsistent: 3,
    recoveryMs: 41,
  })
})
