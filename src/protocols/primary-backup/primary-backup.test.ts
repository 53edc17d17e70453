import { expect, test } from 'vitest'
import { servingGroup, takeHops, timeoutMs } from '../in-sync/scripted-group.test-support.ts'
import { makePrimaryBackup } from './primary-backup.ts'

test('the primary sends each entry to every backup, while its own disk works', () => {
  const group = servingGroup(makePrimaryBackup, [1, 2, 3, 4], 2)
  group.propose(1, 'b')
  expect(takeHops(group)).toEqual(['1>2', '1>3', '1>4'])
  group.settle()
  expect(takeHops(group)).toEqual([])
  const roles = group.running.map((id) => group.machine(id).standing(group.nowMs).role)
  expect(roles).toEqual(['primary', 'backup', 'backup', 'backup'])
})

test('a backup cuts its log by epochs, not at the high watermark: what only it has yields to the new primary', () => {
  const group = servingGroup(makePrimaryBackup, [1, 2, 3], 2)
  group.cutOff(2)
  group.propose(1, 'only on 3')
  group.settle()
  group.crash(1)
  group.heal()
  group.run(1.2 * timeoutMs)
  group.propose(2, 'b')
  group.settle()
  expect(group.copy(3).commands).toEqual(['a', 'b'])
})

test('an acknowledged entry outlives a backup that starts again before it has heard of the commit', () => {
  const group = servingGroup(makePrimaryBackup, [1, 2], 1)
  group.isLost = (message) => message.type === 'appendEntries' && message.leaderCommit > 2
  group.propose(1, 'b')
  group.settle()
  expect([group.copy(1).commands, group.copy(2).commands]).toEqual([['a', 'b'], ['a']])
  group.crash(1)
  group.crash(2)
  group.start(2)
  group.run(1.2 * timeoutMs)
  expect(group.copy(2).commands).toEqual(['a', 'b'])
})
