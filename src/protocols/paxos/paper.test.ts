import { describe, expect, test } from 'vitest'
import { bytesFromText } from '../../core/base/bytes.ts'
import { maxGapSlots } from './acceptor.ts'
import { ballotAbove, proposerOf } from './ballot.ts'
import { among, type Filter, ledGroup, ScriptedGroup, ScriptedMember } from './scripted-group.test-support.ts'

const [ballot1, ballot2] = [1_000_001, 1_000_002]
const prepare = { kind: 'prepare', first: 1, heldIndex: 0, heldTerm: 0 } as const
const nowhere: Filter = () => false

function accept(first: number, origin: number, text: string, chosen = 0) {
  const values = [{ index: first, term: origin, kind: 'command', data: bytesFromText(text) }] as const
  return { kind: 'accept', first, chosen, round: 0, values } as const
}

/** Phase 1 succeeds among these members, and no accept arrives. */
function phaseOneAmong(...ids: readonly number[]): Filter {
  return (from, to, message) => among(...ids)(from, to, message) && message?.kind !== 'accept'
}

describe('choosing a value (Paxos Made Simple, section 2.2)', () => {
  test('P1a: an acceptor accepts nothing below its promise, and says so', () => {
    const acceptor = new ScriptedMember(3, [1, 2, 3])
    acceptor.hear(2, ballot2, prepare)
    acceptor.hear(1, ballot1, accept(1, ballot1, 'a'))
    acceptor.hear(1, ballot1, prepare)
    expect(acceptor.disk.entries).toEqual([])
    expect(acceptor.told('promise')).toHaveLength(1)
    expect(acceptor.told('preempted')).toHaveLength(2)
  })

  test('an accept without a prepare is taken, and counts as a promise', () => {
    const acceptor = new ScriptedMember(3, [1, 2, 3])
    acceptor.hear(2, ballot2, accept(1, ballot2, 'b'))
    acceptor.hear(1, ballot1, accept(1, ballot1, 'a'))
    expect(acceptor.disk.entries).toMatchObject([{ index: 1, term: ballot2 }])
  })

  test('a promise reports the ballot of a vote apart from the origin of its value', () => {
    const acceptor = new ScriptedMember(3, [1, 2, 3])
    acceptor.hear(2, ballot2, accept(1, ballot1, 'a'))
    acceptor.restart()
    acceptor.hear(1, 2_000_001, prepare)
    expect(acceptor.told('promise')).toMatchObject([
      { votes: [{ ballot: ballot2, value: { term: ballot1 } }] },
    ])
  })

  test('a value is chosen by a majority, and not before', () => {
    const group = ledGroup(5)
    const [one] = group.members
    one.propose('a')
    const late = group.deliver(among(1, 2))
    expect(one.applied).toEqual(['empty@1'])
    for (const message of late) if (message.to === 3) group.receive(message)
    group.deliver(among(1, 3))
    expect(one.applied).toEqual(['empty@1', 'a@1'])
  })

  test('P2c: a proposer takes the vote with the highest ballot, not the value with the newest origin', () => {
    const group = ledGroup()
    const [one, two, three] = group.members
    one.propose('a')
    group.deliver(nowhere)
    // Member 2 alone accepts its opening entry in the same slot.
    group.campaign(two, phaseOneAmong(2, 3))
    group.campaign(one, phaseOneAmong(1, 3))
    three.hear(1, one.status.term, accept(2, ballot1, 'a'))
    // Now `a` is chosen by 1 and 3, in a later ballot than that of member 2. Nobody knows it.
    group.campaign(two, among(2, 3))
    expect(two.applied).toEqual(['empty@1', 'a@1', 'empty@2'])
  })

  test('a promise of an earlier ballot does not count for a later one', () => {
    const group = new ScriptedGroup()
    const [one] = group.members
    const withoutPromises: Filter = (_from, _to, message) => message?.kind !== 'promise'
    const old = group.campaign(one, withoutPromises)
    const current = group.campaign(one, withoutPromises)
    for (const message of old) group.receive(message)
    expect(one.status.role).toBe('candidate')
    for (const message of current) group.receive(message)
    expect(one.status.role).toBe('leader')
  })

  test('a leader abandons its ballot when an acceptor has promised a higher one', () => {
    const group = ledGroup()
    const [one, , three] = group.members
    three.hear(2, 7_000_002, prepare)
    group.heartbeat(one)
    expect(one.status).toMatchObject({ role: 'follower', term: 7_000_002 })
  })
})

