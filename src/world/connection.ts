import type net from 'node:net'
import { realImmediate } from './fake-clock.ts'
import { microtask } from '../core/base/microtask.ts'
import { formatAddress } from '../core/contracts/address.ts'
import { AlthingError } from '../core/contracts/errors.ts'
import {
  type Connection,
  type ConnectionHandler,
  type ConnectionIdentity,
  type Logger,
  maxFrameBytes,
} from '../core/contracts/world.ts'
import { assert } from '../core/base/assert.ts'
import { encodeFrameHeader, FrameDecoder, frameHeaderBytes, preface } from './framing.ts'

/** How long the other side may take to send its preface. */
export const maxPrefaceMs = 5_000
/** `drained` is called only after the queue has exceeded this size. */
const minDrainedBytes = 64 * 1024
/** Smaller frames are copied into one buffer, which is cheaper than writing many pieces. */
const maxCopiedBytes = 32 * 1024
/** A chunk of this size, a full TLS record, suggests a backlog. */
const bulk = { chunkBytes: 16 * 1024, slowMs: 1 }
/** How long `close` waits for queued data to be sent. */
const lingerMs = 1_000
/** The idle time after which TCP keep-alive probes begin. */
const keepAliveMs = 30_000
/** Peers hold idle connections without heartbeats, such as the monitors of actor hosts. */
const peerKeepAliveMs = 2_000

/** A TCP connection that carries frames. `opened` is called once the other side has sent the protocol's preface. */
export class NodeConnection implements Connection {
  readonly remoteAddress: string
  readonly localAddress: string
  readonly isLocal: boolean
  readonly identity?: ConnectionIdentity
  readonly #socket: net.Socket
  readonly #logger: Logger
  readonly #decoder = new FrameDecoder()
  readonly #opened: (connection: NodeConnection) => void
  readonly #prefaceTimer: NodeJS.Timeout
  #onEnd: ((error?: Error) => void) | undefined
  #handler: ConnectionHandler | undefined
  /** Frames that arrived before the handler could take them. */
  #early: Buffer[] = []
  /** The frames to send in this turn of the loop. */
  #frames: Uint8Array[] = []
  #frameBytes = 0
  /** The bytes that the socket has been given, but has not yet passed on. */
  #writtenBytes = 0
  #wasFull = false
  #isClosing = false
  #hasEnded = false
  #error: Error | undefined

