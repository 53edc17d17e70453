import { expect, test } from 'vitest'
import type { GroupReport } from '../../api/types.ts'
import { troublesOf } from './troubles.ts'

const nowMs = 1_000_000
const members = [{ id: 'a', program: 'shop', partitions: [0, 1] }]

function troublesWith(second: Omit<GroupReport['partitions'][number], 'partition'>, hasMembers = true) {
  const partitions = [
    { partition: 0, owner: 'a', lag: 0 },
    { partition: 1, ...second },
  ]
  const { lag = 0, unreadSinceMs } = second
  const group = { name: 'billing', members: hasMembers ? members : [], lag, unreadSinceMs, partitions }
  return troublesOf({ name: 'orders', compact: false, messages: 9, partitions: [], groups: [group] }, nowMs)
}

test('a group that is busy, or has nothing to read, is no trouble', () => {
  expect(troublesWith({ owner: 'a', lag: 900, unreadSinceMs: nowMs - 5_000 })).toEqual([])
  expect(troublesWith({ lag: 0 }, false)).toEqual([])
})

test('a group in trouble is told with the partition to look at', () => {
  const late = { lag: 3, unreadSinceMs: nowMs - 90_000 }
  expect(troublesWith({ ...late, owner: 'a' })).toMatchObject([{ kind: 'behind', partitions: [1] }])
  expect(troublesWith(late)).toMatchObject([{ kind: 'unowned', partitions: [1] }])
  expect(troublesWith({ ...late, missed: 7 }, false)).toMatchObject([
    { kind: 'stopped', lag: 3 },
    { kind: 'missed', lag: 7 },
  ])
})
