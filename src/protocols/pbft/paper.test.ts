import { describe, expect, test } from 'vitest'
import { bytesFromText } from '../../core/base/bytes.ts'
import { faultsTolerated } from '../consensus.ts'
import type { NodeId } from '../raft/types.ts'
import { type Certificate, type Claim, type MessageOf, nothingPrepared } from './messages.ts'
import { Roster } from './roster.ts'
import { command, ScriptedGroup, timeoutMs } from './scripted-group.test-support.ts'
import { statements } from './statements.ts'

describe('quorums (OSDI section 3)', () => {
  test('any two share an honest replica, and the honest replicas alone are one', () => {
    for (let size = 1; size <= 64; size++) {
      const { quorum, weak, blocking } = new Roster(Array.from({ length: size }, (_, i) => i + 1))
      const faults = faultsTolerated('pbft', size)
      expect(2 * quorum - size).toBeGreaterThan(faults)
      expect(quorum).toBeLessThanOrEqual(size - faults)
      expect(Math.min(weak, blocking)).toBeGreaterThan(faults)
      expect(blocking).toBeLessThanOrEqual(size - 2 * faults)
    }
  })
})

describe('the normal case (OSDI section 4.2)', () => {
  test('a batch takes one pre-prepare, and a prepare and a commit of each replica', () => {
    const group = new ScriptedGroup()
    group.propose(1, 'a', 'b')
    expect(group.commandsOf(1, 2, 3, 4)).toEqual(['a b', 'a b', 'a b', 'a b'])
    const count = (kind: string): number => group.sent.filter(({ message }) => message.kind === kind).length
    expect([count('pre-prepare'), count('prepare'), count('commit'), group.sent.length]).toEqual([
      3, 12, 12, 27,
    ])
  })

  test('a replica sends no commit on fewer than 2f + 1 prepares', () => {
    const group = new ScriptedGroup()
    group.stop(3, 4)
    group.propose(1, 'a')
    expect(group.sentBy(2, 'prepare')).not.toEqual([])
    expect(group.sentBy(2, 'commit')).toEqual([])
  })

  test('a replica executes nothing on fewer than 2f + 1 commits, however often they come', () => {
    const group = new ScriptedGroup()
    group.isLost = (_, __, { kind }) => kind === 'commit'
    group.propose(1, 'a')
    for (const index of [2, 2, 3]) group.say(1, 2, { kind: 'commit', view: 1, index })
    group.say(3, 2, { kind: 'commit', view: 2, index: 2 })
    expect(group.commandsOf(2)).toEqual([''])
    group.say(4, 2, { kind: 'commit', view: 1, index: 2 })
    expect(group.commandsOf(2)).toEqual(['a'])
  })

  test('a replica executes only what it has prepared itself', () => {
    const group = new ScriptedGroup()
    group.propose(1, 'a')
    const start = group.positionOf(4)
    group.isLost = (_, to, { kind }) => to === 4 && kind === 'pre-prepare'
    group.say(1, 4, group.prePrepare(1, start, [command(1, 'other')]))
    group.propose(1, 'b')
    expect(group.commandsOf(2, 4)).toEqual(['a b', 'a'])
    group.run(500)
    expect(group.commandsOf(4)).toEqual(['a b'])
  })

  test('a prepare and a commit wait for the disk', () => {
    const group = new ScriptedGroup()
    group.at(2).isDiskStalled = true
    group.propose(1, 'a')
    expect([...group.sentBy(2, 'prepare'), ...group.sentBy(2, 'commit')]).toEqual([])
    group.at(2).isDiskStalled = false
    group.step(2, { type: 'tick' })
    expect([group.sentBy(2, 'prepare').length, group.sentBy(2, 'commit').length]).toEqual([3, 3])
  })

  test("a replica's own commit counts only when its certificate is durable", () => {
    const group = new ScriptedGroup()
    group.isLost = (from, _, { kind }) => from === 4 && kind === 'commit'
    group.at(2).isDiskStalled = true
    group.propose(1, 'a')
    expect(group.commandsOf(2)).toEqual([''])
    group.at(2).isDiskStalled = false
    group.step(2, { type: 'tick' })
    expect(group.commandsOf(2)).toEqual(['a'])
  })

  test('a backup refuses a second pre-prepare for a slot, after a restart too, and suspects the primary', () => {
    const group = new ScriptedGroup()
    const start = group.positionOf(2)
    group.stop(1, 3, 4)
    const first = group.prePrepare(1, start, [command(1, 'a')])
    group.say(1, 2, first)
    group.start(2)
    group.say(1, 2, group.prePrepare(1, start, [command(1, 'b'), command(1, 'c')]))
    expect(new Set(group.sentBy(2, 'prepare').map(({ claim }) => claim.digest))).toEqual(
      new Set([first.digest]),
    )
    expect(group.sentBy(2, 'status').at(-1)?.suspicion).toBeDefined()
  })

  test.each([
    ['of a backup', 3, 1, 1],
    ['of another view', 1, 5, 5],
    ['whose operation claims another view', 1, 1, 5],
  ])('a backup refuses a pre-prepare %s', (_, from, view, claimed) => {
    const group = new ScriptedGroup()
    group.say(from, 2, group.prePrepare(view, group.positionOf(2), [command(claimed, 'a')]))
    expect(group.at(2).machine.status().lastIndex).toBe(1)
  })

  test('a pre-prepare that overtakes another waits for it', () => {
    const group = new ScriptedGroup()
    group.isLost = (_, to, { kind }) => to === 2 && kind === 'pre-prepare'
    group.propose(1, 'a')
    group.propose(1, 'b')
    for (const message of group.sentBy(1, 'pre-prepare').toReversed()) group.say(1, 2, message)
    expect(group.commandsOf(2)).toEqual(['a b'])
  })

  test.each(['pre-prepare', 'prepare', 'commit'])('a lost %s is sent again (TOCS section 5.2)', (lost) => {
    const group = new ScriptedGroup()
    group.isLost = (_, __, { kind }) => kind === lost
    group.propose(1, 'a')
    group.isLost = () => false
    group.run(400)
    expect([group.commandsOf(1, 4), group.viewsOf(1)]).toEqual([['a', 'a'], [1]])
  })

  test('commands that come while the window is full share a batch (TOCS section 6.1)', () => {
    const group = new ScriptedGroup(4, { inflightMessagesMax: 1 })
    group.isLost = (_, __, { kind }) => kind === 'commit'
    for (const text of 'abcd') group.propose(1, text)
    group.isLost = () => false
    group.run(100)
    const batches = group.sent.flatMap(({ to, message }) =>
      to === 2 && message.kind === 'pre-prepare' ? [message.operations.length] : [],
    )
    expect([batches, group.commandsOf(2)]).toEqual([[1, 3], ['a b c d']])
  })
})

