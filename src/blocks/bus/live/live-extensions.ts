// Private options of live streams, for the bindings of agent frameworks.
import type { LiveEvent } from './live-types.ts'

// An option on the owner of an attempt: the chunks with which it starts, in the write that replaces the earlier
// attempt. Such an attempt does not append, never reopens an ended stream, and one chunk may fill the stream.
export const firstChunks: unique symbol = Symbol.for('althing.live.firstChunks')

export interface WithFirstChunks {
  readonly [firstChunks]?: readonly unknown[]
}

/** A property of a response's options: its own {@link LiveEncoder}. */
export const ownEncoder: unique symbol = Symbol.for('althing.live.encoder')

/** Turns a stream's events into the text of one response. */
export interface LiveEncoder {
  readonly isOver: boolean
  encode(event: LiveEvent<unknown>): string
  /** The last text of a response that ends before its stream. */
  close(): string
}

export interface WithOwnEncoder {
  readonly [ownEncoder]?: LiveEncoder
}
