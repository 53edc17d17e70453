import { describe, expect, test } from 'vitest'
import { bytesFromText } from '../../core/base/bytes.ts'
import { cheapKeyring } from '../../testing/consensus/pbft-keys.ts'
import { SeededRandom } from '../../testing/world/seeded-random.ts'
import type { Message, NodeId, RestoredState } from '../raft/types.ts'
import { encode } from '../../core/contracts/binary-format.ts'
import { kinds, messageFormat, type Operation } from './messages.ts'
import { Pbft } from './pbft.ts'
import { command, ScriptedGroup, timeoutMs } from './scripted-group.test-support.ts'
import { chain } from './slot-log.ts'
import { statements } from './statements.ts'

const snapshotRequest: Operation = { view: 1, kind: 'snapshot', data: new Uint8Array(0), client: undefined }

function snapshotAt(group: ScriptedGroup, ...ids: NodeId[]): void {
  for (const id of ids) group.step(id, { type: 'snapshotWanted' })
}

describe('authentication', () => {
  test('a message counts only from its sender to its receiver', () => {
    const group = new ScriptedGroup()
    const read = { kind: 'read', nonce: 1 } as const
    const isAnswered = (message: Message): boolean => {
      group.sent.length = 0
      group.step(2, { type: 'receive', message })
      return group.sent.length > 0
    }
    const renamed = Buffer.from(group.keysOf(4).seal(2, encode(messageFormat, read)))
    renamed.writeDoubleLE(3, renamed.length - 24)
    const forgeries: Message[] = [
      { ...group.seal(4, 2, read), from: 3 },
      { type: 'protocol', from: 3, to: 2, term: 1, data: renamed },
      { ...group.seal(3, 4, read), to: 2 },
      { ...group.seal(2, 3, read), from: 3, to: 2 },
      { ...group.seal(3, 2, read), from: 9 },
      { type: 'readIndex', from: 3, to: 2, term: 1, id: 1 },
    ]
    expect(forgeries.filter(isAnswered)).toEqual([])
    expect(isAnswered(group.seal(3, 2, read))).toBe(true)
  })

  test('a prepare with a false signature is no part of a certificate', () => {
    const group = new ScriptedGroup()
    group.stop(3, 4)
    group.propose(1, 'a')
    const claim = { view: 1, ...group.positionOf(2) }
    group.say(4, 2, { kind: 'prepare', claim, signature: group.keysOf(3).sign(statements.prepare(claim)) })
    expect(group.sentBy(2, 'commit')).toEqual([])
    group.say(4, 2, { kind: 'prepare', claim, signature: group.keysOf(4).sign(statements.prepare(claim)) })
    expect(group.sentBy(2, 'commit')).toHaveLength(3)
  })

  test('damaged messages under a true MAC never throw, and change no log', () => {
    const group = new ScriptedGroup(4, { checkpointInterval: 2 })
    group.stop(3)
    group.propose(1, 'a')
    snapshotAt(group, 1, 2)
    group.start(3)
    group.run(2 * timeoutMs)
    group.isLost = (from, to) => from === 1 && to === 4
    group.propose(1, 'b')
    group.run(500)
    group.isLost = () => false
    group.step(1, { type: 'transferLeadership', to: 2 })
    group.step(3, { type: 'read', id: 1 })
    const samples = kinds.map((kind) => group.sent.findLast(({ message }) => message.kind === kind)?.message)
    expect(samples).not.toContain(undefined)
    const random = new SeededRandom(2)
    group.stop(4)
    for (let i = 0; i < 5_000; i++) {
      const body = Buffer.from(encode(messageFormat, random.pick(samples) ?? expect.unreachable()))
      for (let flips = random.integer(1, 3); flips > 0; flips--)
        body[random.integer(0, body.length - 1)] = random.pick([0, 1, 2, 0x7f, 0xff, random.integer(0, 255)])
      const to = random.integer(1, 3)
      const data = group
        .keysOf(4)
        .seal(to, random.chance(0.2) ? body.subarray(0, random.integer(0, body.length)) : body)
      group.step(to, { type: 'receive', message: { type: 'protocol', from: 4, to, term: i, data } })
      if (i % 100 === 0) group.run(100)
    }
    group.propose(2, 'c')
    expect(group.commandsOf(1, 2, 3)).toEqual(['a b c', 'a b c', 'a b c'])
  })
})