describe('checkpoints (OSDI section 4.3)', () => {
  test('a backup refuses slots beyond the high watermark', () => {
    const group = new ScriptedGroup(4, { checkpointInterval: 2 })
    const fill = (length: number): number => {
      group.say(
        1,
        2,
        group.prePrepare(
          1,
          group.positionOf(2),
          Array.from({ length }, () => command(1, 'a')),
        ),
      )
      return group.at(2).machine.status().lastIndex
    }
    expect([fill(8), fill(7)]).toEqual([1, 8])
  })

  test('the watermarks move when 2f + 1 replicas have the same checkpoint', () => {
    const group = new ScriptedGroup(4, { checkpointInterval: 2 })
    group.isLost = (_, __, { kind }) => kind === 'checkpoint'
    group.propose(1, ...'abcde')
    const checkpoint = { kind: 'checkpoint', ...group.positionOf(1) } as const
    group.say(2, 1, checkpoint)
    group.say(3, 1, { ...checkpoint, digest: 'another' })
    expect(group.commandsOf(1)).toEqual(['a b c'])
    group.say(4, 1, checkpoint)
    expect(group.commandsOf(1)).toEqual(['a b c d e'])
  })
})

/** Only replica 3 executes `a`; 1, 3 and 4 have prepared it, and 2, the next primary, has never seen it. */
function groupWithSlotInDoubt(): ScriptedGroup {
  const group = new ScriptedGroup()
  group.isLost = (_, to, { kind }) => to === 2 || (kind === 'commit' && to !== 3)
  group.propose(1, 'a')
  group.isLost = () => false
  return group
}

