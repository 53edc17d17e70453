import { FramePacker } from '../transport/frame-packer.ts'
import type { Credentials } from '../access/access-control.ts'
import { withDefaults } from '../../core/base/with-defaults.ts'
import { AlthingError, type ErrorJson, errorFromJson } from '../../core/contracts/errors.ts'
import { isLocationName, type NodeLocation } from '../../core/contracts/location.ts'
import type { LeaseGrant } from '../../core/contracts/store.ts'
import type { Member } from '../transport/peer-transport.ts'

/**
 * The wire protocol between a client and a node, also used when a node forwards a call. The dialling side sends a
 * {@link Hello}. A client gets a {@link Welcome}; a peer gets none, and Raft messages follow. The client then sends
 * requests, and the node replies in any order. A watch is a request with many replies.
 *
 *     request   [id, method, timeoutMs, flags, body]
 *     reply     [id, status, body]
 *
 * Every frame is one MessagePack value.
 */
export const protocolVersion = 1

const packr = new FramePacker()

export const methods = {
  /** body: an encoded StoreCommand; reply: a StoreReply */
  mutate: 1,
  /** body: [RangeRequest, consistency]; reply: a RangeReply */
  range: 2,
  /** body: lease, or a list of them; reply: [lease, ttlMs], or a list of those or of errors (`encodeRenewal`) */
  keepLeaseAlive: 3,
  /** body: [consistency, after, limit]; reply: [lease statuses, more] */
  leases: 4,
  /** body: a WatchRequest; replies: watch batches, with status `more` */
  watch: 5,
  /** body: the id of the watch's request; no reply */
  cancel: 6,
  /** body: nothing; reply: a NodeStatus as plain data */
  status: 7,
  /** body: member id to lead; reply: nothing */
  transferLeadership: 8,
  /** body: member ids to cut this node off from (fault drill); reply: nothing */
  block: 9,
  /** body: nothing; reply: nothing. Shows that the node still answers. */
  ping: 10,
  /** body: [name, argument]; reply: the result of the admin operation of that name ({@link OperatorCall}) */
  operate: 11,
  /** body: [an encoded StoreCommand, consistency]: a transaction that only reads; reply: a StoreReply */
  readTxn: 12,
  /** body: [group name, one of `groupVerbs`, bytes]; reply: bytes, after any number with status `more` for `follow` */
  groupCall: 13,
} as const

/** The calls that a group with any data model serves. See `GroupCopy`. */
export const groupVerbs = { command: 1, read: 2, follow: 3 } as const

/** A method number of the client protocol: one of {@link methods}, or a higher one that a block serves. */
export type Method = number

export const replyStatus = {
  /** The request's final reply. */
  ok: 0,
  /** The request's final reply, which is an error. */
  error: 1,
  /** A reply that more replies follow. */
  more: 2,
  /** A notification (id 0) that the leader changed. body: member id, or 0 for none. */
  leader: 3,
  /** A notification (id 0) that the members changed. body: [version, members]. */
  members: 4,
  /** A notification (id 0) that this connection's requests are queuing. body: how many fewer to have in flight. */
  busy: 5,
} as const

/** An unlimited timeout is sent as 49 days. */
const maxTimeoutMs = 2 ** 32 - 1

/** Set when a node forwards a request: the receiver must not forward it again. */
export const forwardedFlag = 1
/** Set by a node that acts on behalf of a caller. The body is then `[PrincipalRef, body]`. */
export const speaksForFlag = 2
/** Marks a request that finishes work, such as a job. It overtakes other requests, and is never shed. */
export const finishingFlag = 4

export interface Request {
  readonly id: number
  readonly method: number
  readonly timeoutMs: number
  readonly flags: number
  readonly body: unknown
}

export type Reply = readonly [id: number, status: number, body: unknown]

/** The handshake message that a client or peer sends when it connects. */
export interface Hello extends NodeLocation {
  readonly kind: 'client' | 'peer'
  /** The expected cluster id. Empty if a client does not know it yet. */
  readonly clusterId: string
  /** The id of the connecting member, or 0 for a client. */
  readonly from: number
  /** The newest peer protocol version that the caller supports. Default: 1. */
  readonly peerVersion?: number
  /** The random id of a peer's data folder. A changed id shows that the member has lost its data. */
  readonly storageId?: string
  /** A peer's listening address, so that a newly joined node can connect back to it. */
  readonly address?: string
  /** The consensus protocol of a peer's default store. Default: raft. */
  readonly protocol?: string
  /** Identifies the origin of a peer's logs, such as a restored backup. Absent from invited nodes that know none. */
  readonly origin?: string | undefined
  /**
   * Sent by a node that was restored from a backup: the data folder id (`storageId`) recorded for each
   * initial member of the new cluster, or `''` if none is recorded yet.
   */
  readonly founders?: readonly string[] | undefined
  /** A pbft peer's public key. It is used to detect misconfigured keys, not to authenticate. */
  readonly publicKey?: string | undefined
  /** The group that a client wants to use. Default: the default store. */
  readonly group?: string
  /** The credentials to authenticate with, if access control is enabled. */
  readonly credentials?: Credentials
  /** The `PrincipalRef` of the caller on whose behalf a node sends all requests on this connection. */
  readonly as?: unknown
}

