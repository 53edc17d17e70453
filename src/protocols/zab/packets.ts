import type { LogPosition, Entry, NodeId } from '../raft/types.ts'
import type { Credentials } from './credentials.ts'

/**
 * The states that Zab members announce to each other.
 * - `looking`: a voter without a leader. `observing`: a non-voter without a leader, which only replies.
 * - `elected`: a prospective leader. `heir`: one named by a leader, which members follow even if they have a leader.
 * - `leading`: a quorum has acknowledged its epoch.
 */
export const peerStates = ['looking', 'observing', 'elected', 'heir', 'leading'] as const
export type PeerState = (typeof peerStates)[number]

/** A member's state and vote. From a leader, it is an invitation to open a session. */
export interface Notification extends Credentials {
  readonly kind: 'NOTIFICATION'
  readonly state: PeerState
  /** 0 if the member votes for nobody. */
  readonly vote: NodeId
}

export interface AckEpoch extends Credentials {
  readonly kind: 'ACKEPOCH'
  /** True if the follower has promised this epoch to this leader, and to no other. */
  readonly isPromise: boolean
  /** The last zxid of each epoch in the follower's log, newest first, back to its commit index. Never empty. */
  readonly epochEnds: readonly LogPosition[]
}

export interface Propose {
  readonly kind: 'PROPOSE'
  /** The commit index, which saves a COMMIT. It is 0 before COMMIT-LD. */
  readonly committed: number
  /** One or more entries with consecutive indexes. */
  readonly entries: readonly Entry[]
}

/** The messages that travel within a session, which delivers them once and in order. */
export type Packet =
  | AckEpoch
  | Propose
  | { readonly kind: 'DIFF' | 'SNAP' | 'NEWLEADER' | 'HANDOVER' }
  /** TRUNC names the last proposal that stays. The others cover all proposals up to `index`. */
  | { readonly kind: 'TRUNC' | 'ACK-LD' | 'COMMIT-LD' | 'ACK' | 'COMMIT'; readonly index: number }
  | { readonly kind: 'PING' | 'PONG'; readonly round: number }

export type Sequenced = Packet & { readonly session: number; readonly sequence: number }

/** Any Zab message. The envelope's `term` is the sender's accepted epoch, so CEPOCH and NEWEPOCH omit it. */
export type Frame =
  | Notification
  /** `nonce` identifies this connection attempt. */
  | { readonly kind: 'CEPOCH'; readonly nonce: number }
  | { readonly kind: 'NEWEPOCH'; readonly nonce: number; readonly session: number }
  | { readonly kind: 'CLOSE'; readonly session: number }
  | Sequenced
