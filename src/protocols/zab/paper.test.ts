import { describe, expect, test } from 'vitest'
import { encodeFrame } from './codec.ts'
import { Ensemble, electionTimeoutMs, heartbeatMs, type Sent } from './ensemble.test-support.ts'
import type { Frame, Sequenced } from './packets.ts'

const hand = (ensemble: Ensemble, from: number, to: number, term: number, frame: Frame): void => {
  ensemble
    .at(to)
    .step({ type: 'receive', message: { type: 'protocol', from, to, term, data: encodeFrame(frame) } })
  ensemble.run()
}

/** Member 3 leads and has committed `a` with member 2. Member 1 lacks it, and starts anew. */
function withLaggard(): Ensemble {
  const ensemble = Ensemble.established(3)
  ensemble.at(1).isUp = false
  ensemble.at(3).propose('a')
  ensemble.run()
  ensemble.at(1).restart()
  ensemble.sent = []
  return ensemble
}

describe('leader election', () => {
  test('among equal histories the highest id wins', () => {
    expect(Ensemble.established(5).leaders).toEqual([5])
  })

  test('a later zxid beats a higher id', () => {
    const ensemble = Ensemble.established(3)
    ensemble.isolate(2)
    ensemble.at(3).propose('a')
    ensemble.heal()
    ensemble.kill(3)
    ensemble.pass(heartbeatMs)
    expect(ensemble.leaders).toEqual([1])
    expect(ensemble.at(2).commands).toEqual(['a'])
  })

  test('a later current epoch beats a longer history', () => {
    const ensemble = Ensemble.established(3)
    ensemble.isolate(3)
    ensemble.at(3).propose('x', 'y', 'z')
    ensemble.kill(3)
    ensemble.pass(heartbeatMs)
    ensemble.heal()
    ensemble.at(3).restart()
    ensemble.kill(2)
    ensemble.pass(2 * heartbeatMs)
    expect(ensemble.leaders).toEqual([1])
  })

  test('the best candidate does not block the others when only one member hears it', () => {
    const ensemble = new Ensemble(5)
    ensemble.at(1).isUp = false
    ensemble.withholds = ({ from, to }) => from === 5 && to !== 4
    ensemble.pass(2 * electionTimeoutMs)
    expect(ensemble.leaders).toEqual([4])
  })

  test('a member that hears nobody does not stand', () => {
    const ensemble = new Ensemble(3)
    ensemble.withholds = ({ to }) => to === 3
    ensemble.pass(heartbeatMs)
    expect(ensemble.leaders).toEqual([2])
  })
})

