/**
 * What the replicas of PBFT say to each other.
 *
 * References: "OSDI" is Castro and Liskov, "Practical Byzantine Fault Tolerance", 1999; "TOCS" is their "Practical Byzantine Fault Tolerance and Proactive Recovery", 2002.
 */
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

/** SHA-256 over an operation and the digest before it. So it stands for the whole log up to its index. */
export type Digest = ByteString

/** Bounds of the lists in a message. */
export const maxMembers = 256
export const maxOperations = 4_096
export const maxAttestations = 4

/** For digests and signatures: a copy, so keeping it does not keep the message. */
export const token = checked(
  byteString,
  ({ length }) => length <= 128,
  'has a digest or signature that is too long',
)

/** Who asked for an operation. Its timestamps grow within a view (OSDI section 4.1). */
const client = record({ id: uint, timestamp: uint, signature: token })

/** What a slot holds. `view` is the one in which it was first ordered. `snapshot` is its client's wish for one. */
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

/** What a replica has prepared before any view. */
export const nothingPrepared: Certificate = { claim: { view: 0, index: 0, digest: '' }, votes: [] }

/** Each digest covers a snapshot's description and its content. */
export const attestationsFormat = list(position, maxAttestations)

/** A kind's place here is the first byte of its messages. */
const bodies = {
  request: record({ operation: operationFormat }),
  /** The operations end at `index`, with `digest`. */
  'pre-prepare': record({ view: uint, index: uint, digest: token, operations }),
  prepare: record({ claim: claimFormat, signature: token }),
  /** For all slots up to `index`. A view prepares only one log, so it needs no digest (TOCS section 4.3). */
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
  /** The heartbeat, from which the others see what to send again (TOCS section 5.2). */
  status: record({
    view: uint,
    /** Its signed wish for the next view. */
    suspicion: optional(token),
    /** How far it has pre-prepared and prepared in this view. */
    prePrepared: uint,
    prepared: uint,
    executed: uint,
    lowWatermark: uint,
    /** It holds the operations after this index. */
    logStart: uint,
    snapshots: attestationsFormat,
  }),
  'fetch-digests': record({ indexes: list(uint, maxMembers) }),
  /** Of those indexes that the sender has executed. */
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

/** Later views first, then longer logs. Negative if `a` is the lower one. */
export function compareClaims(a: Omit<Claim, 'digest'>, b: Omit<Claim, 'digest'>): number {
  return a.view - b.view || a.index - b.index
}
