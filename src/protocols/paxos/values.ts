// The values that Multi-Paxos proposes, the acceptors' votes for them, and the votes' form on disk.
import { BinaryReader, BinaryWriter } from '../../core/contracts/binary.ts'
import type { Entry } from '../raft/types.ts'

/** A proposal for slot `index`. Its `term` is the ballot that first proposed it, also when it is proposed again. */
export type Value = Entry

/** An acceptor has accepted `value` in `ballot`. */
export interface Vote {
  /** 0 if the acceptor has accepted nothing in this slot. */
  readonly ballot: number
  readonly value: Value
}

export const noData = new Uint8Array(0)

/** Fills a gap (section 3). Its term is below every ballot, so it is applied with the previous entry's term. */
export function noOp(index: number): Value {
  return { index, term: 1, kind: 'empty', data: noData }
}

export function noVote(index: number): Vote {
  return { ballot: 0, value: noOp(index) }
}

/**
 * The log entry for a chosen value. A value from ballot 1 that the leader of ballot 2 never saw may still be chosen
 * in ballot 3. Ballot 2 has served without it, so this ghost becomes a no-op.
 */
export function entryOf(value: Value, termBefore: number): Entry {
  if (value.term >= termBefore) return value
  return { index: value.index, term: termBefore, kind: 'empty', data: noData }
}

/** On disk, the entry's term is the vote's ballot, and the value's own term precedes the data. */
export function storedVote({ ballot, value: { index, term, kind, data } }: Vote): Entry {
  const writer = new BinaryWriter(data.byteLength + 8)
  writer.uint(term)
  writer.raw(data)
  return { index, term: ballot, kind, data: writer.finish() }
}

/** The inverse of {@link storedVote}. Throws `corrupt`. */
export function restoredVote({ index, term: ballot, kind, data }: Entry): Vote {
  const reader = new BinaryReader(data, `the vote in slot ${index}`)
  return { ballot, value: { index, term: reader.uint(), kind, data: reader.rest() } }
}
