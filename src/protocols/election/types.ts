// The events, effects and options that the bully and ring elections share.
//
// Both assume a synchronous system: every message is delivered and handled within `delayMsMax`, and a silent node has
// crashed. While that holds, there is at most one leader. With lost or late messages, each partition may have its
// own. Once it holds again, the highest node leads alone.
//
// A term's remainder identifies its member, so no two nodes lead in the same term. But a new leader's term may be
// lower than that of an old leader that no voter remembers. So a term is not a fencing token.

/** A member's ID, a positive integer. The highest live, eligible member leads. */
export type NodeId = number

export type ElectionRole = 'follower' | 'candidate' | 'leader'

/** An input to the state machine. It has no clock, so each step also takes the monotonic time `nowMs`. */
export type ElectionEvent<Message> =
  /** Runs due timers. Send it at `nextDeadlineMs` or a little after; more often does no harm. */
  | { readonly type: 'tick' }
  | { readonly type: 'receive'; readonly message: Message }
  /** Reports that your failure detector suspects the leader, without waiting for missed heartbeats. */
  | { readonly type: 'suspect' }
  /** The `persist` effect of this sequence is durable. */
  | { readonly type: 'persisted'; readonly sequence: number }
  /** Sets whether this node may lead. An ineligible leader resigns, which triggers an election. */
  | { readonly type: 'setEligible'; readonly eligible: boolean }

/** An action for the caller to perform, in order. The network may lose, duplicate or reorder messages. */
export type ElectionEffect<Message> =
  /**
   * Save this state durably before performing later effects, then send a `persisted` event. It replaces the
   * previous state. Pass it to the state machine after a restart.
   */
  | { readonly type: 'persist'; readonly sequence: number; readonly state: Uint8Array }
  | { readonly type: 'send'; readonly message: Message }
  /** The role, term or leader has changed. `leader` is 0 if it is unknown. */
  | {
      readonly type: 'stateChanged'
      readonly role: ElectionRole
      readonly term: number
      readonly leader: NodeId
    }

/** This node's role, and the term and leader that it knows. */
export interface ElectionState {
  readonly role: ElectionRole
  /** The term of the current or most recent leader, or 0 before the first. */
  readonly term: number
  /** The leader's ID, or 0 if it is unknown. */
  readonly leader: NodeId
}

/** Options for the bully and ring elections. */
export interface ElectionOptions {
  /** This node's ID. */
  readonly id: NodeId
  /** The IDs of all members, including this one, in ring order. Use the same list on every node. */
  readonly members: readonly NodeId[]
  /** The longest time to deliver and handle a message, in milliseconds. Default: 200. */
  readonly delayMsMax: number
  /** The leader's heartbeat interval in milliseconds. Default: 500. */
  readonly heartbeatMs: number
  /** The highest term in which this node has led. Pass it after a restart to avoid reusing a term. Default: 0. */
  readonly term: number
  /** Whether to start an election at startup, rather than wait for a leader or a `suspect` event. Default: `true`. */
  readonly electsAtStart: boolean
  /** Whether this node may become leader initially. Default: `true`. */
  readonly eligible: boolean
}

/** The number of missed heartbeats after which the leader is considered dead. */
export const heartbeatsMissedMax = 3

/** The default options of the bully and ring elections. */
export const electionMachineDefaults = {
  delayMsMax: 200,
  heartbeatMs: 500,
  term: 0,
  electsAtStart: true,
  eligible: true,
} as const

/**
 * A deterministic leader election without I/O. You pass it events, and perform the actions that it returns,
 * such as sending messages.
 */
export interface ElectionMachine<Message> {
  /** Handles an event, and returns the actions for you to perform, such as sends. `nowMs` must never decrease. */
  step(event: ElectionEvent<Message>, nowMs: number): ElectionEffect<Message>[]
  /** When the next `tick` event is due, in monotonic milliseconds. */
  readonly nextDeadlineMs: number
  /** This node's role, and the term and leader that it knows. */
  readonly state: ElectionState
}
