/* The vocabulary of HTTP/2 (RFC 9113, sections 4, 6 and 7). */

export const preface = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n')
export const frameHeadBytes = 9
/** Every peer takes frames of this size, so neither side needs larger ones. */
export const payloadBytesMax = 16_384
export const windowBytesDefault = 65_535
export const maxWindowBytes = 2 ** 31 - 1

export const frameTypes = {
  data: 0,
  headers: 1,
  priority: 2,
  reset: 3,
  settings: 4,
  pushPromise: 5,
  ping: 6,
  goAway: 7,
  windowUpdate: 8,
  continuation: 9,
} as const

export const frameFlags = { endStream: 1, ack: 1, endHeaders: 4, padded: 8, priority: 32 } as const

export const settingIds = {
  headerTableSize: 1,
  enablePush: 2,
  maxConcurrentStreams: 3,
  initialWindowSize: 4,
  maxFrameSize: 5,
  maxHeaderListSize: 6,
} as const

export const errorCodes = {
  none: 0,
  protocol: 1,
  internal: 2,
  flowControl: 3,
  streamClosed: 5,
  frameSize: 6,
  refusedStream: 7,
  compression: 9,
  enhanceYourCalm: 11,
} as const

export type Http2Code = keyof typeof errorCodes

/** Ends the connection. The client gets the code and the text in a GOAWAY. */
export class Http2Error extends Error {
  override readonly name = 'Http2Error'
  readonly code: Http2Code

  constructor(code: Http2Code, message: string) {
    super(message)
    this.code = code
  }
}

export interface Frame {
  readonly type: number
  readonly flags: number
  readonly streamId: number
  readonly payload: Buffer
}

export function frameHead(type: number, flags: number, streamId: number, payloadBytes: number): Buffer {
  const head = Buffer.allocUnsafe(frameHeadBytes)
  head.writeUIntBE(payloadBytes, 0, 3)
  head[3] = type
  head[4] = flags
  head.writeUInt32BE(streamId, 5)
  return head
}

/** Encodes 32-bit numbers, one after the other. */
export function words(...values: readonly number[]): Buffer {
  const bytes = Buffer.allocUnsafe(4 * values.length)
  for (const [index, value] of values.entries()) bytes.writeUInt32BE(value, 4 * index)
  return bytes
}

/** Reads a stream id or a window increment, whose top bit is reserved. */
export const readUInt31 = (bytes: Buffer, at: number): number => bytes.readUInt32BE(at) & 0x7fff_ffff

export function settingsPayload(settings: Partial<Record<keyof typeof settingIds, number>>): Buffer {
  const entries = Object.entries(settings) as [keyof typeof settingIds, number][]
  return Buffer.concat(entries.flatMap(([name, value]) => [Buffer.of(0, settingIds[name]), words(value)]))
}

/** The payload of DATA or HEADERS without its padding. */
export function unpadded({ flags, payload }: Frame): Buffer {
  if ((flags & frameFlags.padded) === 0) return payload
  const end = payload.length - (payload[0] ?? 0)
  if (end < 1) throw new Http2Error('protocol', 'the padding of an HTTP/2 frame is longer than the frame')
  return payload.subarray(1, end)
}