describe('discovery (section IV, phase 1)', () => {
  test('an epoch goes through the three phases in order', () => {
    const ensemble = new Ensemble(3)
    ensemble.pass(0)
    ensemble.at(3).propose('a')
    ensemble.run()
    expect(ensemble.dialogue(1, 3).join(' ')).toBe(
      'CEPOCH NEWEPOCH ACKEPOCH DIFF PROPOSE NEWLEADER ACK ACK-LD COMMIT-LD PROPOSE ACK COMMIT',
    )
  })

  test('the new epoch is later than any that the quorum has accepted (l.1.1)', () => {
    const ensemble = new Ensemble(2)
    ensemble.at(1).disk.write({ type: 'persist', sequence: 1, entries: [], hardState: { term: 7, vote: 0 } })
    ensemble.at(1).restart()
    ensemble.pass(0)
    expect(ensemble.at(2).machine.status()).toMatchObject({ role: 'leader', term: 8, vote: 8 })
  })

  test('ACKEPOCH waits until the accepted epoch is durable, and the current epoch stays (f.1.2)', () => {
    const ensemble = new Ensemble(2)
    ensemble.at(1).isDiskStalled = true
    ensemble.pass(0)
    expect(ensemble.dialogue(1, 2)).toEqual(['CEPOCH', 'NEWEPOCH'])
    ensemble.at(1).write(1)
    expect(ensemble.dialogue(1, 2).at(-1)).toBe('ACKEPOCH')
    expect(ensemble.at(1).disk.hardState).toEqual({ term: 1, vote: 0 })
  })

  test('a follower refuses an epoch before the one that it has accepted (f.1.2)', () => {
    const ensemble = withLaggard()
    ensemble.withholds = ({ kind }) => kind === 'CEPOCH'
    ensemble.pass(0)
    const { nonce } = (ensemble.withheld[0] as Sent).frame as Extract<Frame, { kind: 'CEPOCH' }>
    hand(ensemble, 3, 1, 0, { kind: 'NEWEPOCH', nonce, session: 99 })
    expect(ensemble.dialogue(1, 3)).not.toContain('ACKEPOCH')
  })

  test('a follower that accepted the same epoch from another does not count', () => {
    const ensemble = new Ensemble(2)
    ensemble.at(1).isDiskStalled = true
    ensemble.withholds = ({ kind }) => kind === 'ACKEPOCH'
    ensemble.pass(0)
    ensemble.at(1).write(1)
    // After a restart it cannot tell whose epoch it accepted.
    ensemble.at(1).restart()
    ensemble.heal()
    ensemble.pass(heartbeatMs)
    expect(ensemble.sent.findLast(({ kind }) => kind === 'ACKEPOCH')?.frame).toMatchObject({
      isPromise: false,
    })
    expect(ensemble.dialogue(1, 2)).not.toContain('NEWLEADER')
    ensemble.pass(3 * electionTimeoutMs)
    expect(ensemble.at(2).machine.status()).toMatchObject({ role: 'leader', term: 2 })
  })

  test('a follower with a better history than the leader does not count (l.1.2)', () => {
    const ensemble = withLaggard()
    ensemble.kill(3)
    ensemble.withholds = ({ kind }) => kind === 'NOTIFICATION'
    ensemble.at(2).restart()
    ensemble.at(1).restart()
    // The election goes wrong: member 1 hears that member 2 has nothing, and member 2 hears that member 1 is far ahead.
    const nothing = { currentEpoch: 0, lastZxid: { term: 0, index: 0 } }
    hand(ensemble, 2, 1, 1, { kind: 'NOTIFICATION', state: 'looking', vote: 1, ...nothing })
    ensemble.pass(heartbeatMs)
    hand(ensemble, 1, 2, 1, { kind: 'NOTIFICATION', state: 'elected', vote: 1, ...nothing, currentEpoch: 9 })
    expect(ensemble.dialogue(1, 2).slice(-3)).toEqual(['CEPOCH', 'NEWEPOCH', 'ACKEPOCH'])
    expect(ensemble.leaders).toEqual([])
  })
})