  constructor(
    socket: net.Socket,
    logger: Logger,
    opened: (connection: NodeConnection) => void,
    identity?: ConnectionIdentity,
  ) {
    if (identity !== undefined) this.identity = identity
    this.#socket = socket
    this.#logger = logger
    this.#opened = opened
    this.remoteAddress = formatAddress(socket.remoteAddress, socket.remotePort)
    this.localAddress = formatAddress(socket.localAddress, socket.localPort)
    this.isLocal = socket.remoteAddress !== undefined && socket.remoteAddress === socket.localAddress
    socket.setNoDelay(true)
    socket.setKeepAlive(true, identity?.peerKeyId === undefined ? keepAliveMs : peerKeepAliveMs)
    socket.on('data', (chunk: Buffer) =>
      chunk.length >= bulk.chunkBytes && this.#handler?.isBulk === true
        ? this.#receiveBulk(chunk)
        : this.#receive(chunk),
    )
    socket.on('error', (error) => (this.#error ??= error))
    socket.on('close', () => this.#end())
    this.#prefaceTimer = setTimeout(
      () => this.#reject('the other side sent no protocol preface in time'),
      maxPrefaceMs,
    )
    socket.write(preface)
  }

  get queuedBytes(): number {
    return this.#frameBytes + this.#writtenBytes
  }

  get receivedBytes(): number {
    return this.#socket.bytesRead
  }

  handle(handler: ConnectionHandler): void {
    this.#handler = handler
    if (this.#hasEnded) microtask(() => handler.closed(this.#error))
    else realImmediate(() => this.#deliverEarly())
  }

  /** Registers a callback for the end of the connection. It runs even if there is no handler. */
  onEnd(callback: (error?: Error) => void): void {
    this.#onEnd = callback
  }

  send(frame: Uint8Array): void {
    if (this.#isClosing) return
    assert(frame.byteLength <= maxFrameBytes, 'the frame is too large', { bytes: frame.byteLength })
    if (this.#frames.length === 0) realImmediate(() => this.#flush())
    this.#frames.push(frame)
    this.#frameBytes += frameHeaderBytes + frame.byteLength
    if (this.queuedBytes > minDrainedBytes) this.#wasFull = true
  }

  close(): void {
    if (this.#isClosing) return
    this.#flush()
    this.#isClosing = true
    this.#socket.destroySoon()
    const linger = setTimeout(() => this.#socket.destroy(), lingerMs)
    this.#socket.once('close', () => clearTimeout(linger))
  }

  /** Pauses the socket after a slow chunk. Node.js would otherwise read up to 2 MiB before doing anything else. */
  #receiveBulk(chunk: Buffer): void {
    const startMs = performance.now()
    this.#receive(chunk)
    if (performance.now() - startMs < bulk.slowMs) return
    this.#socket.pause()
    realImmediate(() => this.#socket.resume())
  }

  #receive(chunk: Buffer): void {
    if (this.#isClosing) return
    const wasOpen = this.#decoder.hasPreface
    const problem = this.#decoder.push(chunk, (frame) => this.#deliver(frame))
    if (!wasOpen && this.#decoder.hasPreface) {
      clearTimeout(this.#prefaceTimer)
      if (problem === undefined) {
        // The kernel buffers further data until the owner has set its handler.
        this.#socket.pause()
        this.#opened(this)
      }
    }
    if (problem !== undefined) this.#reject(problem)
  }

  #deliver(frame: Buffer): boolean {
    if (this.#handler === undefined || this.#early.length > 0) this.#early.push(frame)
    else this.#handler.frame(frame)
    return !this.#isClosing
  }

  #deliverEarly(): void {
    const early = this.#early
    this.#early = []
    for (const frame of early) {
      if (this.#isClosing) return
      this.#handler?.frame(frame)
    }
    this.#socket.resume()
  }

  /** Closes a stream that is damaged or speaks another protocol, and logs one warning. */
  #reject(reason: string): void {
    if (this.#isClosing) return
    this.#error = new AlthingError(
      'corrupt',
      `the connection with ${this.remoteAddress} was closed: ${reason}`,
    )
    this.#logger.log('warn', 'closed a connection because the other side violated the protocol', {
      remoteAddress: this.remoteAddress,
      reason,
    })
    this.#isClosing = true
    this.#socket.destroy()
  }

  #flush(): void {
    const frames = this.#frames
    if (frames.length === 0 || this.#isClosing) return
    const bytes = this.#frameBytes
    this.#frames = []
    this.#frameBytes = 0
    this.#writtenBytes += bytes
    const pieces = joinFrames(frames)
    const last = pieces.pop()
    if (pieces.length > 0) this.#socket.cork()
    for (const piece of pieces) this.#socket.write(piece)
    this.#socket.write(last as Buffer, () => this.#written(bytes))
    if (pieces.length > 0) this.#socket.uncork()
  }

  #written(bytes: number): void {
    this.#writtenBytes -= bytes
    if (!this.#wasFull || this.queuedBytes > 0 || this.#isClosing) return
    this.#wasFull = false
    this.#handler?.drained?.()
  }

  #end(): void {
    if (this.#hasEnded) return
    this.#hasEnded = this.#isClosing = true
    clearTimeout(this.#prefaceTimer)
    this.#frames = []
    this.#frameBytes = 0
    this.#writtenBytes = 0
    this.#handler?.closed(this.#error)
    this.#onEnd?.(this.#error)
  }
}

/** Joins headers and frames into few buffers. Small frames are copied together, and large ones stay as they are. */
export function joinFrames(frames: readonly Uint8Array[]): Uint8Array[] {
  const pieces: Uint8Array[] = []
  for (let first = 0; first < frames.length;) {
    // A piece holds the small frames from `first` to `end`, and the header of the large one at `end`, if any.
    let end = first
    let bytes = 0
    for (; end < frames.length; end++) {
      const { byteLength } = frames[end] as Uint8Array
      bytes += frameHeaderBytes
      if (byteLength > maxCopiedBytes) break
      bytes += byteLength
    }
    const joined = Buffer.allocUnsafe(bytes)
    let at = 0
    for (const frame of frames.slice(first, end)) {
      encodeFrameHeader(joined, at, frame)
      joined.set(frame, at + frameHeaderBytes)
      at += frameHeaderBytes + frame.byteLength
    }
    const large = frames[end]
    pieces.push(joined)
    if (large !== undefined) {
      encodeFrameHeader(joined, at, large)
      pieces.push(large)
    }
    first = end + 1
  }
  return pieces
}