describe('learning a chosen value (section 2.3)', () => {
  test('the leader is the distinguished learner: it tells the others', () => {
    const group = ledGroup()
    const [one, two] = group.members
    one.propose('a')
    group.deliver((_from, _to, message) => message?.kind !== 'accept' || message.values.length > 0)
    expect([one.applied.length, two.applied.length]).toEqual([2, 1])
    group.heartbeat(one)
    expect(two.applied).toEqual(['empty@1', 'a@1'])
  })

  test('a learner does not take its vote of another ballot for the chosen value', () => {
    const learner = new ScriptedMember(3, [1, 2, 3])
    learner.hear(1, ballot1, accept(1, ballot1, 'a'))
    learner.hear(2, ballot2, { kind: 'accept', first: 2, chosen: 1, round: 1, values: [] })
    expect(learner.applied).toEqual([])
    expect(learner.told('accepted').at(-1)).toMatchObject({ held: 0, missing: 1 })
    learner.hear(2, ballot2, accept(1, ballot2, 'b', 1))
    expect(learner.applied).toEqual(['b@2'])
  })
})

describe('the implementation (section 2.5)', () => {
  test('proposers draw their ballots from disjoint sets', () => {
    const ballots = [0, 1, 1_000_002, 1_999_999].flatMap((seen) =>
      [1, 2, 999_999].map((id) => ({ seen, id, ballot: ballotAbove(seen, id) })),
    )
    expect(ballots.filter(({ seen, id, ballot }) => ballot <= seen || proposerOf(ballot) !== id)).toEqual([])
    const nameless = new ScriptedMember(1_000_000, [1_000_000])
    nameless.step({ type: 'tick' })
    expect(nameless.machine.status()).toMatchObject({ role: 'follower', term: 0 })
  })

  test('an acceptor records promise and vote before it answers', () => {
    const acceptor = new ScriptedMember(3, [1, 2, 3])
    acceptor.isDiskStalled = true
    for (const message of [prepare, accept(1, ballot1, 'a')]) {
      acceptor.hear(1, ballot1, message)
      expect(acceptor.outbox).toEqual([])
      acceptor.write()
      expect(acceptor.outbox.splice(0)).toHaveLength(1)
    }
  })

  test('a proposer never uses a ballot again after a restart', () => {
    const group = ledGroup()
    const [one] = group.members
    one.restart()
    group.campaign(one)
    expect(one.status).toMatchObject({ role: 'leader', term: 2_000_001 })
  })

  test('a leader counts its own vote only once it is on the disk', () => {
    const group = ledGroup()
    const [one] = group.members
    one.isDiskStalled = true
    one.propose('a')
    group.deliver(among(1, 2))
    expect(one.applied).toEqual(['empty@1'])
    one.write()
    expect(one.applied).toEqual(['empty@1', 'a@1'])
  })
})