describe('synchronisation (section IV, phase 2)', () => {
  test('DIFF brings what a follower lacks', () => {
    const ensemble = withLaggard()
    ensemble.pass(0)
    expect(ensemble.dialogue(1, 3).join(' ')).toBe(
      'CEPOCH NEWEPOCH ACKEPOCH DIFF PROPOSE NEWLEADER ACK-LD COMMIT-LD',
    )
    expect(ensemble.at(1).commands).toEqual(['a'])
  })

  test('TRUNC removes proposals that the new epoch has skipped', () => {
    const ensemble = Ensemble.established(3)
    ensemble.isolate(3)
    ensemble.at(3).propose('x', 'y')
    ensemble.pass(2 * electionTimeoutMs)
    ensemble.at(2).propose('a')
    ensemble.heal()
    ensemble.pass(heartbeatMs)
    expect(ensemble.sent.find(({ kind }) => kind === 'TRUNC')).toMatchObject({ to: 3, frame: { index: 1 } })
    expect(ensemble.at(3).commands).toEqual(['a'])
    expect(ensemble.at(3).disk.entries).toEqual(ensemble.at(2).disk.entries)
  })

  test('SNAP replaces a history that the log no longer reaches', () => {
    const ensemble = withLaggard()
    ensemble.at(3).compact()
    ensemble.at(3).propose('b')
    ensemble.pass(0)
    expect(ensemble.dialogue(1, 3)).toContain('SNAP')
    expect(ensemble.at(1).commands).toEqual(['a', 'b'])
    expect(ensemble.at(1).machine.standing().role).toBe('follower')
  })

  test('the history is durable before the current epoch, and both before ACK-LD (f.2.1)', () => {
    const ensemble = withLaggard()
    const laggard = ensemble.at(1)
    ensemble.withholds = ({ kind }) => kind === 'ACKEPOCH'
    ensemble.kill(3)
    ensemble.pass(heartbeatMs)
    laggard.isDiskStalled = true
    ensemble.release()
    const states: string[] = []
    do {
      ensemble.run()
      const { hardState, entries } = laggard.disk
      states.push(
        `epoch ${hardState.vote}, ${entries.length} entries, ${ensemble.dialogue(1, 2).includes('ACK-LD')}`,
      )
    } while (laggard.write(1))
    expect(states).toEqual([
      'epoch 1, 1 entries, false',
      'epoch 1, 3 entries, false',
      'epoch 2, 3 entries, true',
    ])
  })

  test.each([0, 1, 2])(
    'a committed proposal survives a crash after %i writes of a synchronisation',
    (writes) => {
      const ensemble = withLaggard()
      const laggard = ensemble.at(1)
      ensemble.withholds = ({ kind }) => kind === 'ACKEPOCH'
      ensemble.kill(3)
      ensemble.pass(heartbeatMs)
      laggard.isDiskStalled = true
      ensemble.release()
      for (let done = 0; done < writes; done++) laggard.write(1)
      ensemble.kill(2)
      for (const id of [1, 3]) ensemble.at(id).restart()
      ensemble.pass(heartbeatMs)
      expect([laggard.commands, ensemble.at(3).commands]).toEqual([['a'], ['a']])
    },
  )

  test('ACK-LD waits for the history when the epoch is the same as before', () => {
    const ensemble = withLaggard()
    ensemble.at(1).isDiskStalled = true
    ensemble.pass(0)
    expect(ensemble.dialogue(1, 3).at(-1)).toBe('NEWLEADER')
  })

  test('a leader proposes nothing before a quorum has its history (primary integrity, section III)', () => {
    const ensemble = withLaggard()
    ensemble.withholds = ({ kind }) => kind === 'ACK-LD'
    ensemble.kill(3)
    ensemble.pass(heartbeatMs / 2)
    ensemble.at(2).propose('early')
    expect(ensemble.at(2).machine.standing().role).toBe('prospective leader')
    expect(ensemble.at(2).effects.at(-1)).toMatchObject({ type: 'proposalsDropped', reason: 'not-leader' })
    ensemble.release()
    expect(ensemble.leaders).toEqual([2])
  })

  test('a proposal that only the new leader holds is delivered before its own (global primary order)', () => {
    const ensemble = Ensemble.established(3)
    ensemble.withholds = ({ kind, to }) => kind === 'ACK' || to === 2
    ensemble.at(3).propose('a')
    ensemble.run()
    ensemble.heal()
    ensemble.kill(3)
    ensemble.pass(heartbeatMs)
    ensemble.at(1).propose('b')
    ensemble.run()
    expect(ensemble.at(2).commands).toEqual(['a', 'b'])
  })
})

describe('broadcast (section IV, phase 3)', () => {
  test('many proposals are outstanding at once, and are delivered in order (local primary order)', () => {
    const ensemble = Ensemble.established(3)
    ensemble.withholds = ({ kind }) => kind === 'ACK'
    for (const command of 'abc') ensemble.at(3).propose(command)
    ensemble.run()
    expect(ensemble.dialogue(1, 3).slice(0, 3)).toEqual(['PROPOSE', 'PROPOSE', 'PROPOSE'])
    expect(ensemble.at(3).commands).toEqual([])
    ensemble.release()
    for (const { commands } of ensemble.servers) expect(commands).toEqual(['a', 'b', 'c'])
  })

  test('a commit waits for the disks of a quorum (f.3.1, l.3.2)', () => {
    const ensemble = Ensemble.established(3)
    for (const server of ensemble.servers) server.isDiskStalled = true
    ensemble.at(3).propose('a')
    ensemble.run()
    ensemble.at(1).write(1)
    ensemble.pass(heartbeatMs)
    expect(ensemble.at(3).commands).toEqual([])
    ensemble.at(2).write(1)
    ensemble.run()
    expect(ensemble.at(3).commands).toEqual(['a'])
  })
})

