// The messages of PBFT, and their wire format. "OSDI" is Castro and Liskov, "Practical Byzantine Fault Tolerance",
// 1999. "TOCS" is their "Practical Byzantine Fault Tolerance and Proactive Recovery", 2002.
import type { ByteString } from '../../core/base/bytes.ts'
import {
  bytes,
  type Format,
  list,
  oneOf,
  optional,
  record,
  uint,
  type ValueOf,
  byteString,
  checked,
  union,
} from '../../core/contracts/binary-format.ts'

/** SHA-256 of an operation and the previous digest, so it covers the whole log up to its index. */
export type Digest = ByteString

/** Limits on the lists in a message. */
export const maxMembers = 256
export const maxOperations = 4_096
export const maxAttestations = 4

/** A digest or a signature. It is decoded as a copy, so keeping it does not retain the message. */
export const token = checked(
  byteString,
  ({ length }) => length <= 128,
  'has a digest or signature that is too long',
)

/** The client that requested an operation. Its timestamps grow within a view (OSDI section 4.1). */
const client = record({ id: uint, timestamp: uint, signature: token })

/** The content of a slot. `view` is the view that first ordered it. The kind `snapshot` requests a snapshot. */
export const operationFormat = record({
  view: uint,
  kind: oneOf('command', 'null', 'snapshot'),
  data: bytes,
  client: optional(client),
})
export type Operation = ValueOf<typeof operationFormat>
const operations = list(operationFormat, maxOperations)

const position = record({ index: uint, digest: token })
export type Position = ValueOf<typeof position>

export const votesFormat = list(record({ signer: uint, signature: token }), maxMembers)
export type Votes = ValueOf<typeof votesFormat>

/** The log up to `index`, as the primary of `view` ordered it. */
export const claimFormat = record({ view: uint, index: uint, digest: token })
export type Claim = ValueOf<typeof claimFormat>

/** The prepares of a quorum (OSDI section 4.2). */
export const certificateFormat = record({ claim: claimFormat, votes: votesFormat })
export type Certificate = ValueOf<typeof certificateFormat>

/** The certificate of a replica that has prepared nothing yet. */
export const nothingPrepared: Certificate = { claim: { view: 0, index: 0, digest: '' }, votes: [] }

/** The snapshots that a replica vouches for. Each digest covers a snapshot's metadata and content. */
export const attestationsFormat = list(position, maxAttestations)

/** The fields of each kind of message. A kind's index here is the first byte on the wire. */
const bodies = {
  request: record({ operation: operationFormat }),
  /** The operations end at `index`, with `digest`. */
  'pre-prepare': record({ view: uint, index: uint, digest: token, operations }),
  prepare: record({ claim: claimFormat, signature: token }),
  /** Commits all slots up to `index`. A view prepares only one log, so no digest is needed (TOCS section 4.3). */
  commit: record({ view: uint, index: uint }),
  checkpoint: position,
  'view-change': record({ view: uint, prepared: certificateFormat, signature: token }),
  /** The view-changes of a quorum, and the votes for the highest claim among them. */
  'new-view': record({
    view: uint,
    changes: list(record({ signer: uint, claim: claimFormat, signature: token }), maxMembers),
    selected: certificateFormat,
  }),
  /** The suspicions that ended the view before `view`. */
  suspicions: record({ view: uint, votes: votesFormat }),
  /** The heartbeat, from which the other replicas see what to resend (TOCS section 5.2). */
  status: record({
    view: uint,
    /** The sender's signed vote to move to the next view. */
    suspicion: optional(token),
    /** How far the sender has pre-prepared and prepared in this view. */
    prePrepared: uint,
    prepared: uint,
    executed: uint,
    lowWatermark: uint,
    /** The sender holds the operations after this index. */
    logStart: uint,
    snapshots: attestationsFormat,
  }),
  'fetch-digests': record({ indexes: list(uint, maxMembers) }),
  /** The digests at those of the requested indexes that the sender has executed. */
  digests: record({ positions: list(position, maxMembers) }),
  /** Asks for the operations that end at `end`, back to `after`. */
  fetch: record({ end: position, after: uint }),
  /** The operations that follow `start`. */
  data: record({ start: position, operations }),
  'fetch-snapshot': record({ after: uint }),
  read: record({ nonce: uint }),
  'read-reply': record({ nonce: uint, index: uint }),
}

export type Kind = keyof typeof bodies
export type MessageOf<Given extends Kind> = { readonly kind: Given } & ValueOf<(typeof bodies)[Given]>
export type PbftMessage = { [Each in Kind]: MessageOf<Each> }[Kind]

export const kinds = Object.keys(bodies) as readonly Kind[]

export const messageFormat: Format<PbftMessage> = union('kind', bodies)

/** Orders claims by view, then by log length. Negative if `a` is the lower one. */
export function compareClaims(a: Omit<Claim, 'digest'>, b: Omit<Claim, 'digest'>): number {
  return a.view - b.view || a.index - b.index
}