function endView(group: ScriptedGroup, view: number, ids: readonly NodeId[]): void {
  const votes = group.votes([1, 2], statements.suspicion(view + 1))
  for (const id of ids) group.say(id === 1 ? 2 : 1, id, { kind: 'suspicions', view: view + 1, votes })
}

describe('view changes (OSDI section 4.4)', () => {
  test('a slot that one replica has executed survives, though the new primary never saw it', () => {
    const group = groupWithSlotInDoubt()
    expect(group.commandsOf(2, 3, 4)).toEqual(['', 'a', ''])
    group.stop(1)
    group.run(timeoutMs + 200)
    group.propose(2, 'b')
    expect(group.commandsOf(2, 3, 4)).toEqual(['a b', 'a b', 'a b'])
  })

  test('it survives when all replicas restart, and a liar hides its certificate', () => {
    const group = groupWithSlotInDoubt()
    group.stop(1, 3)
    for (const id of [2, 4]) group.start(id)
    endView(group, 1, [2, 4])
    const signature = group.keysOf(1).sign(statements.viewChange(2, nothingPrepared.claim))
    group.say(1, 2, { kind: 'view-change', view: 2, prepared: nothingPrepared, signature })
    expect(group.sentBy(2, 'new-view')[0]?.selected.claim).toEqual({ view: 1, ...group.positionOf(3) })
  })

  test('a replica that has sent its view-change prepares nothing more in the old view, after a restart too', () => {
    const group = new ScriptedGroup()
    group.isLost = () => true
    endView(group, 1, [3])
    group.start(3)
    group.say(1, 3, group.prePrepare(1, group.positionOf(3), [command(1, 'a')]))
    expect([group.viewsOf(3), group.sentBy(3, 'prepare')]).toEqual([[2], []])
  })

  describe('a backup checks the new-view', () => {
    const group = groupWithSlotInDoubt()
    const high = group.certificate({ view: 1, ...group.positionOf(4) }, [1, 3, 4])
    const low = group.certificate({ view: 1, ...group.positionOf(4, 1) }, [1, 3, 4])
    const change = (signer: NodeId, claim: Claim, view = 2): MessageOf<'new-view'>['changes'][number] => ({
      signer,
      claim,
      signature: group.keysOf(signer).sign(statements.viewChange(view, claim)),
    })
    const [ofOne, ofTwo, ofThree] = [change(1, low.claim), change(2, low.claim), change(3, high.claim)]
    const roleAfter = (
      from: NodeId,
      changes: MessageOf<'new-view'>['changes'],
      selected: Certificate,
    ): string => {
      const fresh = groupWithSlotInDoubt()
      fresh.isLost = () => true
      fresh.say(from, 4, { kind: 'new-view', view: 2, changes, selected })
      const { role, term } = fresh.at(4).machine.status()
      return `${role} in view ${term}`
    }

    test('and follows a true one', () => {
      expect(roleAfter(2, [ofOne, ofTwo, ofThree], high)).toBe('follower in view 2')
    })

    test.each([
      ['of a replica that is not the primary', 3, [ofOne, ofTwo, ofThree], high],
      ['with too few view-changes', 2, [ofOne, ofTwo], low],
      ['with a view-change twice', 2, [ofOne, ofTwo, ofTwo], low],
      ['with a view-change that was altered', 2, [ofOne, ofTwo, { ...ofThree, claim: low.claim }], low],
      ['with a view-change for another view', 2, [ofOne, ofTwo, change(3, low.claim, 1)], low],
      ['that passes over the highest certificate', 2, [ofOne, ofTwo, ofThree], low],
      [
        'whose certificate has too few prepares',
        2,
        [ofOne, ofTwo, ofThree],
        group.certificate(high.claim, [1, 2]),
      ],
      [
        'whose certificate has a prepare twice',
        2,
        [ofOne, ofTwo, ofThree],
        group.certificate(high.claim, [1, 2, 2]),
      ],
      ['whose certificate is for another log', 2, [ofOne, ofTwo, ofThree], { ...high, votes: low.votes }],
    ])('and refuses one %s', (_, from, changes, selected) => {
      expect(roleAfter(from, changes, selected)).toBe('follower in view 1')
    })
  })

  test('a certificate of a later view beats a longer one of an earlier view', () => {
    const group = new ScriptedGroup()
    group.isLost = (_, to, { kind }) => kind === 'prepare' && to !== 1
    group.propose(1, ...'abcde')
    group.stop(1)
    group.isLost = () => false
    endView(group, 1, [2, 3, 4])
    group.propose(2, 'f')
    group.stop(2)
    group.start(1)
    group.run(2 * timeoutMs)
    expect([group.viewsOf(1, 3, 4), group.commandsOf(1, 3, 4)]).toEqual([
      [3, 3, 3],
      ['f', 'f', 'f'],
    ])
  })

  test('the new primary passes over a certificate whose log nobody gives it', () => {
    const group = new ScriptedGroup()
    const prepared = group.certificate({ view: 1, index: 9, digest: 'withheld' }, [1, 3, 4])
    group.stop(1)
    group.isLost = (from, _, { kind }) => from === 4 && kind === 'view-change'
    const signature = group.keysOf(1).sign(statements.viewChange(2, prepared.claim))
    group.say(1, 2, { kind: 'view-change', view: 2, prepared, signature })
    endView(group, 1, [2, 3, 4])
    expect(group.sentBy(2, 'fetch')).not.toEqual([])
    group.isLost = () => false
    group.run(500)
    group.propose(2, 'a')
    expect(group.commandsOf(3)).toEqual(['a'])
  })
})

