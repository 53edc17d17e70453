import { describe, expect, test } from 'vitest'
import { bytesFromText } from '../../core/base/bytes.ts'
import { encodeConfiguration } from '../raft/configuration.ts'
import { SeededRandom } from '../raft/raft-cluster.test-support.ts'
import { decodeMessage, encodeMessage, messageKinds, type PaxosMessage } from './messages.ts'
import { ScriptedMember } from './scripted-group.test-support.ts'
import { noVote, type Value } from './values.ts'

const ballot = 3_000_001
const command: Value = { index: 5, term: 1_000_002, kind: 'command', data: new Uint8Array([1, 2, 3]) }
const change: Value = {
  index: 6,
  term: ballot,
  kind: 'configuration',
  data: new Uint8Array(encodeConfiguration({ voters: [1] })),
}
const request = { first: 5, heldIndex: 2 ** 40, heldTerm: ballot }

const samples: readonly PaxosMessage[] = [
  { kind: 'canvass', ...request },
  { kind: 'support' },
  { kind: 'prepare', ...request },
  { kind: 'promise', first: 4, last: 9, votes: [noVote(4), { ballot, value: command }] },
  { kind: 'accept', first: 5, chosen: 4, round: 300, values: [command, change] },
  { kind: 'accepted', first: 5, count: 2, held: 3, missing: 4, chosen: 1, round: 300 },
  { kind: 'preempted' },
  { kind: 'takeOver' },
]

describe('the messages of Paxos', () => {
  test('each kind comes back as it was written', () => {
    expect(samples.map(({ kind }) => kind)).toEqual(messageKinds)
    expect(samples.map((message) => decodeMessage(encodeMessage(message), ballot))).toEqual(samples)
  })

  test.each([
    ['an origin above the ballot', { ...command, term: ballot + 1 }],
    ['no origin', { ...command, term: 0 }],
    ['a damaged configuration', { ...change, data: bytesFromText('{') }],
    ['a configuration without voters', { ...change, data: encodeConfiguration({ voters: [] }) }],
  ])('an accept with %s is dropped', (_name, value) => {
    const data = encodeMessage({ kind: 'accept', first: 5, chosen: 0, round: 0, values: [value] })
    expect(decodeMessage(data, ballot)).toBeUndefined()
  })

  test("a member ignores a proposer that uses another's ballot", () => {
    const member = new ScriptedMember(3, [1, 2, 3])
    for (const message of samples)
      if ('first' in message && message.kind !== 'canvass') member.hear(2, ballot, message)
    expect(member.effects).toEqual([])
  })

  test('damaged bytes are dropped or read as what they say, and never make a member throw', () => {
    const random = new SeededRandom(1)
    let dropped = 0
    for (let run = 0; run < 4_000; run++) {
      const whole = encodeMessage(samples[run % samples.length] as PaxosMessage)
      const data = new Uint8Array(
        random.integer(0, 1) === 0 ? whole.length : random.integer(0, whole.length + 2),
      )
      data.set(whole.subarray(0, data.length))
      data[random.integer(0, data.length)] = random.integer(0, 255)
      const message = decodeMessage(data, ballot)
      if (message === undefined) dropped++
      else expect(Buffer.compare(encodeMessage(message), data)).toBe(0)
      const envelope = { type: 'protocol', from: 1, to: 3, term: ballot, data } as const
      new ScriptedMember(3, [1, 2, 3]).step({ type: 'receive', message: envelope })
    }
    expect(dropped).toBeGreaterThan(1_000)
    expect(dropped).toBeLessThan(3_500)
  })
})
