import { Duplex } from 'node:stream'
import type { Timer } from '../../../../core/contracts/world.ts'
import {
  errorCodes,
  type Frame,
  frameHead,
  frameHeadBytes,
  frameTypes,
  preface,
  settingsPayload,
} from './frames.ts'
import { encodeHeaders } from './hpack.ts'
import { Http2Connection, type Http2Options } from './http2-connection.ts'
import type { Http2Stream } from './http2-stream.ts'

export const requestFields = { ':method': 'POST', ':scheme': 'http', ':path': '/a' }

export function frameOf(
  type: number,
  flags: number,
  streamId: number,
  payload: Buffer = Buffer.alloc(0),
): Buffer {
  return Buffer.concat([frameHead(type, flags, streamId, payload.length), payload])
}

export function request(streamId: number, fields: Record<string, string> = {}): Buffer {
  return frameOf(frameTypes.headers, 4, streamId, encodeHeaders({ ...requestFields, ...fields }))
}

export function settings(values: Parameters<typeof settingsPayload>[0] = {}): Buffer {
  return frameOf(frameTypes.settings, 0, 0, settingsPayload(values))
}

export const opening = Buffer.concat([preface, settings()])

/** A connection without a network or real time. Its client writes whatever it likes, and all is answered when `send` returns. */
export class RawClient {
  readonly connection: Http2Connection
  readonly socket: Duplex
  readonly streams: Http2Stream[] = []
  readonly frames: Frame[] = []
  readonly logged: unknown[] = []
  writes = 0
  isReading = true
  readonly #immediates: (() => void)[] = []
  readonly #timers = new Set<{ readonly dueMs: number; readonly callback: () => void }>()
  #nowMs = 0

  constructor(options: Partial<Http2Options> = {}) {
    const write = (bytes: Buffer, _: unknown, done: () => void): void => {
      if (!this.isReading) return
      this.#take(bytes)
      done()
    }
    this.socket = new Duplex({ read: () => undefined, write })
    const world = {
      clock: { monotonicMs: () => this.#nowMs, wallMs: () => this.#nowMs },
      timers: {
        after: (delayMs: number, callback: () => void) => this.#after(delayMs, callback),
        immediate: (callback: () => void) => void this.#immediates.push(callback),
      },
      logger: { log: (...line: unknown[]) => void this.logged.push(line) },
    }
    const serve = (stream: Http2Stream): void => void this.streams.push(stream)
    this.connection = new Http2Connection(this.socket, {
      world,
      maxStreams: 10,
      maxUnsentBytes: 1_000_000,
      serve,
      ...options,
    })
  }

  /** The resets and GOAWAYs so far, such as `reset 1 protocol`. */
  get refusals(): string[] {
    const nameOf = (code: number) => Object.entries(errorCodes).find(([, each]) => each === code)?.[0]
    return this.frames.flatMap(({ type, streamId, payload }) => {
      if (type === frameTypes.reset) return `reset ${streamId} ${nameOf(payload.readUInt32BE(0))}`
      return type === frameTypes.goAway ? `goAway ${nameOf(payload.readUInt32BE(4))}` : []
    })
  }

  send(...frames: readonly Buffer[]): this {
    this.socket.emit('data', Buffer.concat(frames))
    while (this.#immediates.length > 0) this.#immediates.shift()?.()
    return this
  }

  pass(ms: number): this {
    this.#nowMs += ms
    for (const timer of this.#timers)
      if (timer.dueMs <= this.#nowMs && this.#timers.delete(timer)) timer.callback()
    return this.send()
  }

  #after(delayMs: number, callback: () => void): Timer {
    const timer = { dueMs: this.#nowMs + delayMs, callback }
    this.#timers.add(timer)
    return { cancel: () => void this.#timers.delete(timer) }
  }

  #take(bytes: Buffer): void {
    this.writes++
    for (let at = 0; at < bytes.length;) {
      const end = at + frameHeadBytes + bytes.readUIntBE(at, 3)
      const head = {
        type: bytes.readUInt8(at + 3),
        flags: bytes.readUInt8(at + 4),
        streamId: bytes.readUInt32BE(at + 5),
      }
      this.frames.push({ ...head, payload: bytes.subarray(at + frameHeadBytes, end) })
      at = end
    }
  }
}