describe('liveness (OSDI section 4.5.2)', () => {
  test('the timeout doubles with each view that fails, and comes down after progress', () => {
    const group = new ScriptedGroup()
    const secondsOfView = (): number => {
      const [startMs, [view]] = [group.nowMs, group.viewsOf(4)]
      while (group.viewsOf(4)[0] === view) group.run(100)
      return Math.round((group.nowMs - startMs) / 1_000)
    }
    group.isLost = (_, __, { kind }) => kind === 'prepare'
    group.propose(1, 'a')
    expect([secondsOfView(), secondsOfView(), secondsOfView()]).toEqual([1, 2, 4])
    group.isLost = () => false
    group.run(300)
    group.isLost = (_, __, { kind }) => kind === 'prepare'
    group.propose(4, 'b')
    expect(secondsOfView()).toBe(1)
  })

  test('f replicas cannot end a view, nor can their signatures under other names', () => {
    const group = new ScriptedGroup()
    const votes = group.votes([4], statements.suspicion(2))
    const renamed = votes.map((vote) => ({ ...vote, signer: 3 }))
    const stale = group.votes([3, 4], statements.suspicion(1))
    for (const each of [votes, [...votes, ...votes], [...votes, ...renamed], stale])
      group.say(4, 2, { kind: 'suspicions', view: 2, votes: each })
    expect(group.viewsOf(2)).toEqual([1])
  })

  test('backups replace a primary that sends heartbeats and ignores a request (section 4.1)', () => {
    const group = new ScriptedGroup()
    group.isLost = (_, to, { kind }) => to === 1 && kind === 'request'
    group.step(3, { type: 'request', id: 7, request: bytesFromText('a') })
    group.run(2 * timeoutMs + 200)
    expect([group.viewsOf(3), group.commandsOf(1, 3)]).toEqual([[2], ['a', 'a']])
    expect(group.at(3).all('answer')).toEqual([
      { type: 'answer', id: 7, answer: { isExecuted: true, index: 3 } },
    ])
  })

  test('a client that leaves out the primary cannot have it replaced, and is served once', () => {
    const group = new ScriptedGroup()
    group.stop(4)
    const operation = group.request(4, command(1, 'a'), 1)
    group.run(4 * timeoutMs, () => {
      for (const to of group.commandsOf(1)[0] === '' ? [2, 3] : [1, 2, 3])
        group.say(4, to, { kind: 'request', operation })
    })
    expect([group.viewsOf(2), group.commandsOf(2)]).toEqual([[1], ['a']])
  })
})
