// The server's side of an HTTP/2 connection (RFC 9113), as far as gRPC needs it: no push, no priorities, no CONNECT. It
// handles frames and keeps the streams. Stream 0 stands for the connection, and clients open odd ones.
import type { Duplex } from 'node:stream'
import { errorText } from '../../../../core/base/error-text.ts'
import type { Timer, World } from '../../../../core/contracts/world.ts'
import { FloodGuard } from './flood-guard.ts'
import { FrameReader } from './frame-reader.ts'
import { FrameWriter } from './frame-writer.ts'
import {
  errorCodes,
  type Frame,
  frameFlags,
  frameTypes,
  type Http2Code,
  Http2Error,
  payloadBytesMax,
  readUInt31,
  settingIds,
  settingsPayload,
  unpadded,
  windowBytesDefault,
  maxWindowBytes,
  words,
} from './frames.ts'
import { HeaderDecoder } from './hpack.ts'
import { Http2Stream, receiveWindowBytes, type StreamHost } from './http2-stream.ts'
import { isRegular, requestHeadersOf } from './request-headers.ts'

export interface Http2Options {
  readonly world: Pick<World, 'clock' | 'timers' | 'logger'>
  readonly maxStreams: number
  /** While its streams buffer more than this, a connection gets no new ones. */
  readonly maxUnsentBytes: number
  /** Must call `done` once, when work on the request ends. That may be long after the client has reset the stream. */
  serve(stream: Http2Stream, done: () => void): void
}

const maxHeaderListBytes = 16 * 1024
/** This window is refilled as data arrives. The windows of the streams are what holds a client back. */
const connectionWindowBytes = 4 * 1024 * 1024
const greetWithinMs = 10_000
/** A connection that has not answered one ping by the time of the next is cut. */
const pingEveryMs = 30_000
/** The client gets this long to read the last frames and hang up. */
const lingerMs = 2_000
/** Frames may still be in flight for streams that this side has reset. */
const maxResetsRemembered = 1_024
/** The flood guard's price for SETTINGS, which make the connection visit all its streams. */
const settingsPoints = 100
const nothing = Buffer.alloc(0)

export class Http2Connection implements StreamHost {
  readonly writer: FrameWriter
  readonly #socket: Duplex
  readonly #options: Http2Options
  readonly #reader = new FrameReader()
  readonly #decoder = new HeaderDecoder(maxHeaderListBytes)
  readonly #guard: FloodGuard
  readonly #streams = new Map<number, Http2Stream>()
  readonly #recentlyReset = new Set<number>()
  #timer: Timer
  #state: 'new' | 'open' | 'draining' | 'ended' = 'new'
  #lastSeenId = 0
  #lastServedId = 0
  /** Requests for which `done` has not been called. */
  #servingCount = 0
  /** The bytes that were received, and not yet given back to the client's window. */
  #owedBytes = 0
  #isPingAnswered = true

