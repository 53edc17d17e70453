import { type ByteString, byteStringFromBytes, bytesFromByteString } from '../../core/base/bytes.ts'
import { BinaryWriter } from '../../core/contracts/binary.ts'
import type { Keyring } from '../keyring.ts'
import { unlessMalformed } from '../machine.ts'
import { encodeConfiguration } from '../raft/configuration.ts'
import type { Message, NodeId } from '../raft/types.ts'
import { decode } from '../../core/contracts/binary-format.ts'
import { messageFormat, type Operation, type PbftMessage, type Votes } from './messages.ts'
import { statements } from './statements.ts'

export type TransferMessage = Extract<Message, { type: 'installSnapshot' | 'installSnapshotReply' }>

const macBytes = 16
const senderBytes = 8

/**
 * Creates and verifies a PBFT replica's MACs and signatures. Every message is `body, sender, MAC`. Signatures are
 * used only where a replica must convince a third one.
 */
export class Authenticator {
  readonly #id: NodeId
  readonly #members: readonly NodeId[]
  readonly #keyring: Keyring

  constructor(id: NodeId, members: readonly NodeId[], keyring: Keyring) {
    this.#id = id
    this.#members = members
    this.#keyring = keyring
  }

  /** Appends the sender and a MAC for `to` to an encoded message. */
  seal(to: NodeId, body: Uint8Array): Uint8Array {
    const data = Buffer.allocUnsafe(body.byteLength + senderBytes + macBytes)
    data.set(body)
    const macAt = data.writeDoubleLE(this.#id, body.byteLength)
    const mac = this.#keyring.mac(to, new Uint8Array(data.buffer, data.byteOffset, macAt))
    for (let i = 0; i < macBytes; i++) data[macAt + i] = mac?.[i] ?? 0
    return data
  }

  /** Decodes a sealed message. Returns `undefined` unless it is well formed, and `from` made it for this replica. */
  open(from: NodeId, data: Uint8Array): PbftMessage | undefined {
    const macAt = data.byteLength - macBytes
    const senderAt = macAt - senderBytes
    if (senderAt < 1) return undefined
    // Both directions share a key, so the sender field is what exposes a reflected message.
    if (new DataView(data.buffer, data.byteOffset).getFloat64(senderAt, true) !== from) return undefined
    const mac = this.#keyring.mac(from, new Uint8Array(data.buffer, data.byteOffset, macAt))
    if (mac === undefined || !endsWith(data, mac)) return undefined
    return unlessMalformed(() => peek(data))
  }

  /** Authenticates a snapshot message. It has no field for a MAC, so `round` carries 48 bits of one. */
  stamp<Given extends TransferMessage>(message: Given): Given {
    return { ...message, round: this.#transferMac(message.to, message) }
  }

  isStamped(message: TransferMessage): boolean {
    return message.to === this.#id && message.round === this.#transferMac(message.from, message)
  }

  sign(statement: Uint8Array): ByteString {
    return byteStringFromBytes(this.#keyring.sign(statement))
  }

  isSigned(signer: NodeId, statement: Uint8Array, signature: ByteString): boolean {
    return (
      this.#members.includes(signer) &&
      this.#keyring.verify(signer, statement, bytesFromByteString(signature))
    )
  }

  /** Whether `votes` are valid signatures of at least `count` distinct members. */
  areVotes(votes: Votes, count: number, statement: Uint8Array): boolean {
    return (
      areDistinct(votes, count) &&
      votes.every(({ signer, signature }) => this.isSigned(signer, statement, signature))
    )
  }

  /** Whether the operation carries a valid signature of its client. */
  isRequested(operation: Operation): boolean {
    if (operation.client === undefined) return false
    const { id, timestamp, signature } = operation.client
    return this.isSigned(id, statements.request(operation, id, timestamp), signature)
  }

  #transferMac(peer: NodeId, message: TransferMessage): number {
    const writer = new BinaryWriter()
    // No message of the protocol begins with this byte.
    writer.byte(0xff)
    writer.text([message.type, message.from, message.transferId, message.offset].join())
    if (message.type === 'installSnapshot') {
      writer.text([message.snapshot.index, message.snapshot.term, message.done].join())
      writer.bytes(encodeConfiguration(message.snapshot.configuration))
      writer.raw(message.data)
    } else writer.text([message.index, message.installed].join())
    const mac = this.#keyring.mac(peer, writer.finish())
    return mac === undefined ? 0 : Buffer.from(mac).readUIntLE(0, 6)
  }
}

/** Decodes a sealed message without checking its MAC, to observe a replica's own messages. Throws `corrupt`. */
export function peek(data: Uint8Array): PbftMessage {
  const body = new Uint8Array(data.buffer, data.byteOffset, data.byteLength - senderBytes - macBytes)
  return decode(messageFormat, body, 'a message')
}

/** Compares in constant time. */
function endsWith(data: Uint8Array, mac: Uint8Array): boolean {
  const macAt = data.byteLength - macBytes
  let difference = 0
  for (let i = 0; i < macBytes; i++) difference |= (data[macAt + i] as number) ^ (mac[i] as number)
  return difference === 0
}

export function areDistinct(votes: readonly { readonly signer: NodeId }[], count: number): boolean {
  return votes.length >= count && new Set(votes.map(({ signer }) => signer)).size === votes.length
}
