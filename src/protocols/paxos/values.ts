import { BinaryReader, BinaryWriter } from '../../core/contracts/binary.ts'
import { entryBytes } from '../raft/log.ts'
import type { Entry } from '../raft/types.ts'

/** What is proposed for the slot `index`. Its `term` is its origin: the ballot in which it was first proposed. A leader that proposes it again keeps that. */
export type Value = Entry

/** An acceptor has accepted `value` in `ballot`. */
export interface Vote {
  /** 0: it has accepted nothing in this slot. */
  readonly ballot: number
  readonly value: Value
}

export const noData = new Uint8Array(0)

/** Fills a gap (section 3). Its origin is below every ballot, so it is applied with the term before it. */
export function noOp(index: number): Value {
  return { index, term: 1, kind: 'empty', data: noData }
}

export function noVote(index: number): Vote {
  return { ballot: 0, value: noOp(index) }
}

/**
 * The entry that a chosen value becomes, after an entry of `termBefore`. A value of ballot 1 that the leader of ballot 2 never saw may still be chosen in ballot 3.
 * Ballot 2 has served without it, so this ghost must have no effect.
 */
export function entryOf(value: Value, termBefore: number): Entry {
  if (value.term >= termBefore) return value
  return { index: value.index, term: termBefore, kind: 'empty', data: noData }
}

export function bytesOfValues(values: readonly Value[]): number {
  let bytes = 0
  for (const value of values) bytes += entryBytes(value)
  return bytes
}

/** On the disk the term is the ballot of the vote, and the origin stands before the data. */
export function storedVote({ ballot, value: { index, term, kind, data } }: Vote): Entry {
  const writer = new BinaryWriter(data.byteLength + 8)
  writer.uint(term)
  writer.raw(data)
  return { index, term: ballot, kind, data: writer.finish() }
}

/** Throws `corrupt`. */
export function restoredVote({ index, term: ballot, kind, data }: Entry): Vote {
  const reader = new BinaryReader(data, `the vote in slot ${index}`)
  return { ballot, value: { index, term: reader.uint(), kind, data: reader.rest() } }
}
