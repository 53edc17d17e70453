import { expect, test } from 'vitest'
import { Driver, ofType, sent } from './raft-driver.test-support.ts'
import { mayLagFlag, type RaftEffect } from './types.ts'

/** A leader under steady load. Follower 2 answers before follower 3. */
class BusyLeader extends Driver {
  readonly silent = new Set<number>()
  flag: number

  constructor(flag = mayLagFlag, writes = 210) {
    super({ options: { quietHeartbeatMs: 250 } })
    this.flag = flag
    this.answer([...this.becomeLeader().effects])
    this.nowMs = Math.ceil(this.nowMs / 100) * 100
    this.write(writes)
    this.clear()
  }

  write(count: number, pauseMs = 5): void {
    for (let i = 0; i < count; i++) {
      this.wait(pauseMs)
      this.answer(this.propose('x'))
    }
  }

  wait(ms: number): void {
    const endMs = this.nowMs + ms
    while (this.status.nextDeadlineMs <= endMs)
      this.answer(this.tickAt(Math.max(this.nowMs, this.status.nextDeadlineMs)))
    this.nowMs = endMs
  }

  answer(effects: readonly RaftEffect[]): void {
    for (const { to, term, prevLogIndex, entries, round } of sent(effects, 'appendEntries')) {
      if (this.silent.has(to)) continue
      const matchIndex = prevLogIndex + entries.length
      const reply = { success: true, matchIndex, rejectedIndex: 0, conflictTerm: 0, round }
      this.answer(this.receive('appendEntriesReply', to, term, { ...reply, conflictIndex: this.flag }))
    }
  }

  sentTo(follower: number) {
    return sent(this.effects, 'appendEntries').filter(({ to }) => to === follower)
  }

  lagOf(follower: number): number {
    return this.status.lastIndex - (this.status.progress.get(follower)?.matchIndex ?? 0)
  }
}

test('a busy leader commits with one message, and updates the spare follower with its heartbeats', () => {
  const leader = new BusyLeader()
  leader.write(100)
  expect(leader.status.commitIndex).toBe(leader.status.lastIndex)
  expect([leader.sentTo(2).length, leader.sentTo(3).length]).toEqual([105, 10])
  leader.wait(100)
  expect(leader.lagOf(3)).toBe(0)
  for (const id of [2, 3]) expect(leader.sentTo(id).at(-1)?.leaderCommit).toBe(leader.status.lastIndex)
})

test.each([
  ['followers with readers', 0, 210],
  ['the followers of a group that is not busy', mayLagFlag, 50],
])('nothing is postponed for %s', (_, flag, writes) => {
  const leader = new BusyLeader(flag, writes)
  leader.write(1)
  expect(leader.lagOf(3)).toBe(0)
  expect(leader.sentTo(3).at(-1)?.leaderCommit).toBe(leader.status.lastIndex)
})

test('the spare steps in after 10 ms when the other follower stalls, and then stays in the quorum', () => {
  const leader = new BusyLeader()
  leader.silent.add(2)
  leader.write(1)
  expect(leader.status.commitIndex).toBe(leader.status.lastIndex - 1)
  leader.wait(10)
  for (let i = 0; i < 300; i++) {
    expect(leader.status.commitIndex).toBe(leader.status.lastIndex)
    leader.write(1)
  }
})

test('the spare confirms a read only when the other follower does not', () => {
  const leader = new BusyLeader()
  leader.answer(leader.step({ type: 'read', id: 1 }))
  leader.silent.add(2)
  leader.answer(leader.step({ type: 'read', id: 2 }))
  expect([ofType(leader.effects, 'readReady').length, leader.sentTo(3).length]).toEqual([1, 0])
  leader.wait(10)
  expect(ofType(leader.effects, 'readReady')).toHaveLength(2)
})

test('a quiet group sends four heartbeats a second, and ten once a follower misses one', () => {
  const leader = new BusyLeader()
  const heartbeats = (): number => {
    leader.wait(500)
    leader.clear()
    leader.wait(1_000)
    return leader.sentTo(3).length
  }
  expect(heartbeats()).toBe(4)
  leader.silent.add(3)
  expect(heartbeats()).toBe(10)
})

test('a spare lags by fewer than 128 entries and 256 KiB', () => {
  const leader = new BusyLeader()
  leader.write(200, 0)
  expect(leader.lagOf(3)).toBeLessThan(128)
  leader.answer(leader.propose('x'.repeat(256 * 1024)))
  expect(leader.lagOf(3)).toBe(0)
})

test.each<[string, (leader: BusyLeader) => RaftEffect[]]>([
  ['its own read', (leader) => leader.receive('readIndex', 3, leader.status.term, { id: 1 })],
  ['a flush', (leader) => leader.step({ type: 'tick', flush: true })],
  ['a leadership transfer', (leader) => leader.step({ type: 'transferLeadership', to: 3 })],
  ['a membership change', (leader) => leader.change({ voters: [1, 2, 3], learners: [4] })],
  [
    'log compaction',
    (leader) => {
      const { commitIndex: index, term, configuration } = leader.status
      return leader.step({ type: 'compacted', snapshot: { index, term, configuration }, keepEntries: 0 })
    },
  ],
])('a spare catches up at once for %s', (_, act) => {
  const leader = new BusyLeader()
  expect(leader.lagOf(3)).toBeGreaterThan(0)
  leader.answer(act(leader))
  expect(leader.lagOf(3)).toBe(0)
})

test.each([true, false])(
  'a pre-vote of a lagging follower starts an election only if the leader is gone: %s',
  (isGone) => {
    const follower = new Driver({ id: 2 })
    follower.append(1, 1, [0, 0], [1, 1])
    follower.step({ type: 'peerUnreachable', peer: 1, isGone })
    follower.vote(3, 2, [1, 1], { preVote: true })
    follower.tickAt(1)
    expect(follower.status.role).toBe(isGone ? 'pre-candidate' : 'follower')
  },
)
