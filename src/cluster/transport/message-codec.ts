import { isWholeNumber } from '../../core/contracts/whole-number.ts'
import { FramePacker } from './frame-packer.ts'
import { AlthingError } from '../../core/contracts/errors.ts'
import { decodeConfiguration, encodeConfiguration } from '../../protocols/raft/configuration.ts'
import type { Entry, Message, NodeId, SnapshotMeta } from '../../protocols/raft/types.ts'
import { decodeEntry, encodeEntry, encodedEntryBytes } from '../replication/entry-codec.ts'
import { fitToKeep } from '../replication/fit-to-keep.ts'
import { type GroupId, isGroupId } from '../replication/group-id.ts'

/**
 * Encodes the consensus messages between two nodes. A frame is a MessagePack array that starts with its version:
 *
 *     [2, from, to, [[group, type, term, ...body], ...]]       messages of any groups, in the order of their sending
 *
 * Entries are encoded as in the write-ahead log, and a configuration as the data of a `configuration` entry. The
 * other kind of frame is in `gossip-frame.ts`.
 */
const frameVersion = 2

/** The version of the messages and log entries that this node speaks. It is sent in the handshake. */
export const peerVersion = 7
/** The previous release's version. Older nodes are rejected, so that every member can apply every entry. */
export const minPeerVersion = 7

const packr = new FramePacker()

/** The type of a field. A `snapshot` takes three array items: index, term and configuration. */
type FieldKind = 'boolean' | 'integer' | 'bytes' | 'entries' | 'snapshot'
type Head = Pick<Message, 'from' | 'to' | 'term'>
type BodyOf<Type> = Exclude<keyof Extract<Message, { type: Type }>, keyof Head | 'type'>

/** The fields of each message type, in wire order. The first type has code 1, and so on. */
const bodies = {
  requestVote: { preVote: 'boolean', lastLogIndex: 'integer', lastLogTerm: 'integer', transfer: 'boolean' },
  requestVoteReply: { preVote: 'boolean', granted: 'boolean' },
  appendEntries: {
    prevLogIndex: 'integer',
    prevLogTerm: 'integer',
    leaderCommit: 'integer',
    round: 'integer',
    entries: 'entries',
  },
  appendEntriesReply: {
    success: 'boolean',
    matchIndex: 'integer',
    rejectedIndex: 'integer',
    conflictTerm: 'integer',
    conflictIndex: 'integer',
    round: 'integer',
  },
  installSnapshot: {
    snapshot: 'snapshot',
    transferId: 'integer',
    offset: 'integer',
    data: 'bytes',
    done: 'boolean',
    round: 'integer',
  },
  installSnapshotReply: {
    transferId: 'integer',
    offset: 'integer',
    installed: 'boolean',
    index: 'integer',
    round: 'integer',
  },
  timeoutNow: {},
  readIndex: { id: 'integer' },
  readIndexReply: { id: 'integer', index: 'integer' },
  protocol: { data: 'bytes' },
} as const satisfies { readonly [Type in Message['type']]: Readonly<Record<BodyOf<Type>, FieldKind>> }

const types = Object.keys(bodies) as readonly Message['type'][]
const fieldsByType = types.map((type) => Object.entries<FieldKind>(bodies[type]))

export interface GroupMessage {
  readonly group: GroupId
  readonly message: Message
}

export interface PeerFrame {
  readonly from: NodeId
  readonly to: NodeId
  readonly messages: readonly GroupMessage[]
}

/** Encodes messages that all have the same sender and recipient. */
export function encodeFrame({ from, to, messages }: PeerFrame): Uint8Array {
  const items = messages.map(encodeMessage)
  return packr.pack([frameVersion, from, to, items])
}

/** Throws `corrupt` for anything that {@link encodeFrame} cannot have produced. */
export function decodeFrame(bytes: Uint8Array): PeerFrame {
  try {
    const fields = new FieldReader(packr.unpack(bytes))
    const version = fields.integer()
    if (version !== frameVersion) throw new Error(`unknown version ${version} of a peer message`)
    const from = fields.integer()
    const to = fields.integer()
    const messages = fields.array().map((item) => decodeMessage(new FieldReader(item), from, to))
    fields.end()
    return { from, to, messages }
  } catch (cause) {
    throw new AlthingError('corrupt', 'received a malformed batch of Raft messages from another node', {
      cause,
    })
  }
}

