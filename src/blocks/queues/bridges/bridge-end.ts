import { isAlthingError } from '../../../core/contracts/errors.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { MessageHeader } from '../../../core/messages/message.ts'

/** A message on its way from one broker to another. */
export interface BridgedMessage {
  /** The same on both sides: a message that is sent twice is recognised by it. */
  readonly id: string
  readonly header: MessageHeader
  /** A JSON value. What a broker holds as text or bytes: a text, and `header.contentType` says which (bytes are base64). */
  readonly data: unknown
}

export interface BridgeReceiveOptions {
  /** Messages under way at a time. */
  readonly concurrency: number
  /** Ends it: no more messages are taken. */
  readonly signal: AbortSignal
}

/** `lost` fires when the message will come again whatever happens now: trying goes on there. */
export type Take = (message: BridgedMessage, lost: AbortSignal) => Promise<void>

/** A queue of a broker, as a bridge uses it. */
export interface BridgeEnd {
  /**
   * Gives each message to `take`, also after outages. A message is deleted here once `take` has resolved. If `take` rejects, it is delivered again, unless the message itself is at fault
   * ({@link isRefused}): then it is put where people can find it. Resolves after `signal`, when `take` has ended for all.
   */
  receive(take: Take, options: BridgeReceiveOptions): Promise<void>
  /** Makes one attempt. Resolves when the message is stored there and would survive a crash. */
  send(message: BridgedMessage): Promise<void>
  /** Lets go of connections: what waits for an answer fails. Idempotent. */
  close(): Promise<void>
}

/** Where messages come from or go to. Write one to connect another broker. */
export interface BridgePlace {
  /** Rejects with a retryable error while the broker cannot be reached. `role` says which option of the bridge this is. */
  connect(world: World, role: 'from' | 'to'): Promise<BridgeEnd>
}

/** The message itself is at fault: trying again would not help. */
export function isRefused(error: unknown): boolean {
  return isAlthingError(error, 'invalid-argument') || isAlthingError(error, 'too-large')
}
