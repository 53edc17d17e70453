// Gathers one HTTP/2 connection's frames, and writes them once per event loop turn. Streams take turns by frame.
import type { Duplex } from 'node:stream'
import { assert } from '../../../../core/base/assert.ts'
import type { Timers } from '../../../../core/contracts/world.ts'
import {
  frameFlags,
  frameHead,
  frameHeadBytes,
  frameTypes,
  payloadBytesMax,
  windowBytesDefault,
} from './frames.ts'

export interface DataSource {
  /** Writes one DATA frame of at most `maxBytes`. Returns whether the source has more to write. */
  writeNext(maxBytes: number): boolean
}

/** While this many bytes wait for the socket, DATA stays with its streams. */
const maxBacklogBytes = 1024 * 1024
/** Beyond this, we stop reading until the client reads. Otherwise it could ask for acknowledgements without end. */
const pauseAtBytes = 2 * maxBacklogBytes
/** The HPACK instruction that sets the header table's size to 0. Our replies use no table. */
const tableSizeZero = Buffer.of(0x20)

export class FrameWriter {
  /** How many more bytes of DATA the client accepts on the connection. */
  windowBytes = windowBytesDefault
  /** How many bytes of DATA the client accepts on a new stream. */
  streamWindowBytes = windowBytesDefault
  /** The bytes that all streams have buffered. */
  unsentBytes = 0
  /** The number of HEADERS and DATA frames so far. */
  replyFrames = 0
  /** True if the client has set its header table's size, which the next block must confirm (RFC 7541, 4.2). */
  owesTableSize = false
  readonly #socket: Duplex
  readonly #timers: Timers
  readonly #sources = new Set<DataSource>()
  #parts: Buffer[] = []
  #bytes = 0
  #isFlushDue = false
  #isEnding = false

  constructor(socket: Duplex, timers: Timers) {
    this.#socket = socket
    this.#timers = timers
    socket.on('drain', () => {
      socket.resume()
      this.flushSoon()
    })
  }

  frame(type: number, flags: number, streamId: number, payload: Buffer): void {
    this.#parts.push(frameHead(type, flags, streamId, payload.length), payload)
    this.#bytes += frameHeadBytes + payload.length
    this.flushSoon()
  }

  headers(streamId: number, block: Buffer, isLast: boolean): void {
    assert(block.length < payloadBytesMax, 'the headers of a reply fit into one frame')
    const payload = this.owesTableSize ? Buffer.concat([tableSizeZero, block]) : block
    this.owesTableSize = false
    this.replyFrames++
    const flags = frameFlags.endHeaders | (isLast ? frameFlags.endStream : 0)
    this.frame(frameTypes.headers, flags, streamId, payload)
  }

  data(streamId: number, payload: Buffer, isLast: boolean): void {
    this.windowBytes -= payload.length
    this.replyFrames++
    this.frame(frameTypes.data, isLast ? frameFlags.endStream : 0, streamId, payload)
  }

  /** Gives the source turns to write until it has no more. */
  offer(source: DataSource): void {
    this.#sources.add(source)
    this.flushSoon()
  }

  withdraw(source: DataSource): void {
    this.#sources.delete(source)
  }

  /** Ends the socket after the frames that are gathered. */
  end(): void {
    this.#isEnding = true
    this.flushSoon()
  }

  flushSoon(): void {
    if (this.#isFlushDue) return
    this.#isFlushDue = true
    this.#timers.immediate(this.#flush)
  }

  readonly #flush = (): void => {
    const socket = this.#socket
    // A source that is added again comes up again in this loop.
    for (const source of this.#sources) {
      if (!this.#hasRoom()) break
      this.#sources.delete(source)
      if (source.writeNext(Math.min(payloadBytesMax, this.windowBytes))) this.#sources.add(source)
    }
    const bytes = Buffer.concat(this.#parts, this.#bytes)
    this.#parts = []
    this.#bytes = 0
    this.#isFlushDue = false
    if (!socket.writable) return
    if (bytes.length > 0) socket.write(bytes)
    if (this.#isEnding) socket.end()
    else if (socket.writableLength > pauseAtBytes) socket.pause()
    else if (this.#sources.size > 0 && this.#hasRoom()) this.flushSoon()
  }

  #hasRoom(): boolean {
    return this.windowBytes > 0 && this.#bytes + this.#socket.writableLength < maxBacklogBytes
  }
}