/** A node's reply to a client's handshake. */
export interface Welcome {
  readonly clusterId: string
  readonly nodeId: number
  readonly members: readonly Member[]
  /** The member id of the leader, or 0 if it is unknown. */
  readonly leader: number
  /** The log index of this member list, which lets clients ignore outdated lists. */
  readonly membersVersion?: number
  /** The node's region. */
  readonly region?: string
}

export function encodeHello(hello: Hello): Uint8Array {
  const { kind, clusterId, from, ...rest } = hello
  // Drop the undefined fields.
  const extraFields = withDefaults({}, rest)
  return packr.pack(['althing', protocolVersion, kind === 'peer' ? 1 : 0, clusterId, from, extraFields])
}

/** Throws `incompatible-peer` or `corrupt`. The credentials are not verified here. */
export function decodeHello(frame: Uint8Array): Hello {
  const [name, version, kind, clusterId, from, extraFields] = decodeArray(frame)
  if (name !== 'althing')
    throw new AlthingError('incompatible-peer', 'the caller does not speak the Althing protocol')
  if (version !== protocolVersion) {
    throw new AlthingError(
      'incompatible-peer',
      `the caller speaks protocol version ${String(version)}, but this node speaks version ${protocolVersion}`,
    )
  }
  if ((kind !== 0 && kind !== 1) || typeof clusterId !== 'string' || !isWhole(from)) throw malformed('hello')
  return { kind: kind === 1 ? 'peer' : 'client', clusterId, from, ...decodeGreeting(extraFields) }
}

/** Decodes the optional fields of a hello, and ignores any that a later version adds. */
function decodeGreeting(extraFields: unknown): Omit<Hello, 'kind' | 'clusterId' | 'from'> {
  if (typeof extraFields !== 'object' || extraFields === null) return {}
  const fields = extraFields as Readonly<Record<string, unknown>>
  const { peerVersion, credentials, as, region, zone, origin, founders } = fields
  return {
    ...(isWhole(peerVersion) ? { peerVersion } : {}),
    ...textsIn(fields, ['storageId', 'address', 'protocol', 'publicKey', 'group']),
    ...(Array.isArray(founders) && founders.every((id) => typeof id === 'string') ? { founders } : {}),
    ...(typeof origin === 'string' ? { origin: origin.slice(0, 100) } : {}),
    ...(typeof credentials === 'object' && credentials !== null
      ? { credentials: textsIn(credentials, ['token', 'user', 'password', 'nodeKey']) }
      : {}),
    ...(isLocationName(region) ? { region } : {}),
    ...(isLocationName(zone) ? { zone } : {}),
    as,
  }
}

export function encodeWelcome(welcome: Welcome): Uint8Array {
  const members = welcome.members.map((member) => [member.id, member.address])
  const { clusterId, nodeId, leader, membersVersion = 0, region } = welcome
  const extraFields = region === undefined ? [] : [region]
  return packr.pack([protocolVersion, clusterId, nodeId, members, leader, membersVersion, ...extraFields])
}

/** The body of a reply with status `members`. */
export function encodeMembers(members: readonly Member[], version: number): unknown {
  return [version, members.map((member) => [member.id, member.address])]
}

/** The inverse of {@link encodeMembers}. Throws `corrupt`. */
export function decodeMembers(body: unknown): {
  readonly members: readonly Member[]
  readonly version: number
} {
  if (!Array.isArray(body) || !isWhole(body[0]) || !Array.isArray(body[1])) throw malformed('members')
  return { version: body[0], members: (body[1] as unknown[]).map(decodeMember) }
}

/** The frame that replaces a {@link Welcome} if the caller's token or password is invalid. */
export function encodeRefusal(error: AlthingError): Uint8Array {
  return encodeReply(0, replyStatus.error, encodeError(error))
}