describe('the primary', () => {
  test('is replaced at once when its process is gone', () => {
    const group = new ScriptedGroup()
    group.stop(1)
    for (const id of [2, 3]) group.step(id, { type: 'peerUnreachable', peer: 1, isGone: true })
    expect(group.at(2).machine.standing()).toEqual({ role: 'primary', hasQuorum: true })
  })

  test('stays when a backup comes back from a partition', () => {
    const group = new ScriptedGroup()
    group.isLost = (from, to) => from === 4 || to === 4
    group.propose(1, 'a')
    group.run(5 * timeoutMs)
    expect(group.at(4).machine.standing()).toEqual({ role: 'backup', hasQuorum: false })
    group.isLost = () => false
    group.run(timeoutMs)
    expect([group.viewsOf(1, 4), group.commandsOf(4)]).toEqual([[1, 1], ['a']])
  })

  test('steps down without a quorum', () => {
    const group = new ScriptedGroup()
    group.stop(3, 4)
    group.run(timeoutMs + 100)
    group.propose(1, 'a')
    expect(group.at(1).all('proposalsDropped')).toMatchObject([{ reason: 'not-leader' }])
  })

  test('does not lead its view again after a restart, for it may have sent more than it wrote', () => {
    const group = new ScriptedGroup()
    group.at(1).isDiskStalled = true
    group.propose(1, 'a')
    group.start(1)
    group.run(200)
    expect(
      group
        .at(1)
        .all('stateChanged')
        .map(({ role }) => role),
    ).not.toContain('leader')
    expect([group.viewsOf(1), group.commandsOf(1)]).toEqual([[2], ['a']])
  })

  test('hands over when it may not lead, past others that may not', () => {
    const group = new ScriptedGroup()
    for (const id of [2, 1]) group.step(id, { type: 'setEligible', eligible: false })
    expect(group.at(3).machine.status()).toMatchObject({ role: 'leader', term: 3, committedInTerm: true })
  })

  test('is sought at the pace of the timer where none may lead', () => {
    const group = new ScriptedGroup()
    for (const id of [4, 3, 2, 1]) group.step(id, { type: 'setEligible', eligible: false })
    group.run(3 * timeoutMs)
    expect(group.viewsOf(1)[0]).toBeLessThan(10)
  })

  test('refuses commands beyond the bound on uncommitted bytes', () => {
    const group = new ScriptedGroup(4, { uncommittedBytesMax: 100 })
    group.stop(3, 4)
    for (const letter of 'ab') group.propose(1, letter.repeat(60))
    expect(group.at(1).all('proposalsAppended')).toMatchObject([{ firstIndex: 2, term: 1, count: 1 }])
    expect(group.at(1).all('proposalsDropped')).toMatchObject([{ reason: 'overloaded' }])
  })

  test('cannot fill a backup with bytes that are never committed', () => {
    const group = new ScriptedGroup(4, { uncommittedBytesMax: 100, inflightBytesMax: 100 })
    for (let i = 0; i < 10; i++)
      group.say(1, 2, group.prePrepare(1, group.positionOf(2), [command(1, 'a'.repeat(100))]))
    expect(group.at(2).machine.status().lastIndex).toBe(3)
  })
})

describe('a group', () => {
  const fresh: RestoredState = {
    hardState: { term: 0, vote: 0 },
    entries: [],
    initialConfiguration: { voters: [] },
  }

  test('that is idle writes nothing', () => {
    const group = new ScriptedGroup()
    const writes = (): number => [1, 2, 3, 4].flatMap((id) => group.at(id).all('persist')).length
    const before = writes()
    group.run(20 * timeoutMs)
    expect(writes()).toBe(before)
    expect(new Set(group.sent.map(({ message }) => message.kind))).toEqual(new Set(['status']))
  })

  test('goes on without a replica whose disk stands still, and that replica takes no slots without bound', () => {
    const group = new ScriptedGroup(4, { uncommittedBytesMax: 100 })
    group.at(4).isDiskStalled = true
    group.run(2 * timeoutMs, () => group.propose(1, 'a'.repeat(60)))
    expect([group.at(1).commands.length, group.at(4).machine.status().lastIndex]).toEqual([20, 3])
    group.at(4).isDiskStalled = false
    group.run(timeoutMs)
    expect(group.at(4).commands).toHaveLength(20)
  })

  test('of one orders by itself, and again after a restart', () => {
    const group = new ScriptedGroup(1)
    group.propose(1, 'a')
    group.start(1)
    group.step(1, { type: 'setEligible', eligible: false })
    group.propose(1, 'b')
    expect(group.commandsOf(1)).toEqual(['a b'])
  })

  test('without members waits', () => {
    const machine = new Pbft({ id: 1, keyring: cheapKeyring(1, []) }, fresh, new SeededRandom(1), 0)
    expect(machine.step({ type: 'tick' }, 60_000)).toEqual([])
    expect(machine.step({ type: 'read', id: 1 }, 60_000)).toEqual([{ type: 'readDropped', id: 1 }])
  })

  test('needs keys', () => {
    expect(() => new Pbft({ id: 1 }, fresh, new SeededRandom(1), 0)).toThrow('PBFT needs a keyring')
  })

  test('says what became of requests that it cannot serve', () => {
    const group = new ScriptedGroup()
    group.stop(1, 2, 4)
    for (const [id, request] of ['no bytes', bytesFromText('a'), undefined].entries())
      group.step(3, { type: 'request', id, request })
    group.run(11 * timeoutMs)
    expect(
      group
        .at(3)
        .all('answer')
        .map(({ answer }) => answer),
    ).toEqual([
      { isExecuted: false, outcome: 'none', reason: 'invalid' },
      { isExecuted: false, outcome: 'unknown', reason: 'timeout' },
      { isExecuted: false, outcome: 'none', reason: 'timeout' },
    ])
  })
})

