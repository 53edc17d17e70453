import {
  type Frame,
  frameFlags,
  frameHeadBytes,
  frameTypes,
  Http2Error,
  payloadBytesMax,
  preface,
  unpadded,
  maxWindowBytes,
} from './frames.ts'

const maxHeaderBlockBytes = 64 * 1024
const maxHeaderBlockFrames = 64
const priorityBytes = 5
const nothing: Buffer = Buffer.alloc(0)

interface FrameRule {
  /** Whether the frame must name a stream. If absent, it may concern a stream or the connection. */
  readonly hasStream?: boolean
  readonly fits?: (bytes: number, flags: number) => boolean
}

const rules: Readonly<Record<number, FrameRule>> = {
  [frameTypes.data]: { hasStream: true },
  [frameTypes.headers]: { hasStream: true },
  [frameTypes.priority]: { hasStream: true, fits: (bytes) => bytes === priorityBytes },
  [frameTypes.reset]: { hasStream: true, fits: (bytes) => bytes === 4 },
  [frameTypes.settings]: {
    hasStream: false,
    fits: (bytes, flags) => ((flags & frameFlags.ack) === 0 ? bytes % 6 === 0 : bytes === 0),
  },
  [frameTypes.ping]: { hasStream: false, fits: (bytes) => bytes === 8 },
  [frameTypes.goAway]: { hasStream: false, fits: (bytes) => bytes >= 8 },
  [frameTypes.windowUpdate]: { fits: (bytes) => bytes === 4 },
}

// Splits a client's bytes into valid frames. A HEADERS frame comes out joined with its CONTINUATION frames, and
// without padding and priority.
export class FrameReader {
  #bytes = nothing
  #at = 0
  #hasPreface = false
  #unfinished: { readonly first: Frame; readonly parts: Buffer[]; bytes: number } | undefined

  /** Call `next` until it returns nothing before you add again. Then less than one frame is buffered. */
  add(chunk: Buffer): void {
    this.#bytes = this.#bytes.length === 0 ? chunk : Buffer.concat([this.#bytes, chunk])
  }

  /** Throws an `Http2Error`. */
  next(): Frame | undefined {
    for (let frame = this.#nextFrame(); frame !== undefined; frame = this.#nextFrame()) {
      const whole = this.#joinHeaders(frame)
      if (whole !== undefined) return whole
    }
    this.#bytes = this.#at === this.#bytes.length ? nothing : this.#bytes.subarray(this.#at)
    this.#at = 0
    return undefined
  }

  #nextFrame(): Frame | undefined {
    if (!this.#hasPreface && !this.#readPreface()) return undefined
    const bytes = this.#bytes
    const at = this.#at
    if (bytes.length - at < frameHeadBytes) return undefined
    const first = bytes.readUInt32BE(at)
    const length = first >>> 8
    if (length > payloadBytesMax) {
      const text = `an HTTP/2 frame has ${length} bytes, but the limit is ${payloadBytesMax}`
      throw new Http2Error('frameSize', text)
    }
    const end = at + frameHeadBytes + length
    if (end > bytes.length) return undefined
    this.#at = end
    return checked({
      type: first & 0xff,
      flags: bytes.readUInt8(at + 4),
      streamId: bytes.readUInt32BE(at + 5) & maxWindowBytes,
      payload: bytes.subarray(at + frameHeadBytes, end),
    })
  }

  #readPreface(): boolean {
    const start = this.#bytes.subarray(0, preface.length)
    if (!start.equals(preface.subarray(0, start.length)))
      throw new Http2Error('protocol', 'the connection does not begin with the preface of HTTP/2')
    if (start.length < preface.length) return false
    this.#at = preface.length
    this.#hasPreface = true
    return true
  }

  #joinHeaders(frame: Frame): Frame | undefined {
    const { type, flags, streamId, payload } = frame
    const isLast = (flags & frameFlags.endHeaders) !== 0
    const block = this.#unfinished
    if (block === undefined) {
      if (type === frameTypes.continuation)
        throw new Http2Error('protocol', 'received a CONTINUATION frame without preceding HEADERS')
      if (type !== frameTypes.headers) return frame
      const first = { type, flags, streamId, payload: fragmentOf(frame) }
      if (isLast) return first
      this.#unfinished = { first, parts: [first.payload], bytes: first.payload.length }
      return undefined
    }
    if (type !== frameTypes.continuation || streamId !== block.first.streamId)
      throw new Http2Error('protocol', 'an HTTP/2 header block was interrupted by another frame')
    block.bytes += payload.length
    if (block.parts.push(payload) > maxHeaderBlockFrames || block.bytes > maxHeaderBlockBytes) {
      const text = `a block of headers has over ${maxHeaderBlockBytes} bytes or ${maxHeaderBlockFrames} frames`
      throw new Http2Error('enhanceYourCalm', text)
    }
    if (!isLast) return undefined
    this.#unfinished = undefined
    return { ...block.first, payload: Buffer.concat(block.parts) }
  }
}

function checked(frame: Frame): Frame {
  const { type, flags, streamId, payload } = frame
  const rule = rules[type]
  if (rule?.hasStream === (streamId === 0))
    throw new Http2Error('protocol', `an HTTP/2 frame of type ${type} may not be on stream ${streamId}`)
  if (rule?.fits?.(payload.length, flags) === false)
    throw new Http2Error('frameSize', `an HTTP/2 frame of type ${type} may not have ${payload.length} bytes`)
  const pushText = 'the client sent an HTTP/2 PUSH_PROMISE frame, which only servers may send'
  if (type === frameTypes.pushPromise) throw new Http2Error('protocol', pushText)
  if (type === frameTypes.priority) checkPriority(streamId, payload)
  return frame
}

function fragmentOf(frame: Frame): Buffer {
  const payload = unpadded(frame)
  if ((frame.flags & frameFlags.priority) === 0) return payload
  if (payload.length < priorityBytes)
    throw new Http2Error('frameSize', 'an HTTP/2 HEADERS frame has the PRIORITY flag, but no priority fields')
  checkPriority(frame.streamId, payload)
  return payload.subarray(priorityBytes)
}

function checkPriority(streamId: number, priority: Buffer): void {
  if ((priority.readUInt32BE(0) & maxWindowBytes) === streamId)
    throw new Http2Error('protocol', `HTTP/2 stream ${streamId} depends on itself`)
}
