import { describe, expect, test } from 'vitest'
import { makeChain } from '../chain/chain.ts'
import { makePrimaryBackup } from '../primary-backup/primary-backup.ts'
import { servingGroup, timeoutMs } from './scripted-group.test-support.ts'

describe.each([
  ['primary-backup', makePrimaryBackup],
  ['chain', makeChain],
])('%s', (_, make) => {
  test.each([1, 2, 3])('commits nothing before the disk of copy %i has it: the high watermark', (slow) => {
    const group = servingGroup(make, [1, 2, 3], 1)
    group.stalledDisks.add(slow)
    group.propose(1, 'b')
    group.run(timeoutMs)
    for (const id of [1, 2, 3]) expect(group.copy(id).commands).toEqual(['a'])
    group.heal()
    group.settle()
    for (const id of [1, 2, 3]) expect(group.copy(id).commands).toEqual(['a', 'b'])
  })

  test('a copy that lags leaves the set, and joins again when it has caught up', () => {
    const group = servingGroup(make, [1, 2, 3], 2)
    group.stalledDisks.add(2)
    group.propose(1, 'b')
    group.run(3 * timeoutMs)
    expect(group.view.sync).toEqual({ epoch: 1, inSync: [1, 3] })
    expect(group.copy(1).commands).toEqual(['a', 'b'])
    expect(group.machine(2).standing(group.nowMs)).toEqual({ role: 'catching up', hasQuorum: true })
    group.heal()
    group.run(timeoutMs)
    expect(group.view.sync).toEqual({ epoch: 1, inSync: [1, 3, 2] })
  })

  test('a commit waits for a silent copy until group 1 has taken it out', () => {
    const group = servingGroup(make, [1, 2, 3], 1)
    group.awayFromMaster.add(1)
    group.crash(3, true)
    group.propose(1, 'b')
    group.run(timeoutMs)
    expect(group.copy(1).commands).toEqual(['a'])
    group.heal()
    group.run(timeoutMs / 2)
    expect(group.copy(1).commands).toEqual(['a', 'b'])
  })

  test('a copy that was asked for counts, although the question may be lost', () => {
    const group = servingGroup(make, [1, 2], 1)
    group.crash(2, true)
    group.run(timeoutMs)
    group.start(2)
    group.awayFromMaster.add(1)
    group.run(timeoutMs)
    const late = {
      type: 'changeView',
      revision: group.view.revision,
      sync: { epoch: 1, inSync: [1, 2] },
    } as const
    group.crash(2, true)
    group.propose(1, 'b')
    group.run(timeoutMs)
    expect(group.copy(1).commands).toEqual(['a'])
    group.heal()
    group.run(timeoutMs / 2)
    expect(group.copy(1).commands).toEqual(['a', 'b'])
    group.decide(late)
    expect(group.inSync).toEqual([1])
  })

  test('four copies outlive three failures, one after the other, with a minimum of one', () => {
    const group = servingGroup(make, [1, 2, 3, 4], 1)
    for (const id of [1, 2, 3]) {
      group.crash(id)
      group.run(1.2 * timeoutMs)
      expect(group.leaders).toEqual([id + 1])
      group.propose(id + 1, `after ${id}`)
    }
    group.settle()
    expect(group.copy(4).commands).toEqual(['a', 'after 1', 'after 2', 'after 3'])
  })

  test('and three failures at once', () => {
    const group = servingGroup(make, [1, 2, 3, 4], 1)
    for (const id of [1, 2, 3]) group.crash(id)
    group.run(4 * timeoutMs)
    group.propose(4, 'b')
    group.settle()
    expect(group.copy(4).commands).toEqual(['a', 'b'])
  })

  test('a leader whose process has ended is followed without a timeout', () => {
    const group = servingGroup(make, [1, 2, 3], 2)
    group.crash(1, true)
    group.run(50)
    expect(group.view.sync).toEqual({ epoch: 2, inSync: [2, 3] })
    expect(group.machine(2).status().committedInTerm).toBe(true)
  })

  test('below the minimum writes are refused and the set stays, until another copy has caught up', () => {
    const group = servingGroup(make, [1, 2, 3], 2)
    group.crash(3, true)
    group.run(100)
    group.crash(2, true)
    expect(group.outcomes.get(group.propose(1, 'b'))).toBe('out-of-sync')
    group.run(5 * timeoutMs)
    expect(group.inSync).toEqual([1, 2])
    expect(group.outcomes.get(group.read(1))).toBe('dropped')
    expect(group.machine(1).standing(group.nowMs).hasQuorum).toBe(false)
    group.start(3)
    group.run(timeoutMs)
    expect(group.inSync).toEqual([1, 3])
    group.propose(1, 'c')
    group.settle()
    expect(group.copy(3).commands).toEqual(['a', 'c'])
  })

  test('a copy out of sync never leads, even as the last one', () => {
    const group = servingGroup(make, [1, 2], 1)
    group.crash(2, true)
    group.propose(1, 'b')
    group.run(100)
    group.crash(1)
    group.start(2)
    group.run(10 * timeoutMs)
    expect(group.leaders).toEqual([])
    group.start(1)
    group.run(timeoutMs)
    expect(group.copy(2).commands).toEqual(['a', 'b'])
  })

  test('a deposed leader that knows of nothing neither commits nor reads, and loses what it had taken', () => {
    const group = servingGroup(make, [1, 2, 3], 1)
    group.cutOff(1)
    group.awayFromMaster.add(1)
    group.run(1.2 * timeoutMs)
    expect(group.leaders).toEqual([1, 2])
    group.propose(2, 'new')
    group.propose(1, 'stale')
    const read = group.read(1)
    group.run(3 * timeoutMs)
    expect(group.outcomes.get(read)).toBe('dropped')
    expect(group.leaders).toEqual([2])
    group.heal()
    group.run(timeoutMs)
    expect(group.copy(1).commands).toEqual(['a', 'new'])
    expect(group.inSync).toEqual([2, 3, 1])
  })

  test('a leader that starts again takes a new epoch: others may have entries that it has lost', () => {
    const group = servingGroup(make, [1, 2, 3], 2)
    group.stalledDisks.add(1)
    group.propose(1, 'lost')
    group.settle()
    group.crash(1)
    group.heal()
    group.start(1)
    group.run(100)
    expect(group.view.sync).toEqual({ epoch: 2, inSync: [1, 2, 3] })
    group.propose(1, 'b')
    group.settle()
    for (const id of [1, 2, 3]) expect(group.copy(id).commands).toEqual(['a', 'b'])
  })

  test('every copy gets a read index that covers what is committed', () => {
    const group = servingGroup(make, [1, 2, 3], 2)
    const reads = [1, 2, 3].map((id) => group.read(id))
    group.settle()
    expect(reads.map((id) => group.outcomes.get(id))).toEqual([2, 2, 2])
  })

  test('hands over on demand, after what it has taken, and stays in sync', () => {
    const group = servingGroup(make, [1, 2, 3], 2)
    group.propose(1, 'b')
    group.step(1, { type: 'transferLeadership', to: 3 })
    expect(group.outcomes.get(group.propose(1, 'c'))).toBe('transferring')
    group.run(50)
    expect(group.view.sync).toEqual({ epoch: 2, inSync: [3, 2, 1] })
    expect(group.copy(1).commands).toEqual(['a', 'b'])
  })

  test('one that should not lead hands over to one that may, and leads on where none may', () => {
    const group = servingGroup(make, [1, 2, 3], 2)
    for (const id of [2, 1]) group.step(id, { type: 'setEligible', eligible: false })
    group.run(2 * timeoutMs)
    expect(group.leaders).toEqual([3])
    group.step(3, { type: 'setEligible', eligible: false })
    group.run(3 * timeoutMs)
    group.propose(3, 'b')
    group.settle()
    expect(group.copy(1).commands).toEqual(['a', 'b'])
  })

  test('moves to other nodes, by a snapshot where the log is cut; the old copies stay until the new ones are in sync', () => {
    const group = servingGroup(make, [1, 2], 1)
    for (const id of [1, 2]) group.compact(id)
    group.cutOff(4)
    group.move([3, 4])
    group.run(3 * timeoutMs)
    expect(group.inSync).toEqual([1, 2, 3])
    group.heal()
    group.run(timeoutMs)
    expect(group.inSync).toEqual([3, 4])
    expect(group.copy(4).disk.snapshotIndex).toBe(2)
    group.propose(3, 'b')
    group.settle()
    expect(group.copy(4).commands).toEqual(['a', 'b'])
  })

  test('two copies that reach group 1 and not each other take turns no faster than the timeout', () => {
    const group = servingGroup(make, [1, 2], 2)
    group.cutOff(1)
    group.run(10 * timeoutMs)
    expect(group.view.sync.epoch).toBeLessThan(15)
  })

  test('a leader blames nobody for its own stall', () => {
    const group = servingGroup(make, [1, 2, 3], 1)
    group.nowMs += 5 * timeoutMs
    group.step(1, { type: 'tick' })
    group.run(timeoutMs)
    expect(group.view.revision).toBe(1)
  })
})