describe('reads', () => {
  test('wait for a write that another replica has executed, whatever a liar answers', () => {
    const group = new ScriptedGroup()
    group.isLost = (from, to, { kind }) =>
      (to === 2 && kind !== 'read-reply') || (from === 4 && kind === 'read-reply')
    group.propose(1, 'a')
    group.step(2, { type: 'read', id: 1 })
    const { nonce } = group.sentBy(2, 'read')[0] ?? expect.unreachable()
    group.say(4, 2, { kind: 'read-reply', nonce, index: 0 })
    group.say(3, 2, { kind: 'read-reply', nonce: nonce - 1, index: 0 })
    expect(group.at(2).all('readReady')).toEqual([])
    group.isLost = () => false
    group.run(400)
    expect(group.at(2).all('readReady')).toEqual([{ type: 'readReady', id: 1, index: 2 }])
  })

  test('wait for a write that the others have only prepared', () => {
    const group = new ScriptedGroup()
    group.isLost = (_, to, { kind }) => kind === 'commit' && to !== 3
    group.propose(1, 'a')
    group.step(2, { type: 'read', id: 1 })
    expect([group.commandsOf(3), group.at(2).all('readReady')]).toEqual([['a'], []])
  })

  test('bear an inflated answer', () => {
    const group = new ScriptedGroup()
    group.isLost = (from, _, { kind }) => from !== 1 && kind === 'read-reply'
    group.step(2, { type: 'read', id: 1 })
    const { nonce } = group.sentBy(2, 'read')[0] ?? expect.unreachable()
    group.say(4, 2, { kind: 'read-reply', nonce, index: 2 ** 50 })
    group.say(3, 2, { kind: 'read-reply', nonce, index: 1 })
    expect(group.at(2).all('readReady')).toEqual([{ type: 'readReady', id: 1, index: 1 }])
  })

  test('are dropped without a quorum', () => {
    const group = new ScriptedGroup()
    group.stop(3, 4)
    group.step(1, { type: 'read', id: 1 })
    group.run(2 * timeoutMs)
    expect(group.at(1).all('readDropped')).toEqual([{ type: 'readDropped', id: 1 }])
  })
})

describe('catching up', () => {
  test('needs no primary, and takes many messages for a long log', () => {
    const group = new ScriptedGroup(4, { messageBytesMax: 40 })
    group.isLost = (from, to) => from === 1 && to === 4
    group.propose(1, ...'abcdefg')
    group.run(400)
    expect([group.commandsOf(4), group.sentBy(4, 'fetch').length]).toEqual([['a b c d e f g'], 4])
  })

  test('takes no log on the word of f replicas, nor other operations than f + 1 have named', () => {
    const group = new ScriptedGroup()
    const start = group.positionOf(2)
    const operations = [command(1, 'lie')]
    group.say(4, 2, {
      kind: 'digests',
      positions: [...chain(start, operations), ...chain(start, operations)],
    })
    group.say(4, 2, { kind: 'data', start, operations })
    group.isLost = (_, to, { kind }) => to === 2 && (kind === 'pre-prepare' || kind === 'data')
    group.propose(1, 'a')
    group.run(400)
    expect(group.sentBy(2, 'fetch')).not.toEqual([])
    group.say(4, 2, { kind: 'data', start, operations })
    expect(group.commandsOf(2)).toEqual([''])
  })

  test('takes no log that the others have only pre-prepared', () => {
    const group = new ScriptedGroup()
    group.isLost = (_, __, { kind }) => kind === 'prepare'
    group.propose(1, 'a')
    group.say(4, 2, { kind: 'fetch-digests', indexes: [1, 2] })
    expect(group.sentBy(2, 'digests')).toEqual([{ kind: 'digests', positions: [group.positionOf(2, 1)] }])
  })
})

