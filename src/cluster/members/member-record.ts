import type { NodeLocation } from '../../core/contracts/location.ts'
import type { NodeId } from '../../protocols/raft/types.ts'
import type { Member } from '../transport/peer-transport.ts'

/**
 * The permanent record of a member, stored as JSON under `\0members/ID` in the default store. Its state moves
 * from `invited` through `joined` and `leaving` to `removed`. Ids are never reused. A founding member gets a
 * record when it is first seen.
 */
export interface MemberRecord extends NodeLocation {
  readonly id: NodeId
  readonly state: 'invited' | 'joined' | 'leaving' | 'removed'
  /** The member's address. Absent for founding members, and for invited ones that supply it when they join. */
  readonly address?: string
  /** The id of the data folder that the member joined with. The member is rejected if it presents another. */
  readonly storageId?: string
  /** The newest peer protocol version that the member is known to support. */
  readonly peerVersion?: number
  /** Whether this learner is promoted to a voter once it has caught up. */
  readonly promotes?: boolean
  /** The member that replaces this one when it becomes a voter. */
  readonly replacedBy?: NodeId
  /** The hex SHA-256 hash of the invitation's secret, kept until the invitation is used. */
  readonly secretHash?: string
  /** When the invitation expires, in Unix milliseconds. */
  readonly expiresWallMs?: number
}

export const memberKeys = {
  prefix: '\0members/',
  record: (id: NodeId): string => `\0members/${String(id).padStart(10, '0')}`,
  /** The key of the next member ID to assign. */
  counter: '\0member-counter',
} as const

/** All member records, by member id. */
export type MemberRecords = ReadonlyMap<NodeId, MemberRecord>

export function byId(members: Iterable<Member>): Member[] {
  return [...members].sort((a, b) => a.id - b.id)
}