describe('implementing a state machine (section 3)', () => {
  test('phase 1 runs once; each command then costs phase 2 only', () => {
    const group = ledGroup()
    const [one, two] = group.members
    for (const text of ['a', 'b', 'c']) {
      one.propose(text)
      group.deliver()
    }
    expect(one.told('prepare')).toHaveLength(2)
    expect(two.applied).toEqual(['empty@1', 'a@1', 'b@1', 'c@1'])
  })

  test('a long promise comes in pages, and counts only when it is whole', () => {
    const group = ledGroup(3, { messageBytesMax: 70 })
    const [one, two, three] = group.members
    one.propose('a', 'b', 'c', 'd', 'e')
    group.deliver((from, to) => from === 1 && to === 2)
    const isNotLast: Filter = (_from, _to, message) => message?.kind !== 'promise' || message.first < 6
    const late = group.campaign(three, (from, to, message) => from !== 1 && isNotLast(from, to, message))
    expect(
      two
        .told('promise')
        .map(({ votes }) => votes.length)
        .slice(1),
    ).toEqual([2, 2, 1])
    expect(three.status.role).toBe('candidate')
    for (const message of late) if (message.from === 2) group.receive(message)
    group.deliver(among(2, 3))
    expect(three.applied).toEqual(['empty@1', 'a@1', 'b@1', 'c@1', 'd@1', 'e@1', 'empty@3'])
  })

  test('slots are accepted out of order, and applied in order', () => {
    const group = ledGroup()
    const [one, two, three] = group.members
    one.propose('a')
    const first = group.deliver(nowhere)
    one.propose('b')
    group.deliver(
      (from, to, message) => among(1, 2)(from, to, message) && (from === 2 || two.status.lastIndex < 3),
    )
    expect(two.disk.entries.map(({ term }) => term)).toEqual([ballot1, 0, ballot1])
    expect(one.applied).toEqual(['empty@1'])
    // Each slot has a majority of its own.
    for (const message of first) if (message.to === 3) group.receive(message)
    group.deliver((from) => from === 3)
    expect(one.applied).toEqual(['empty@1', 'a@1', 'b@1'])
    expect(three.status.lastIndex).toBe(2)
  })

  test('filling a gap keeps the votes after it on the disk', () => {
    const acceptor = new ScriptedMember(3, [1, 2, 3])
    acceptor.hear(1, ballot1, accept(2, ballot1, 'b'))
    acceptor.hear(1, ballot1, accept(1, ballot1, 'a'))
    acceptor.restart()
    acceptor.hear(1, ballot1, { kind: 'accept', first: 3, chosen: 2, round: 1, values: [] })
    expect(acceptor.applied).toEqual(['a@1', 'b@1'])
  })

  test('an accept far beyond the last slot is not taken', () => {
    const acceptor = new ScriptedMember(3, [1, 2, 3])
    acceptor.hear(1, ballot1, accept(maxGapSlots + 2, ballot1, 'far'))
    expect(acceptor.told('accepted')).toMatchObject([{ count: 0, missing: 1 }])
    expect(acceptor.disk.entries).toEqual([])
  })

  test('a new leader fills gaps with no-ops, and keeps the commands after them', () => {
    const group = ledGroup()
    const [, two, three] = group.members
    two.hear(1, ballot1, accept(4, ballot1, 'c'))
    group.campaign(three, among(2, 3))
    expect(three.applied).toEqual(['empty@1', 'empty@1', 'empty@1', 'c@1', 'empty@3'])
  })

  test('a deposed leader says so before it applies a no-op in the place of its command', () => {
    const group = ledGroup()
    const [one] = group.members
    one.propose('a')
    one.effects = []
    const values = [{ index: 2, term: 1, kind: 'empty', data: new Uint8Array(0) }] as const
    one.hear(2, 2_000_002, { kind: 'accept', first: 2, chosen: 2, round: 0, values })
    const order = one.effects
      .map(({ type }) => type)
      .filter((type) => type === 'stateChanged' || type === 'apply')
    expect(order).toEqual(['stateChanged', 'apply'])
  })
})

describe('ghosts', () => {
  test('a command that one leader never saw has no effect under the next', () => {
    const group = ledGroup()
    const [one, two, three] = group.members
    one.propose('a', 'ghost')
    group.deliver(nowhere)
    group.campaign(two, among(2, 3))
    group.campaign(three, among(1, 3))
    expect(three.applied).toEqual(['empty@1', 'empty@2', 'empty@2', 'empty@3'])
  })

  test('an acceptor drops the votes that can only become ghosts, so later writes do not repeat them', () => {
    const group = ledGroup()
    const [one, two] = group.members
    one.propose(...Array.from({ length: 50 }, () => 'ghost'))
    group.deliver(nowhere)
    group.campaign(two, among(2, 3))
    group.heartbeat(two)
    two.propose('b')
    group.deliver()
    expect(one.all('persist').at(-1)?.entries).toHaveLength(1)
    expect(one.applied).toEqual(['empty@1', 'empty@2', 'b@2'])
  })
})