describe('snapshots', () => {
  /** Replica 4 was down while the others executed `a`, took a snapshot and cut their logs. */
  function groupWithStraggler(): ScriptedGroup {
    const group = new ScriptedGroup()
    group.stop(4)
    group.propose(1, 'a')
    snapshotAt(group, 1, 2, 3)
    group.start(4)
    return group
  }

  test('are taken by all at the slot of the request that makes f + 1', () => {
    const group = new ScriptedGroup()
    snapshotAt(group, 2, 2)
    expect(group.at(1).all('takeSnapshot')).toEqual([])
    snapshotAt(group, 3)
    group.run(3 * timeoutMs)
    expect([1, 2, 3, 4].map((id) => group.at(id).disk.snapshotIndex)).toEqual([3, 3, 3, 3])
  })

  test('come for one replica alone, but at most once in ten timeouts for each that seconds it', () => {
    const group = new ScriptedGroup()
    group.stop(4)
    group.run(25 * timeoutMs, () => {
      const operation = group.request(4, snapshotRequest, group.at(1).appliedIndex)
      group.say(4, 1, { kind: 'request', operation })
    })
    expect(group.at(2).all('takeSnapshot').length).toBeGreaterThanOrEqual(3)
    expect(group.at(2).all('takeSnapshot').length).toBeLessThanOrEqual(9)
  })

  test('are not forced by a primary that orders old requests again, or forges new ones', () => {
    const group = new ScriptedGroup()
    snapshotAt(group, 2, 3)
    const spent = [2, 3].map((id) => group.sentBy(id, 'request')[0]?.operation ?? expect.unreachable())
    const forged = [2, 3].map((id) => ({
      ...snapshotRequest,
      client: { id, timestamp: 3, signature: 'forged' },
    }))
    const prePrepare = group.prePrepare(1, group.positionOf(2), [...spent, ...forged])
    for (const to of [2, 3, 4]) group.say(1, to, prePrepare)
    expect([group.at(2).appliedIndex, group.at(2).all('takeSnapshot').length]).toEqual([7, 1])
  })

  test('reach a replica that is behind, from another sender if the first one lies (TOCS section 6.2)', () => {
    const group = groupWithStraggler()
    group.snapshotOf = (from, data) => (from === 1 ? bytesFromText('["lie"]') : data)
    group.run(timeoutMs)
    expect(
      group
        .at(4)
        .all('acceptSnapshot')
        .map(({ message }) => message.from),
    ).toEqual([1, 2])
    group.start(4)
    group.stop(3)
    group.propose(1, 'b')
    group.run(400)
    expect(group.commandsOf(4)).toEqual(['a b'])
  })

  test('are taken only from the replica that was asked, under its MAC', () => {
    const group = groupWithStraggler()
    group.isLost = (_, __, { kind }) => kind === 'fetch-snapshot'
    group.run(400)
    const { meta, data } = group.at(1).disk.snapshot ?? expect.unreachable()
    const chunkOf = (id: NodeId): Message => group.at(id).machine.snapshotMessage(4, 1, meta, 0, data, true)
    for (const message of [chunkOf(2), { ...chunkOf(2), from: 1 }, { ...chunkOf(1), transferId: 2 }])
      group.step(4, { type: 'receive', message })
    expect(group.at(4).all('acceptSnapshot')).toEqual([])
    group.step(4, { type: 'receive', message: chunkOf(1) })
    expect(group.commandsOf(4)).toEqual(['a'])
  })

  test('that take the certificate with them in a crash leave the replica silent until it has one as high', () => {
    const group = groupWithStraggler()
    group.received = (id) => group.stop(id)
    group.run(timeoutMs)
    group.isLost = () => true
    group.start(4)
    group.say(1, 4, { kind: 'suspicions', view: 2, votes: group.votes([1, 2], statements.suspicion(2)) })
    const show = (from: NodeId, claim = { view: 1, ...group.positionOf(from) }): void => {
      const signature = group.keysOf(from).sign(statements.viewChange(2, claim))
      group.say(from, 4, {
        kind: 'view-change',
        view: 2,
        prepared: group.certificate(claim, [1, 2, 3]),
        signature,
      })
    }
    show(1, { view: 1, index: 1, digest: 'early' })
    expect(group.sentBy(4, 'view-change')).toEqual([])
    show(2)
    expect(group.sentBy(4, 'view-change')[0]?.prepared.claim).toEqual({ view: 1, ...group.positionOf(2) })
  })
})
