// The messages of Multi-Paxos, and their wire format. Section numbers refer to Lamport's "Paxos Made Simple".
import { unlessMalformed } from '../machine.ts'
import { bytesOfEntries } from '../raft/log.ts'
import { BinaryReader, BinaryWriter } from '../../core/contracts/binary.ts'
import { decodeConfiguration } from '../raft/configuration.ts'
import type { EntryKind } from '../raft/types.ts'
import type { Value, Vote } from './values.ts'

/** What a candidate asks acceptors to report, and how far its own log goes (see `Slots.position`). */
export interface Request {
  /** The first slot to report. */
  readonly first: number
  readonly heldIndex: number
  readonly heldTerm: number
}

/** The envelope's `term` is the highest ballot that the sender has promised. For a proposer, that is its own. */
export type PaxosMessage =
  /** A pre-vote: "would you promise?" It changes nothing, so a member that was cut off cannot depose the leader. */
  | ({ readonly kind: 'canvass' } & Request)
  | { readonly kind: 'support' }
  /** Phase 1a, for all slots from `first` on. */
  | ({ readonly kind: 'prepare' } & Request)
  /** Phase 1b: one page of votes, for the slots from `first` on. */
  | {
      readonly kind: 'promise'
      readonly first: number
      /** The acceptor's last slot. If the page ends before it, more votes follow. */
      readonly last: number
      readonly votes: readonly Vote[]
    }
  /** Phase 2a, for the slots from `first` on. Without values it is a heartbeat. */
  | {
      readonly kind: 'accept'
      readonly first: number
      /** The slots up to here are chosen. */
      readonly chosen: number
      /** Grows with each heartbeat, and comes back in the answer. */
      readonly round: number
      readonly values: readonly Value[]
    }
  /** Phase 2b: `count` slots from `first` on are accepted, and on the disk. */
  | {
      readonly kind: 'accepted'
      readonly first: number
      readonly count: number
      /** Each slot up to here is on disk, and is accepted in this ballot or known to be chosen. */
      readonly held: number
      /** The first slot that the acceptor lacks, if that is before `first`; otherwise 0. */
      readonly missing: number
      /** The acceptor has learned the slots up to here. It will still know their configurations after a restart. */
      readonly chosen: number
      readonly round: number
    }
  /** The sender has promised a higher ballot (section 2.2, last paragraph). */
  | { readonly kind: 'preempted' }
  /** The leader asks its successor to begin phase 1 at once. */
  | { readonly kind: 'takeOver' }

export type MessageOf<Kind extends PaxosMessage['kind']> = Extract<PaxosMessage, { kind: Kind }>

/** The numeric fields of each kind, in wire order. The kind's index here precedes them, and values or votes follow. */
const numericFields = {
  canvass: ['first', 'heldIndex', 'heldTerm'],
  support: [],
  prepare: ['first', 'heldIndex', 'heldTerm'],
  promise: ['first', 'last'],
  accept: ['first', 'chosen', 'round'],
  accepted: ['first', 'count', 'held', 'missing', 'chosen', 'round'],
  preempted: [],
  takeOver: [],
} as const satisfies { [Kind in PaxosMessage['kind']]: readonly (keyof MessageOf<Kind>)[] }

export const messageKinds = Object.keys(numericFields) as readonly PaxosMessage['kind'][]

const valueKinds: readonly EntryKind[] = ['command', 'empty', 'configuration']

export function encodeMessage(message: PaxosMessage): Uint8Array {
  const writer = new BinaryWriter(64 + (message.kind === 'accept' ? bytesOfEntries(message.values) : 0))
  writer.byte(messageKinds.indexOf(message.kind))
  for (const name of numericFields[message.kind]) writer.uint(Reflect.get(message, name) as number)
  if (message.kind === 'accept') for (const value of message.values) writeValue(writer, value)
  if (message.kind === 'promise') {
    for (const { ballot, value } of message.votes) {
      writer.uint(ballot)
      writeValue(writer, value)
    }
  }
  return writer.finish()
}

/** Returns `undefined` if the bytes are malformed, or name a ballot above `ballot`. Values are views of `data`. */
export function decodeMessage(data: Uint8Array, ballot: number): PaxosMessage | undefined {
  return unlessMalformed(() =>
    readMessage(new BinaryReader(data, 'a Paxos message from another node'), ballot),
  )
}

function readMessage(reader: BinaryReader, ballot: number): PaxosMessage {
  const kind = messageKinds[reader.byte()]
  if (kind === undefined) throw reader.corrupt('is of an unknown kind')
  const fields: Record<string, unknown> = { kind }
  for (const name of numericFields[kind]) fields[name] = reader.uint()
  const first = fields['first'] as number
  if (first === 0 || first > 2 ** 52) throw reader.corrupt('refers to an invalid log slot')
  if (kind === 'accept') fields['values'] = readRest(reader, first, (at) => readValue(reader, at, ballot))
  if (kind === 'promise') fields['votes'] = readRest(reader, first, (at) => readVote(reader, at, ballot))
  reader.end()
  return fields as PaxosMessage
}

function readRest<Item>(reader: BinaryReader, first: number, read: (index: number) => Item): Item[] {
  const items: Item[] = []
  while (!reader.isAtEnd) items.push(read(first + items.length))
  return items
}

function writeValue(writer: BinaryWriter, { term, kind, data }: Value): void {
  writer.uint(term)
  writer.byte(valueKinds.indexOf(kind))
  writer.bytes(data)
}

function readValue(reader: BinaryReader, index: number, maxBallot: number): Value {
  const term = reader.uint()
  const kind = valueKinds[reader.byte()]
  const data = reader.bytes()
  if (term === 0 || term > maxBallot) throw reader.corrupt('has a value with an invalid ballot number')
  if (kind === undefined) throw reader.corrupt('has a value of an unknown kind')
  if (kind === 'configuration' && decodeConfiguration(data).voters.length === 0)
    throw reader.corrupt('has a configuration without voters')
  return { index, term, kind, data }
}

function readVote(reader: BinaryReader, index: number, maxBallot: number): Vote {
  const ballot = reader.uint()
  if (ballot > maxBallot) throw reader.corrupt('has a vote with a higher ballot than the one promised')
  return { ballot, value: readValue(reader, index, maxBallot) }
}
