import { describe, expect, test } from 'vitest'
import { MemberDisk } from '../../testing/consensus/member-disk.ts'
import type { Configuration } from '../raft/types.ts'
import { Ensemble, electionTimeoutMs, heartbeatMs } from './ensemble.test-support.ts'

function change(ensemble: Ensemble, leader: number, target: Configuration): void {
  ensemble.at(leader).step({ type: 'changeConfiguration', id: 1, target })
  ensemble.pass(heartbeatMs)
}

describe('leadership', () => {
  test('a lone voter leads without waiting, also after a restart', () => {
    const ensemble = new Ensemble(1)
    ensemble.pass(0)
    ensemble.at(1).propose('a')
    ensemble.run()
    ensemble.at(1).restart()
    ensemble.pass(0)
    expect(ensemble.at(1).machine.status()).toMatchObject({ role: 'leader', term: 2, committedInTerm: true })
    expect(ensemble.at(1).commands).toEqual(['a'])
  })

  test('a leader without a quorum steps down, and the others elect another', () => {
    const ensemble = Ensemble.established(3)
    ensemble.isolate(3)
    ensemble.pass(electionTimeoutMs + heartbeatMs)
    expect(ensemble.leaders).toEqual([2])
    expect(ensemble.at(3).machine.standing()).toEqual({ role: 'looking', hasQuorum: false })
  })

  test('a member that comes back deposes nobody, although it would win an election', () => {
    const ensemble = Ensemble.established(3)
    ensemble.kill(3)
    ensemble.pass(heartbeatMs)
    for (const _ of [1, 2]) {
      ensemble.at(3).restart()
      ensemble.pass(2 * electionTimeoutMs)
    }
    expect(ensemble.at(3).machine.status()).toMatchObject({ leader: 2, term: 2 })
  })

  test('a leader moves to a later epoch for a member that has accepted one', () => {
    const ensemble = Ensemble.established(3)
    ensemble.at(1).disk.write({ type: 'persist', sequence: 1, entries: [], hardState: { term: 5, vote: 1 } })
    ensemble.at(1).restart()
    ensemble.pass(0)
    for (const { machine: zab } of ensemble.servers)
      expect(zab.status()).toMatchObject({ leader: 3, term: 6 })
  })

  test('a hand-over waits for the heir to catch up, and refuses proposals meanwhile', () => {
    const ensemble = Ensemble.established(3)
    const leader = ensemble.at(3)
    ensemble.isolate(1)
    leader.propose('a')
    leader.step({ type: 'transferLeadership', to: 1 })
    leader.propose('b')
    expect(leader.effects.at(-1)).toMatchObject({ type: 'proposalsDropped', reason: 'transferring' })
    ensemble.run()
    expect(ensemble.dialogue(1, 3)).not.toContain('HANDOVER')
    ensemble.release()
    expect(ensemble.leaders).toEqual([1])
    expect(ensemble.at(1).commands).toEqual(['a'])
  })

  test('a hand-over to a member that is down is given up', () => {
    const ensemble = Ensemble.established(3)
    ensemble.kill(1)
    ensemble.at(3).step({ type: 'transferLeadership', to: 1 })
    ensemble.pass(electionTimeoutMs)
    ensemble.at(3).propose('a')
    ensemble.run()
    expect(ensemble.at(2).commands).toEqual(['a'])
  })

  test('a member that should not lead hands over, and then only votes', () => {
    const ensemble = Ensemble.established(3)
    ensemble.at(3).step({ type: 'setEligible', eligible: false })
    ensemble.run()
    expect(ensemble.leaders).toEqual([1])
    ensemble.kill(1)
    ensemble.pass(heartbeatMs)
    expect(ensemble.leaders).toEqual([2])
  })
})

describe('reads', () => {
  test.each([1, 3])('member %i reads after a quorum has answered a later PING', (id) => {
    const ensemble = Ensemble.established(3)
    ensemble.at(3).propose('a')
    ensemble.withholds = ({ kind }) => kind === 'PONG'
    ensemble.run()
    ensemble.at(id).step({ type: 'read', id: 7 })
    ensemble.run()
    expect(ensemble.at(id).all('readReady')).toEqual([])
    ensemble.release()
    expect(ensemble.at(id).all('readReady')).toEqual([{ type: 'readReady', id: 7, index: 2 }])
  })

  test('a leader that was replaced without knowing it answers no read', () => {
    const ensemble = Ensemble.established(3)
    ensemble.isolate(3)
    for (const id of [1, 2]) ensemble.at(id).restart()
    ensemble.pass(heartbeatMs)
    expect(ensemble.leaders).toEqual([2, 3])
    ensemble.at(3).step({ type: 'read', id: 7 })
    ensemble.pass(electionTimeoutMs)
    expect(ensemble.at(3).all('readReady')).toEqual([])
    expect(ensemble.at(3).all('readDropped')).toEqual([{ type: 'readDropped', id: 7 }])
  })
})