/** Returns an upper bound on the message's size in a frame. */
export function messageBytes(message: Message): number {
  switch (message.type) {
    case 'appendEntries':
      // MessagePack puts up to five bytes before each entry.
      return message.entries.reduce((sum, entry) => sum + encodedEntryBytes(entry) + 5, maxMessageHeadBytes)
    case 'installSnapshot':
      return (
        maxMessageHeadBytes +
        message.data.byteLength +
        encodeConfiguration(message.snapshot.configuration).byteLength
      )
    case 'protocol':
      return maxMessageHeadBytes + message.data.byteLength
    default:
      return maxMessageHeadBytes
  }
}

/** Enough for a dozen nine-byte numbers, and the headers of arrays and byte strings. */
const maxMessageHeadBytes = 128

/** Returns `[group, type, term, ...body]`. */
function encodeMessage({ group, message }: GroupMessage): unknown[] {
  const type = types.indexOf(message.type)
  const item: unknown[] = [group, type + 1, message.term]
  for (const [name, kind] of fieldsByType[type] as [string, FieldKind][]) {
    const value = (message as unknown as Readonly<Record<string, unknown>>)[name]
    if (kind === 'entries') item.push((value as readonly Entry[]).map(encodeEntry))
    else if (kind === 'snapshot') {
      const { index, term, configuration } = value as SnapshotMeta
      item.push(index, term, encodeConfiguration(configuration))
    } else item.push(value)
  }
  return item
}

function decodeMessage(fields: FieldReader, from: NodeId, to: NodeId): GroupMessage {
  const group = fields.integer()
  if (!isGroupId(group)) throw new Error('a peer message has an invalid group id')
  const code = fields.integer()
  const type = types[code - 1]
  if (type === undefined) throw new Error(`unknown message type ${code} in a peer message`)
  const message: Record<string, unknown> = { type, from, to, term: fields.integer() }
  for (const [name, kind] of fieldsByType[code - 1] as [string, FieldKind][]) message[name] = fields[kind]()
  fields.end()
  return { group, message: message as unknown as Message }
}

const expected = (what: string) => new Error(`a message from another node is malformed: expected ${what}`)

/** Reads the items of an array in order, each with its type checked. */
class FieldReader {
  readonly #items: readonly unknown[]
  #next = 0

  constructor(items: unknown) {
    if (!Array.isArray(items)) throw expected('an array')
    this.#items = items
  }

  integer(): number {
    const value = this.#items[this.#next++]
    if (!isWholeNumber(value)) throw expected('a whole number')
    return value
  }

  boolean(): boolean {
    const value = this.#items[this.#next++]
    if (typeof value !== 'boolean') throw expected('a boolean')
    return value
  }

  bytes(): Uint8Array {
    const value = this.#items[this.#next++]
    if (!(value instanceof Uint8Array)) throw expected('a byte array')
    return fitToKeep([value])[0] as Uint8Array
  }

  array(): readonly unknown[] {
    const value = this.#items[this.#next++]
    if (!Array.isArray(value)) throw expected('an array')
    return value
  }

  entries(): Entry[] {
    const items = this.array().map((item) => {
      if (!(item instanceof Uint8Array)) throw new Error('a log entry in a peer message is not a byte array')
      return item
    })
    const entries = fitToKeep(items).map(decodeEntry)
    for (let i = 1; i < entries.length; i++) {
      if (entries[i]?.index !== (entries[i - 1] as Entry).index + 1)
        throw new Error('the log entries in a peer message are not consecutive')
    }
    return entries
  }

  snapshot(): SnapshotMeta {
    const index = this.integer()
    const term = this.integer()
    return { index, term, configuration: decodeConfiguration(this.bytes()) }
  }

  end(): void {
    if (this.#next !== this.#items.length) throw new Error('a peer message has unexpected trailing fields')
  }
}
