import { describe, expect, test } from 'vitest'
import type { Message } from '../raft/types.ts'
import { maxLagSlots } from './acceptor.ts'
import { among, ledGroup, ScriptedGroup, ScriptedMember } from './scripted-group.test-support.ts'

describe('the stable leader', () => {
  test('a lone voter leads at its first tick, eligible or not', () => {
    const member = new ScriptedMember(1, [1])
    member.step({ type: 'setEligible', eligible: false })
    member.step({ type: 'tick' })
    member.propose('a')
    expect(member.applied).toEqual(['empty@1', 'a@1'])
  })

  test('a member without a configuration waits', () => {
    const group = new ScriptedGroup()
    const [, , , four] = group.members
    group.campaign(four)
    expect(four.effects).toEqual([])
    expect(four.machine.nextDeadlineMs).toBe(Infinity)
  })

  test('a member that was cut off raises no ballot, and deposes nobody', () => {
    const group = ledGroup()
    const [one, , three] = group.members
    for (let beat = 0; beat < 50; beat++) {
      three.step({ type: 'tick' })
      group.heartbeat(one, (from, to) => to !== 3 || from === 2)
    }
    expect(three.told('canvass').length).toBeGreaterThan(2)
    group.heartbeat(one)
    expect([one.status.role, three.status.leader, three.status.term]).toEqual(['leader', 1, 1_000_001])
  })

  test('a leader without a majority steps down, and drops its readers', () => {
    const group = ledGroup()
    const [one] = group.members
    one.step({ type: 'read', id: 1 })
    for (let beat = 0; beat < 10; beat++) group.heartbeat(one, () => false)
    expect(one.machine.standing()).toEqual({ role: 'acceptor', hasQuorum: false })
    expect(one.all('readDropped')).toHaveLength(1)
  })

  test('when its process is gone, another leads within two heartbeats', () => {
    const group = ledGroup()
    const [, two, three] = group.members
    for (const member of [two, three]) member.step({ type: 'peerUnreachable', peer: 1, isGone: true })
    group.clock.nowMs += 100
    group.heartbeat(two, among(2, 3))
    expect(two.status.role).toBe('leader')
  })

  test('it hands over once its open slots are chosen, and takes no commands meanwhile', () => {
    const group = ledGroup()
    const [one, , three] = group.members
    one.propose('a')
    one.step({ type: 'transferLeadership', to: 3 })
    one.propose('b')
    expect(one.told('takeOver')).toEqual([])
    expect(one.all('proposalsDropped')).toMatchObject([{ reason: 'transferring' }])
    group.deliver()
    expect(three.applied).toEqual(['empty@1', 'a@1', 'empty@3'])
  })

  test('it takes commands again when the heir does not answer', () => {
    const group = ledGroup()
    const [one] = group.members
    one.step({ type: 'transferLeadership', to: 3 })
    for (let beat = 0; beat < 10; beat++) group.heartbeat(one, among(1, 2))
    one.propose('a')
    expect(one.all('proposalsAppended')).toHaveLength(1)
  })

  test('one that is not eligible hands over, and does not campaign', () => {
    const group = ledGroup()
    const [one, two] = group.members
    one.step({ type: 'setEligible', eligible: false })
    group.deliver()
    expect([two.status.role, one.machine.nextDeadlineMs]).toEqual(['leader', Infinity])
  })

  test('a candidate that lags far gets no support from a member that could lead', () => {
    const group = ledGroup()
    const [one, two, three] = group.members
    one.propose(...Array.from({ length: maxLagSlots + 1 }, () => 'a'))
    group.deliver(among(1, 2))
    group.campaign(three, among(2, 3))
    expect(three.status.role).toBe('candidate')
    two.step({ type: 'setEligible', eligible: false })
    group.campaign(three, among(2, 3))
    expect(three.status).toMatchObject({ role: 'leader', commitIndex: maxLagSlots + 3 })
  })
})