  constructor(socket: Duplex, options: Http2Options) {
    const { clock, timers } = options.world
    this.#socket = socket
    this.#options = options
    this.writer = new FrameWriter(socket, timers)
    this.#guard = new FloodGuard(clock, this.writer)
    this.#timer = timers.after(greetWithinMs, () => this.destroy())
    const settings = settingsPayload({
      maxConcurrentStreams: options.maxStreams,
      initialWindowSize: receiveWindowBytes,
      maxHeaderListSize: maxHeaderListBytes,
    })
    this.writer.frame(frameTypes.settings, 0, 0, settings)
    this.writer.frame(frameTypes.windowUpdate, 0, 0, words(connectionWindowBytes - windowBytesDefault))
    socket.on('error', () => this.destroy())
    socket.on('close', () => this.destroy())
    socket.on('data', (chunk: Buffer) => this.#read(chunk))
    socket.resume()
  }

  /** Tells the client to go elsewhere, and ends the connection after the streams in flight. Idempotent. */
  close(): void {
    if (this.#state === 'draining' || this.#state === 'ended') return
    this.#state = 'draining'
    this.#goAway('none', '')
    if (this.#streams.size === 0) this.#end()
  }

  /** Idempotent. */
  destroy(): void {
    this.#closeStreams()
    this.#timer.cancel()
    this.#socket.destroy()
  }

  forget(streamId: number, code: Http2Code | undefined): void {
    this.#streams.delete(streamId)
    if (code !== undefined) this.#reset(streamId, code)
    if (this.#state === 'draining' && this.#streams.size === 0) this.#end()
  }

  #read(chunk: Buffer): void {
    if (this.#state !== 'ended') this.#reader.add(chunk)
    try {
      while (this.#state !== 'ended') {
        const frame = this.#reader.next()
        if (frame === undefined) return
        this.#handle(frame)
      }
    } catch (error) {
      if (error instanceof Http2Error) this.#goAway(error.code, error.message)
      else {
        const message = 'an HTTP/2 connection to the etcd API failed, and is being closed'
        this.#options.world.logger.log('error', message, { error: errorText(error) })
        this.#goAway('internal', '')
      }
      this.#end()
    }
  }

  #handle(frame: Frame): void {
    const { type, flags, streamId, payload } = frame
    if (this.#state === 'new') this.#takeGreeting(frame)
    if (type === frameTypes.headers) return this.#takeHeaders(frame)
    if (type === frameTypes.data) return this.#takeData(frame)
    this.#guard.spend()
    const isAck = (flags & frameFlags.ack) !== 0
    if (type === frameTypes.reset) this.#streamOf(streamId)?.close()
    else if (type === frameTypes.windowUpdate) this.#widen(streamId, readUInt31(payload, 0))
    else if (type === frameTypes.settings && !isAck) this.#takeSettings(payload)
    else if (type === frameTypes.ping && !isAck) this.writer.frame(type, frameFlags.ack, 0, payload)
    else if (type === frameTypes.ping) this.#isPingAnswered = true
  }

  #takeGreeting({ type, flags }: Frame): void {
    if (type !== frameTypes.settings || (flags & frameFlags.ack) !== 0)
      throw new Http2Error('protocol', 'the first HTTP/2 frame must be SETTINGS')
    this.#state = 'open'
    this.#setTimer(pingEveryMs, () => this.#ping())
  }

  #ping(): void {
    if (!this.#isPingAnswered) return this.destroy()
    this.#isPingAnswered = false
    this.writer.frame(frameTypes.ping, 0, 0, words(0, 0))
    this.#setTimer(pingEveryMs, () => this.#ping())
  }

  #takeHeaders({ flags, streamId, payload }: Frame): void {
    if (streamId % 2 === 0)
      throw new Http2Error('protocol', `a client may not open HTTP/2 stream ${streamId}`)
    const fields = this.#decoder.decode(payload)
    const isLast = (flags & frameFlags.endStream) !== 0
    if (streamId <= this.#lastSeenId)
      return this.#takeTrailers(streamId, isLast && !!fields?.every(isRegular))
    this.#lastSeenId = streamId
    if (fields === undefined) return this.#refuse(streamId, 'enhanceYourCalm')
    const headers = requestHeadersOf(fields)
    if (headers === undefined) return this.#refuse(streamId, 'protocol')
    if (!this.#hasRoom()) return this.#refuse(streamId, 'refusedStream')
    const stream = new Http2Stream(this, streamId, headers)
    this.#streams.set(streamId, stream)
    this.#lastServedId = streamId
    this.#servingCount++
    this.#options.serve(stream, this.#done)
    if (isLast) stream.take(nothing, 0, true)
  }

  readonly #done = (): void => {
    this.#servingCount--
  }

  // Whether to accept a stream. Work for reset streams counts too, or a client could start any amount (CVE-2023-44487).
  #hasRoom(): boolean {
    const { maxStreams, maxUnsentBytes } = this.#options
    const isFull = this.#streams.size >= maxStreams || this.#servingCount >= 2 * maxStreams
    return this.#state === 'open' && !isFull && this.writer.unsentBytes <= maxUnsentBytes
  }

  #takeTrailers(streamId: number, isValid: boolean): void {
    this.#guard.spend()
    const stream = this.#streams.get(streamId)
    if (stream === undefined) {
      if (this.#recentlyReset.has(streamId)) return
      const code = streamId === this.#lastSeenId ? 'streamClosed' : 'protocol'
      const text = `HTTP/2 stream ${streamId} cannot be opened after stream ${this.#lastSeenId}`
      throw new Http2Error(code, text)
    }
    stream.takeTrailers(isValid)
  }

  #takeData(frame: Frame): void {
    const { flags, streamId, payload } = frame
    const chunk = unpadded(frame)
    const isLast = (flags & frameFlags.endStream) !== 0
    const stream = this.#streamOf(streamId)
    if (chunk.length === 0 && (stream === undefined || !isLast)) this.#guard.spend()
    this.#owedBytes += payload.length
    if (this.#owedBytes >= connectionWindowBytes / 4) {
      this.writer.frame(frameTypes.windowUpdate, 0, 0, words(this.#owedBytes))
      this.#owedBytes = 0
    }
    if (stream !== undefined) stream.take(chunk, payload.length, isLast)
    else if (!this.#recentlyReset.has(streamId)) this.#refuse(streamId, 'streamClosed')
  }

  #widen(streamId: number, bytes: number): void {
    if (streamId !== 0) return this.#streamOf(streamId)?.widen(bytes)
    if (bytes === 0) throw new Http2Error('protocol', 'a WINDOW_UPDATE increment must be at least 1')
    checkWindow(this.writer.windowBytes + bytes)
    this.writer.windowBytes += bytes
    this.writer.flushSoon()
  }

  #takeSettings(payload: Buffer): void {
    this.#guard.spend(settingsPoints)
    // Each setting has two bytes of id and four of value.
    for (let at = 0; at < payload.length; at += 6) {
      const id = payload.readUInt16BE(at)
      const value = payload.readUInt32BE(at + 2)
      const isFrameSize = value >= payloadBytesMax && value < 2 ** 24
      if ((id === settingIds.enablePush && value > 1) || (id === settingIds.maxFrameSize && !isFrameSize))
        throw new Http2Error('protocol', `HTTP/2 setting ${id} has the invalid value ${value}`)
      if (id === settingIds.headerTableSize) this.writer.owesTableSize = true
      if (id === settingIds.initialWindowSize) this.writer.streamWindowBytes = checkWindow(value)
    }
    for (const stream of this.#streams.values()) {
      checkWindow(stream.windowBytes)
      stream.offer()
    }
    this.writer.frame(frameTypes.settings, frameFlags.ack, 0, nothing)
  }

  /** Returns an open stream, or `undefined` for a closed one. */
  #streamOf(streamId: number): Http2Stream | undefined {
    if (streamId > this.#lastSeenId || streamId % 2 === 0)
      throw new Http2Error('protocol', `HTTP/2 stream ${streamId} was never opened`)
    return this.#streams.get(streamId)
  }

  #refuse(streamId: number, code: Http2Code): void {
    this.#guard.spend()
    this.#reset(streamId, code)
  }

  #reset(streamId: number, code: Http2Code): void {
    this.writer.frame(frameTypes.reset, 0, streamId, words(errorCodes[code]))
    const resets = this.#recentlyReset.add(streamId)
    if (resets.size > maxResetsRemembered) resets.delete(resets.values().next().value as number)
  }

  #goAway(code: Http2Code, reason: string): void {
    const payload = Buffer.concat([words(this.#lastServedId, errorCodes[code]), Buffer.from(reason)])
    this.writer.frame(frameTypes.goAway, 0, 0, payload)
  }

  #end(): void {
    this.#closeStreams()
    this.writer.end()
    this.#setTimer(lingerMs, () => this.destroy())
  }

  #closeStreams(): void {
    this.#state = 'ended'
    for (const stream of this.#streams.values()) stream.close()
  }

  #setTimer(delayMs: number, callback: () => void): void {
    this.#timer.cancel()
    this.#timer = this.#options.world.timers.after(delayMs, callback)
  }
}

function checkWindow(bytes: number): number {
  if (bytes <= maxWindowBytes) return bytes
  const text = `a flow-control window has ${bytes} bytes, but the limit is ${maxWindowBytes}`
  throw new Http2Error('flowControl', text)
}
