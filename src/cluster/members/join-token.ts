import { createHash, timingSafeEqual } from 'node:crypto'
import { AlthingError } from '../../core/contracts/errors.ts'
import { isWholeNumber } from '../../core/contracts/whole-number.ts'
import type { Random } from '../../core/contracts/world.ts'
import { type ConsensusProtocol, isConsensusProtocol } from '../../protocols/consensus.ts'
import type { NodeId } from '../../protocols/raft/types.ts'
import type { Member } from '../transport/peer-transport.ts'

/** Everything that a new node needs to find the cluster and to join it, once. Keep it secret. */
export interface JoinToken {
  readonly clusterId: string
  /** The member ID that the node will have. */
  readonly id: NodeId
  /** Valid for one join. The cluster stores only its hash. */
  readonly secret: string
  /** The members at the time when the token was made. */
  readonly members: readonly Member[]
  /** The cluster's consensus protocol. Absent for Raft. */
  readonly protocol?: ConsensusProtocol
}

const prefix = 'althing-join-1.'

export function encodeJoinToken({ clusterId, id, secret, members, protocol }: JoinToken): string {
  const memberPairs = members.map((member) => [member.id, member.address])
  const parts = [clusterId, id, secret, memberPairs, ...(protocol === undefined ? [] : [protocol])]
  return prefix + Buffer.from(JSON.stringify(parts)).toString('base64url')
}

/** Parses a token from `althing member add`. Throws `invalid-argument`, without showing the token. */
export function decodeJoinToken(token: string): JoinToken {
  if (!token.startsWith(prefix)) throw invalidToken(`does not begin with ${prefix}`)
  let parts: unknown
  try {
    parts = JSON.parse(Buffer.from(token.slice(prefix.length), 'base64url').toString('utf8'))
  } catch (cause) {
    throw invalidToken('is truncated or was modified', cause)
  }
  const [clusterId, id, secret, memberPairs, protocol] = Array.isArray(parts) ? (parts as unknown[]) : []
  const isComplete =
    typeof clusterId === 'string' &&
    isWholeNumber(id, 1) &&
    typeof secret === 'string' &&
    Array.isArray(memberPairs)
  if (!isComplete || !memberPairs.every(isMemberPair)) throw invalidToken('is truncated or was modified')
  if (protocol !== undefined && !isConsensusProtocol(protocol))
    throw invalidToken('names a protocol that this release cannot run')
  const members = memberPairs.map(([member, address]) => ({ id: member, address }))
  return { clusterId, id, secret, members, ...(protocol && { protocol }) }
}

export function drawSecret(random: Random): string {
  return Buffer.from(random.bytes(24)).toString('base64url')
}

/** The hash that the cluster stores. The secret is random, so a fast hash suffices. */
export function hashOfSecret(secret: string): string {
  return createHash('sha256').update(secret).digest('hex')
}

export function isSecret(secret: string, secretHash: string): boolean {
  // The comparison needs equal lengths, so a malformed stored hash is fitted to the 64 hex digits of SHA-256.
  return timingSafeEqual(Buffer.from(hashOfSecret(secret)), Buffer.from(secretHash.padEnd(64).slice(0, 64)))
}

function isMemberPair(value: unknown): value is [NodeId, string] {
  return Array.isArray(value) && isWholeNumber(value[0], 1) && typeof value[1] === 'string'
}

function invalidToken(problem: string, cause?: unknown): AlthingError {
  const text = `the join token ${problem}; make a new one with: althing member add`
  return new AlthingError('invalid-argument', text, { outcome: 'none', cause })
}
