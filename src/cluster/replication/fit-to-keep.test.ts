import { expect, test } from 'vitest'
import type { Message } from '../../protocols/raft/types.ts'
import { fitToKeep } from './fit-to-keep.ts'
import { Proposals } from './proposals.ts'
import { decodeFrame, encodeFrame } from '../transport/message-codec.ts'

const small = Buffer.from('small')
const head = { from: 1, to: 2, term: 1 }

function append(data: Uint8Array): Message {
  const entries = [{ index: 1, term: 1, kind: 'command', data }] as const
  return {
    ...head,
    type: 'appendEntries',
    prevLogIndex: 0,
    prevLogTerm: 0,
    leaderCommit: 0,
    round: 0,
    entries,
  }
}

test('what a quiet group receives does not keep the frame of a busy group alive', () => {
  const sent = [
    append(Buffer.alloc(1_000_000)),
    append(small),
    { ...head, type: 'protocol', data: small } as const,
  ]
  const frame = encodeFrame({
    from: 1,
    to: 2,
    messages: sent.map((message, i) => ({ group: i + 1, message })),
  })
  const received = decodeFrame(frame).messages.flatMap(({ message }) => {
    if (message.type === 'appendEntries') return message.entries.map(({ data }) => data)
    return message.type === 'protocol' ? [message.data] : []
  })
  expect(received.slice(1)).toEqual([small, small])
  for (const { buffer } of received.slice(1)) expect(buffer.byteLength).toBeLessThan(100)
})

test('commands enter the log without the buffer that they came in', () => {
  const read = Buffer.alloc(65_536, 'abc')
  const commands = [read.subarray(0, 4), read.subarray(100, 102)]
  const proposals = new Proposals(10, 1_000)
  for (const command of commands) proposals.add(command, undefined, () => {}, 0)
  const batch = proposals.takeBatch(1)
  expect(batch).toEqual(commands)
  expect(batch.map(({ buffer }) => buffer.byteLength)).toEqual([6, 6])
})

test('views that fill much of their buffer are not copied', () => {
  const read = Buffer.alloc(65_536)
  const views = [read.subarray(0, 10_000), read.subarray(10_000, 20_000)]
  expect(fitToKeep(views)).toBe(views)
})
