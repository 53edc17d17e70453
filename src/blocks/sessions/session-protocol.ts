/**
 * How a client and a worker talk over a WebSocket. Each text frame is a JSON object with a `type`. The client speaks first.
 *
 *     client                                        worker
 *     open { version, session?, received } ───────▶
 *            ◀─────── opened { session, isNew, received, spreadMs, quietMs, failed? }
 *     message { number, data }             ◀──────▶ message { number, data }
 *     received { number }                  ◀──────▶ received { number, spreadMs, failed? }
 *
 * Both sides number their messages from 1, keep them until the other has `received` them, and send the rest again on the next connection.
 */
import { parseExactJson } from '../../core/base/exact-json.ts'

export const protocolVersion = 1

export const maxMessageCharacters = 65_536

/** So much may be on its way without having been received: a client waits then, and a worker closes the connection of one that does not. */
export const maxInFlight = { messages: 100, characters: 262_144 } as const

/** What a frame has around its message. */
const maxFrameCharacters = maxMessageCharacters + 256

/** Why a connection was closed. Both sides know them; the client tries again after any other code. */
export const closeCodes = {
  /** The session has ended, by the wish of the side that closed. */
  ended: 1000,
  /** The other side sent what the protocol does not allow. */
  refused: 4008,
  /** The session goes on over a newer connection. */
  replaced: 4009,
  /** Another worker has the session, or can have it: connect again at once. */
  moved: 4012,
  /** The session cannot be had now: try again later. */
  busy: 4013,
} as const

export interface OpenFrame {
  readonly type: 'open'
  readonly version: number
  /** The secret of the session that is to go on. */
  readonly session?: string
  /** The number of the last message that the client has. */
  readonly received: number
}

export interface OpenedFrame {
  readonly type: 'opened'
  readonly session: string
  /** The session that was asked for is lost, or none was asked for. */
  readonly isNew: boolean
  readonly received: number
  /** After a connection that broke, clients come back at a random moment within this time. */
  readonly spreadMs: number
  /** Either side sends something at least three times within this time, and takes the other for dead after it. */
  readonly quietMs: number
  readonly failed?: readonly number[] | undefined
}

export interface MessageFrame {
  readonly type: 'message'
  readonly number: number
  readonly data: unknown
}

export interface ReceivedFrame {
  readonly type: 'received'
  readonly number: number
  readonly spreadMs?: number
  /** Recent messages whose handler threw. The client reports those that it still keeps. */
  readonly failed?: readonly number[] | undefined
}

export type ClientFrame = OpenFrame | MessageFrame | ReceivedFrame
export type WorkerFrame = OpenedFrame | MessageFrame | ReceivedFrame

/** `undefined` when it is none that a client may send. */
export function clientFrameFrom(text: unknown): ClientFrame | undefined {
  const frame = frameFrom(text)
  if (frame?.type !== 'open') return isShared(frame) ? frame : undefined
  const { version, session, received } = frame as Partial<OpenFrame>
  const isSession = session === undefined || (typeof session === 'string' && session.length <= 256)
  return version === protocolVersion && isSession && isNumber(received) ? (frame as OpenFrame) : undefined
}

/** `undefined` when it is none that a worker may send. */
export function workerFrameFrom(text: unknown): WorkerFrame | undefined {
  const frame = frameFrom(text)
  if (frame?.type !== 'opened') return isShared(frame) ? frame : undefined
  const { session, received, spreadMs, quietMs } = frame as Partial<OpenedFrame>
  const isWhole = typeof session === 'string' && isNumber(received) && isNumber(spreadMs) && isNumber(quietMs)
  return isWhole ? (frame as OpenedFrame) : undefined
}

/** `data`: JSON already. */
export function messageFrame(number: number, data: string): string {
  return `{"type":"message","number":${number},"data":${data}}`
}

function frameFrom(text: unknown): { readonly type?: unknown } | undefined {
  if (typeof text !== 'string' || text.length > maxFrameCharacters) return undefined
  try {
    const frame: unknown = parseExactJson(text)
    return typeof frame === 'object' && frame !== null ? frame : undefined
  } catch {
    return undefined
  }
}

function isShared(frame: { readonly type?: unknown } | undefined): frame is MessageFrame | ReceivedFrame {
  if (frame?.type !== 'message' && frame?.type !== 'received') return false
  const { number } = frame as Partial<MessageFrame>
  return isNumber(number) && (frame.type === 'received' || (number > 0 && 'data' in frame))
}

function isNumber(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0
}
