// Splits a client's bytes into valid HTTP/2 frames. A HEADERS frame comes out joined with its CONTINUATION frames,
// and without padding and priority.
import {
  type Frame,
  frameFlags,
  frameHeadBytes,
  frameTypes,
  Http2Error,
  payloadBytesMax,
  preface,
  unpadded,
  readUInt31,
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

/** What RFC 9113, section 6, demands of each type of frame. `fits` checks the payload's length. */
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

export class FrameReader {
  #bytes = nothing
  #at = 0
  #hasPreface = false
  #openHeaderBlock: { readonly first: Frame; readonly parts: Buffer[]; bytes: number } | undefined

  // Appends bytes. Call `next` until it returns nothing before you add again, so that less than a frame is buffered.
  add(chunk: Buffer): void {
    this.#bytes = this.#bytes.length === 0 ? chunk : Buffer.concat([this.#bytes, chunk])
  }

  /** Returns the next complete frame, if there is one. Throws an `Http2Error`. */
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
    // The head has three bytes of length, the type, the flags, and four bytes of stream id.
    const length = bytes.readUIntBE(at, 3)
    if (length > payloadBytesMax) {
      const text = `an HTTP/2 frame has ${length} bytes, but the limit is ${payloadBytesMax}`
      throw new Http2Error('frameSize', text)
    }
    const end = at + frameHeadBytes + length
    if (end > bytes.length) return undefined
    this.#at = end
    return checked({
      type: bytes.readUInt8(at + 3),
      flags: bytes.readUInt8(at + 4),
      streamId: readUInt31(bytes, at + 5),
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
    const block = this.#openHeaderBlock
    if (block === undefined) {
      if (type === frameTypes.continuation)
        throw new Http2Error('protocol', 'received a CONTINUATION frame without preceding HEADERS')
      if (type !== frameTypes.headers) return frame
      const first = { type, flags, streamId, payload: headerFragmentOf(frame) }
      if (isLast) return first
      this.#openHeaderBlock = { first, parts: [first.payload], bytes: first.payload.length }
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
    this.#openHeaderBlock = undefined
    return { ...block.first, payload: Buffer.concat(block.parts) }
  }
}

function checked(frame: Frame): Frame {
  const { type, flags, streamId, payload } = frame
  const rule = rules[type]
  const hasStream = streamId !== 0
  if (rule?.hasStream !== undefined && rule.hasStream !== hasStream)
    throw new Http2Error('protocol', `an HTTP/2 frame of type ${type} may not be on stream ${streamId}`)
  if (rule?.fits?.(payload.length, flags) === false)
    throw new Http2Error('frameSize', `an HTTP/2 frame of type ${type} may not have ${payload.length} bytes`)
  const pushText = 'the client sent an HTTP/2 PUSH_PROMISE frame, which only servers may send'
  if (type === frameTypes.pushPromise) throw new Http2Error('protocol', pushText)
  if (type === frameTypes.priority) checkPriority(streamId, payload)
  return frame
}

function headerFragmentOf(frame: Frame): Buffer {
  const payload = unpadded(frame)
  if ((frame.flags & frameFlags.priority) === 0) return payload
  if (payload.length < priorityBytes)
    throw new Http2Error('frameSize', 'an HTTP/2 HEADERS frame has the PRIORITY flag, but no priority fields')
  checkPriority(frame.streamId, payload)
  return payload.subarray(priorityBytes)
}

function checkPriority(streamId: number, priority: Buffer): void {
  if (readUInt31(priority, 0) === streamId)
    throw new Http2Error('protocol', `HTTP/2 stream ${streamId} depends on itself`)
}
