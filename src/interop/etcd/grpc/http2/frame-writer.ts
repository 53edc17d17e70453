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
  /** Writes one frame of DATA with at most `maxBytes`. Returns whether it waits for another turn. */
  writeNext(maxBytes: number): boolean
}

/** While so many bytes wait for the socket, DATA stays with its streams. */
const maxBacklogBytes = 1024 * 1024
/** Past this, the client is not read until it reads: it could ask for acknowledgements without end. */
const pauseAtBytes = 2 * maxBacklogBytes
const emptyTable = Buffer.of(0x20)

/** Gathers the frames of one connection, and gives them to the socket once per turn of the event loop. Streams take turns, frame by frame. */
export class FrameWriter {
  /** Bytes of DATA that the client takes on the connection. */
  windowBytes = windowBytesDefault
  /** Bytes of DATA that the client takes on a new stream. */
  streamWindowBytes = windowBytesDefault
  /** Bytes that all streams hold. */
  unsentBytes = 0
  /** Frames of HEADERS and DATA so far. */
  replyFrames = 0
  /** The client has set the size of its header table, and the next block must confirm one (RFC 7541, section 4.2). */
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
    const payload = this.owesTableSize ? Buffer.concat([emptyTable, block]) : block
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

  /** Gives the source turns until it wants no more. */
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