/** Throws the node's refusal, or `incompatible-peer`, or `corrupt`. */
export function decodeWelcome(frame: Uint8Array): Welcome {
  const [version, clusterId, nodeId, members, leader, membersVersion, region] = decodeArray(frame)
  // A refusal is a reply, `[0, status, error]`, so its three fields land in the first three variables.
  if (version === 0 && clusterId === replyStatus.error) throw decodeError(nodeId)
  if (version !== protocolVersion) {
    throw new AlthingError(
      'incompatible-peer',
      `the node speaks protocol version ${String(version)}, but this client speaks version ${protocolVersion}`,
    )
  }
  if (typeof clusterId !== 'string' || !isWhole(nodeId) || !Array.isArray(members) || !isWhole(leader))
    throw malformed('welcome')
  const welcome = {
    clusterId,
    nodeId,
    members: members.map(decodeMember),
    leader,
    ...(isLocationName(region) && { region }),
  }
  return isWhole(membersVersion) && membersVersion > 0 ? { ...welcome, membersVersion } : welcome
}

function decodeMember(item: unknown): Member {
  if (!Array.isArray(item) || !isWhole(item[0]) || typeof item[1] !== 'string') throw malformed('member')
  return { id: item[0], address: item[1] }
}

export function encodeRequest(
  id: number,
  method: Method,
  timeoutMs: number,
  flags: number,
  body: unknown,
): Uint8Array {
  return packr.pack([id, method, Math.min(Math.ceil(timeoutMs), maxTimeoutMs), flags, body])
}

/** Throws `corrupt`, after which the node closes the connection. */
export function decodeRequest(frame: Uint8Array): Request {
  const [id, method, timeoutMs, flags, body] = decodeArray(frame)
  if (!isWhole(id) || id === 0 || !isWhole(method) || !isWhole(timeoutMs) || !isWhole(flags))
    throw malformed('request')
  return { id, method, timeoutMs, flags, body }
}

export function encodeReply(id: number, status: number, body: unknown): Uint8Array {
  return packr.pack([id, status, body])
}

/** Encodes a reply around a body from {@link encodeBody}, so that several replies can share one encoding. */
export function encodeReplyAround(id: number, status: number, body: Uint8Array): Uint8Array {
  // Encode the array with a null body, and replace that last byte by the real one.
  const head = packr.pack([id, status, null])
  const frame = Buffer.allocUnsafe(head.byteLength - 1 + body.byteLength)
  head.copy(frame, 0, 0, head.byteLength - 1)
  frame.set(body, head.byteLength - 1)
  return frame
}

/** Encodes a reply's body on its own. */
export function encodeBody(body: unknown): Uint8Array {
  return packr.pack(body)
}

/** Encodes the result of renewing one lease of a list. */
export function encodeRenewal(result: LeaseGrant | AlthingError): unknown {
  return result instanceof AlthingError ? encodeError(result) : [result.lease, result.ttlMs]
}

/** Decodes a list of renewal results. Throws `corrupt`. */
export function decodeRenewals(wire: unknown): readonly (LeaseGrant | AlthingError)[] {
  if (!Array.isArray(wire)) throw malformed('list of lease grants')
  return wire.map(decodeRenewal)
}

function decodeRenewal(wire: unknown): LeaseGrant | AlthingError {
  if (typeof wire === 'string') return decodeError(wire)
  if (!Array.isArray(wire) || !isWhole(wire[0]) || !isWhole(wire[1])) throw malformed('lease grant')
  return { lease: wire[0], ttlMs: wire[1] }
}

export function decodeReply(frame: Uint8Array): Reply {
  const reply = decodeArray(frame)
  if (reply.length !== 3 || !isWhole(reply[0]) || !isWhole(reply[1])) throw malformed('reply')
  return reply as unknown as Reply
}

export function encodeError(error: AlthingError): unknown {
  return JSON.stringify(error)
}

export function decodeError(body: unknown): AlthingError {
  try {
    const json: unknown = JSON.parse(String(body))
    const isErrorJson = typeof json === 'object' && json !== null && 'code' in json && 'message' in json
    if (isErrorJson) return errorFromJson(json as ErrorJson)
  } catch {
    // The body is not JSON. It is reported as malformed below.
  }
  return malformed('error')
}

function decodeArray(frame: Uint8Array): readonly unknown[] {
  let value: unknown
  try {
    value = packr.unpack(frame)
  } catch (cause) {
    throw new AlthingError('corrupt', 'received a frame that is not valid MessagePack', { cause })
  }
  if (!Array.isArray(value)) throw malformed('frame')
  return value
}

export function malformed(what: string): AlthingError {
  return new AlthingError(
    'corrupt',
    `received a malformed ${what} over the network; the sender may be faulty or run an incompatible release`,
  )
}

export function isWhole(value: unknown): value is number {
  return typeof value === 'number' && Number.isSafeInteger(value) && value >= 0
}

/** Picks those of the named fields that are strings. */
function textsIn<Name extends string>(wire: object, names: readonly Name[]): Partial<Record<Name, string>> {
  const texts = names
    .map((name) => [name, Reflect.get(wire, name)])
    .filter(([, value]) => typeof value === 'string')
  return Object.fromEntries(texts) as Partial<Record<Name, string>>
}