describe('bounds', () => {
  test('proposals wait for the window, and then travel together', () => {
    const ensemble = Ensemble.established(2, { inflightMessagesMax: 2 })
    for (const command of 'abcde') ensemble.at(2).propose(command)
    ensemble.run()
    const sizes = ensemble.sent.flatMap(({ frame }) =>
      frame?.kind === 'PROPOSE' ? frame.entries.length : [],
    )
    expect(sizes).toEqual([1, 1, 3])
  })

  test('too many uncommitted bytes refuse a proposal until they are committed', () => {
    const ensemble = Ensemble.established(2, { uncommittedBytesMax: 50 })
    for (const command of 'ab') ensemble.at(2).propose(command)
    expect(ensemble.at(2).effects.at(-1)).toMatchObject({ type: 'proposalsDropped', reason: 'overloaded' })
    ensemble.run()
    ensemble.at(2).propose('c')
    ensemble.run()
    expect(ensemble.at(1).commands).toEqual(['a', 'c'])
  })

  test('a PROPOSE within announceDelayMs saves the COMMIT', () => {
    const ensemble = Ensemble.established(2, { announceDelayMs: 20 })
    for (const command of 'ab') {
      ensemble.at(2).propose(command)
      ensemble.run()
    }
    expect(ensemble.at(1).commands).toEqual(['a'])
    ensemble.pass(20)
    expect(ensemble.dialogue(1, 2)).toEqual(['PROPOSE', 'ACK', 'PROPOSE', 'ACK', 'COMMIT'])
  })
})

describe('members', () => {
  test('a member without a configuration waits in silence', () => {
    const ensemble = new Ensemble(0)
    const { machine: zab } = ensemble.add()
    ensemble.at(1).step({ type: 'tick' })
    expect([zab.nextDeadlineMs, ensemble.sent]).toEqual([Number.POSITIVE_INFINITY, []])
  })

  test('an observer gets the history and counts for nothing', () => {
    const ensemble = Ensemble.established(2)
    const observer = ensemble.add()
    ensemble.at(2).propose('a')
    change(ensemble, 2, { voters: [1, 2], learners: [3] })
    expect(ensemble.at(2).machine.status().progress.get(3)).toMatchObject({
      state: 'replicate',
      matchIndex: 3,
    })
    expect(observer.machine.standing().role).toBe('observer')
    ensemble.kill(1)
    ensemble.at(2).propose('b')
    ensemble.pass(3 * electionTimeoutMs)
    expect([observer.commands, ensemble.leaders]).toEqual([['a'], []])
  })

  test('a change of several voters needs a quorum of the old and of the new ones', () => {
    const ensemble = Ensemble.established(3)
    for (const _ of [4, 5]) ensemble.add()
    ensemble.isolate(1, 2)
    change(ensemble, 3, { voters: [3, 4, 5] })
    change(ensemble, 3, { voters: [3] })
    expect(ensemble.at(3).machine.status().commitIndex).toBe(1)
    expect(ensemble.at(3).all('configurationRefused')).toMatchObject([{ reason: 'in-progress' }])
    ensemble.release()
    expect(ensemble.at(4).machine.status()).toMatchObject({ commitIndex: 3, configurationIndex: 3 })
    expect(ensemble.at(4).machine.configuration).toEqual({ voters: [3, 4, 5] })
  })

  test('a leader that removes itself names its successor', () => {
    const ensemble = Ensemble.established(3)
    ensemble.at(3).step({ type: 'changeConfiguration', id: 1, target: { voters: [1, 2] } })
    ensemble.run()
    expect(ensemble.leaders).toEqual([1])
  })

  test('a member that gave up its log still speaks for it', () => {
    const ensemble = Ensemble.established(3)
    ensemble.isolate(2)
    ensemble.at(3).propose('a')
    ensemble.run()
    const returned = ensemble.at(1)
    returned.giveUp()
    ensemble.heal()
    ensemble.kill(3)
    ensemble.pass(3 * electionTimeoutMs)
    expect(ensemble.leaders).toEqual([])
    ensemble.at(3).restart()
    ensemble.pass(heartbeatMs)
    expect(returned.commands).toEqual(['a'])
  })

  test('a follower that has lost what it acknowledged is reported once', () => {
    const ensemble = Ensemble.established(3)
    ensemble.at(1).disk = new MemberDisk('zab')
    for (const _ of [1, 2]) {
      ensemble.at(1).restart()
      ensemble.pass(heartbeatMs)
    }
    expect(ensemble.at(3).all('peerLostData')).toEqual([{ type: 'peerLostData', peer: 1, matchIndex: 1 }])
  })
})