describe('reads', () => {
  test('a follower reads at an index that the leader has confirmed with a majority', () => {
    const group = ledGroup(5)
    const [one, two] = group.members
    two.step({ type: 'read', id: 1 })
    group.deliver(among(1, 2))
    expect(two.all('readReady')).toEqual([])
    group.heartbeat(one)
    expect(two.all('readReady')).toMatchObject([{ id: 1, index: 1 }])
  })

  test('a new leader answers none before its opening entry is chosen', () => {
    const group = ledGroup()
    const [one, two] = group.members
    one.propose('a')
    group.deliver(() => one.status.commitIndex < 2)
    const late = group.campaign(two, (_from, _to, message) => message?.kind !== 'accept')
    two.step({ type: 'read', id: 1 })
    group.heartbeat(two, (_from, _to, message) => message?.kind !== 'accept' || message.values.length === 0)
    expect(two.all('readReady')).toEqual([])
    for (const message of late) group.receive(message)
    group.deliver()
    expect(two.all('readReady')).toMatchObject([{ index: 3 }])
  })
})

describe('bounds', () => {
  test('a silent acceptor gets no more accepts than the window holds', () => {
    const group = ledGroup(3, { inflightMessagesMax: 2 })
    const [one] = group.members
    for (const text of 'abcde') one.propose(text)
    expect(group.deliver(among(1, 2)).filter(({ to }) => to === 3).length).toBeLessThanOrEqual(3)
    expect(one.status.progress.get(3)).toMatchObject({ inflightMessages: 2, nextIndex: 4 })
  })

  test('commands are dropped while too many bytes are open', () => {
    const group = ledGroup(3, { uncommittedBytesMax: 40 })
    const [one] = group.members
    one.propose('a')
    one.propose('b')
    group.deliver()
    one.propose('c')
    group.deliver()
    expect(one.all('proposalsDropped')).toMatchObject([{ reason: 'overloaded' }])
    expect(one.applied).toEqual(['empty@1', 'a@1', 'c@1'])
  })

  test('with a delay, the next accept carries the news of what is chosen', () => {
    const group = ledGroup(3, { announceDelayMs: 1 })
    const [one, two] = group.members
    one.propose('a')
    group.deliver()
    expect(two.applied).toEqual(['empty@1'])
    expect(one.machine.nextDeadlineMs).toBe(group.clock.nowMs + 1)
  })
})

describe('snapshots and disks (Paxos Made Live, section 5)', () => {
  function compactedGroup(): ScriptedGroup {
    const group = ledGroup()
    const [one, two] = group.members
    one.propose('a', 'b')
    group.deliver(among(1, 2))
    for (const member of [one, two]) member.compact()
    return group
  }

  function chunkOf(leader: ScriptedMember): Message {
    const snapshot = { index: 3, term: 1_000_001, configuration: { voters: [1, 2, 3] } }
    return leader.machine.snapshotMessage(3, 1, snapshot, 0, new Uint8Array(1), true) as Message
  }

  test('an acceptor promises nothing for slots that it has compacted', () => {
    const [, two] = compactedGroup().members
    two.effects = []
    two.hear(3, 5_000_003, { kind: 'prepare', first: 3, heldIndex: 2, heldTerm: 1_000_001 })
    expect(two.effects).toEqual([])
  })

  test('a learner behind the log gets a snapshot, and keeps its votes after it', () => {
    const group = compactedGroup()
    const [one, , three] = group.members
    one.propose('c')
    group.deliver(among(1, 3))
    expect(one.all('sendSnapshot')).toMatchObject([{ to: 3 }])
    group.receive(chunkOf(one))
    for (const { message } of three.all('acceptSnapshot'))
      three.step({ type: 'snapshotInstalled', from: 1, transferId: 1, snapshot: message.snapshot })
    expect(three.status).toMatchObject({ commitIndex: 3, lastIndex: 4 })
    group.heartbeat(one)
    expect(three.applied).toEqual(['empty@1', 'c@1'])
  })

  test('a snapshot is not taken in before the promise of its sender is on the disk', () => {
    const group = compactedGroup()
    const [, two, three] = group.members
    group.campaign(two, among(1, 2))
    three.isDiskStalled = true
    group.receive(chunkOf(two))
    expect(three.all('acceptSnapshot')).toEqual([])
    three.write()
    group.receive(chunkOf(two))
    expect(three.all('acceptSnapshot')).toHaveLength(1)
  })

  test('the leader reports an acceptor that has lost its votes, once', () => {
    const group = ledGroup()
    const [one, two] = group.members
    two.loseLog()
    two.restart()
    for (let beat = 0; beat < 3; beat++) group.heartbeat(one)
    expect(one.all('peerLostData')).toMatchObject([{ peer: 2, matchIndex: 1 }])
  })
})