describe('the holes that model checking found in the paper', () => {
  test('a follower that joins gets the proposals made before its ACK-LD', () => {
    const ensemble = withLaggard()
    ensemble.withholds = ({ kind }) => kind === 'ACK-LD'
    ensemble.pass(0)
    ensemble.at(3).propose('b')
    ensemble.run()
    expect(ensemble.at(1).machine.status().lastIndex).toBe(3)
    ensemble.release()
    expect(ensemble.at(1).commands).toEqual(['a', 'b'])
  })

  test('a proposal that came with the history is dropped when it comes again', () => {
    const ensemble = withLaggard()
    ensemble.pass(0)
    const packets = ensemble.sent.flatMap(({ to, frame }) =>
      to === 1 && frame && 'sequence' in frame ? frame : [],
    )
    const again = { ...packets.find(({ kind }) => kind === 'PROPOSE'), sequence: packets.length } as Sequenced
    ensemble.at(1).effects = []
    hand(ensemble, 3, 1, 1, again)
    expect(again.kind).toBe('PROPOSE')
    expect(ensemble.at(1).effects).toEqual([])
  })

  test('COMMIT-LD names what the leader has committed since NEWLEADER', () => {
    const ensemble = withLaggard()
    ensemble.withholds = ({ kind }) => kind === 'ACK-LD'
    ensemble.pass(0)
    ensemble.at(3).propose('b')
    ensemble.run()
    ensemble.deliver(...ensemble.withheld)
    expect(ensemble.withheld[0]?.frame).toMatchObject({ index: 2 })
    expect(ensemble.sent.find(({ kind }) => kind === 'COMMIT-LD')?.frame).toMatchObject({ index: 3 })
  })

  test('COMMIT-LD does not name proposals that the follower has and a quorum lacks', () => {
    const ensemble = Ensemble.established(5)
    ensemble.isolate(5)
    ensemble.at(5).propose('x')
    ensemble.at(1).restart()
    ensemble.isolate(1, 5)
    ensemble.pass(heartbeatMs)
    expect(ensemble.at(1).machine.status()).toMatchObject({ leader: 5, lastIndex: 2, commitIndex: 1 })
  })
})

describe('the channels that the paper assumes (section II)', () => {
  const withheldProposals = (): Ensemble => {
    const ensemble = Ensemble.established(2)
    ensemble.withholds = ({ kind }) => kind === 'PROPOSE'
    for (const command of 'abc') ensemble.at(2).propose(command)
    ensemble.withholds = () => false
    return ensemble
  }

  test('packets that come doubled and in reverse are taken once and in order', () => {
    const ensemble = withheldProposals()
    ensemble.deliver(...ensemble.withheld.toReversed(), ...ensemble.withheld)
    expect(ensemble.at(1).commands).toEqual(['a', 'b', 'c'])
    expect(ensemble.dialogue(1, 2)).not.toContain('CEPOCH')
  })

  test('a gap ends the session, and the next one needs no election', () => {
    const ensemble = withheldProposals()
    ensemble.deliver(...ensemble.withheld.slice(1))
    expect(ensemble.at(1).machine.status().lastIndex).toBe(1)
    ensemble.pass(heartbeatMs)
    expect(ensemble.at(1).commands).toEqual(['a', 'b', 'c'])
    expect(ensemble.at(2).machine.status()).toMatchObject({ role: 'leader', term: 1 })
  })

  test('a flood of packets behind a gap ends the session at once', () => {
    const ensemble = withheldProposals()
    const { session } = (ensemble.withheld[0] as Sent).frame as Sequenced
    for (let at = 0; at < 256; at++)
      hand(ensemble, 2, 1, 1, { kind: 'PING', round: 1, session, sequence: 100 + at })
    expect(ensemble.at(1).commands).toEqual(['a', 'b', 'c'])
  })

  test('a replay of a whole session that has ended changes no history', () => {
    const ensemble = Ensemble.established(3)
    ensemble.isolate(3)
    ensemble.at(3).propose('x')
    ensemble.pass(2 * electionTimeoutMs)
    ensemble.sent = []
    ensemble.heal()
    ensemble.pass(heartbeatMs)
    const old = ensemble.sent.filter(({ to }) => to === 3)
    ensemble.at(2).propose('a')
    ensemble.run()
    ensemble.at(3).restart()
    ensemble.isolate(3)
    ensemble.deliver(...old)
    expect(old.map(({ kind }) => kind)).toContain('TRUNC')
    expect(ensemble.at(3).disk.entries).toEqual(ensemble.at(2).disk.entries)
  })
})
