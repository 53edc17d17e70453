import type { Message, NodeId } from '../../protocols/raft/types.ts'

export interface GroupTransportHandler {
  receive(message: Message): void
  /** Called when messages in flight to `peer` may be lost. `isGone` means that its host refuses connections. */
  unreachable(peer: NodeId, isGone?: boolean): void
  /** Called when the connections to and from `peer` are both open. */
  reachable(peer: NodeId): void
}

/** Delivers a group's messages at most once, in any order. Messages to unknown or disconnected members are dropped. */
export interface GroupTransport {
  /** Starts delivering the group's incoming messages to `handler`. */
  start(handler: GroupTransportHandler): void
  /**
   * Sends a message, batched with others to the same peer. With `canWait`, as for heartbeats, it may wait for
   * other groups' messages in the same event loop turn.
   */
  send(message: Message, canWait?: boolean): void
  /** Stops receiving messages for this group. Idempotent. */
  close(): void
}
