// The contracts of a bridge, which moves messages between an Althing queue and another broker.
import { isAlthingError } from '../../../core/contracts/errors.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { MessageHeader } from '../../../core/messages/message.ts'

/** A message on its way from one broker to another. */
export interface BridgedMessage {
  /** The message id. It is the same on both brokers, so that duplicates can be detected. */
  readonly id: string
  readonly header: MessageHeader
  /**
   * The payload, as JSON. Text and binary payloads are strings (base64 for binary), and `header.contentType`
   * says which.
   */
  readonly data: unknown
}

export interface BridgeReceiveOptions {
  /** The maximum number of messages in flight. */
  readonly concurrency: number
  /** Stops receiving messages. */
  readonly signal: AbortSignal
}

/**
 * A function that forwards one message to a bridge's destination. `lost` fires once the source broker is
 * certain to deliver the message again.
 */
export type Take = (message: BridgedMessage, lost: AbortSignal) => Promise<void>

/** A bridge's open connection to one queue of a message broker. */
export interface BridgeEnd {
  /**
   * Passes each message to `take`, and reconnects after outages. A message is acknowledged when `take`
   * resolves, and redelivered if it rejects. An invalid message ({@link isRefused}) is set aside instead.
   * Resolves after `signal` has fired and all calls of `take` have ended.
   */
  receive(take: Take, options: BridgeReceiveOptions): Promise<void>
  /** Sends a message without retrying. Resolves once the broker has stored it durably. */
  send(message: BridgedMessage): Promise<void>
  /** Closes the connections, and fails the calls in flight. Idempotent. */
  close(): Promise<void>
}

/** The source or destination of a bridge. Implement this interface to connect another message broker. */
export interface BridgePlace {
  /**
   * Connects to the broker as the bridge's source (`'from'`) or destination (`'to'`). Rejects with a
   * retryable error if the broker is unreachable.
   */
  connect(world: World, role: 'from' | 'to'): Promise<BridgeEnd>
}

/** Whether the message itself is at fault, so that a retry would not help. */
export function isRefused(error: unknown): boolean {
  return isAlthingError(error, 'invalid-argument') || isAlthingError(error, 'too-large')
}
