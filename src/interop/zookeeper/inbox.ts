// The queued requests of one ZooKeeper socket. The socket is paused while more than two of the largest wait.
import type { Socket } from 'node:net'
import { OverloadDetector, targetMs } from '../../core/admission/overload-detector.ts'
import type { Place } from '../../core/admission/places.ts'
import { IndexWindow } from '../../core/base/index-window.ts'
import { FrameSplitter, type Jute, JuteReader } from './jute.ts'
import { operationNames, operations, type Request, requestHeader } from './records.ts'

/** ZooKeeper's default for data, and a little for the rest of the request. */
export const maxRequestBytes = 1024 * 1024 + 1024

export interface Call {
  readonly xid: number
  /** `undefined` for an operation that we do not know. */
  readonly request: Request | undefined
  readonly bytes: number
  readonly startedMs: number
}

/** Decodes a request's frame. Throws `corrupt`. */
export function decodeCall(frame: Buffer, startedMs: number): Call {
  const reader = new JuteReader(frame)
  const { xid, opcode } = requestHeader.read(reader)
  const op = operationNames.get(opcode)
  const request = op && ({ op, body: (operations[op].request as Jute<unknown>).read(reader) } as Request)
  return { xid, request, bytes: frame.length, startedMs }
}

/** The operations that overload may refuse. Others keep a session and its watches alive, or release something. */
const sheddable = /^(create|get|exists|setData|setACL|multi|sync)/

export class Inbox {
  readonly frames = new FrameSplitter()
  readonly #socket: Socket
  /** The endpoint's overload metrics. */
  readonly #metrics: Place
  readonly #detector = new OverloadDetector()
  readonly #calls = new IndexWindow<Call>()
  #first = 0
  #bytes = 0
  /** A decoding error, which is thrown once the requests before it have run. */
  #corruption: unknown

  constructor(socket: Socket, metrics: Place) {
    this.#socket = socket
    this.#metrics = metrics
  }

  push(chunk: Buffer): void {
    this.frames.push(chunk)
    if (this.#heldBytes > 2 * maxRequestBytes) this.#socket.pause()
  }

  /** Queues the requests that have arrived whole. As in ZooKeeper, a request is stale after its session's timeout. */
  collect(nowMs: number, timeoutMs: number): void {
    try {
      while (this.#corruption === undefined) {
        const frame = this.frames.next(maxRequestBytes)
        if (frame === undefined) return
        this.#detector.arrived(nowMs, this.#calls.size, nowMs + timeoutMs)
        this.#calls.set(this.#first + this.#calls.size, decodeCall(frame, nowMs))
        this.#bytes += frame.length
        this.#metrics.waiting++
      }
    } catch (error) {
      this.#corruption = error
    }
  }

  /** Returns the first request. Once none is left, it throws the error of a frame that could not be decoded. */
  peek(): Call | undefined {
    if (this.#calls.size === 0 && this.#corruption !== undefined) throw this.#corruption
    return this.#calls.get(this.#first)
  }

  /** Removes the first request, to run it. */
  take(nowMs: number): void {
    this.#metrics.waitedMs += nowMs - this.#shift().startedMs
    this.#metrics.admitted++
    this.#detector.started(nowMs)
  }

  // Removes the first request if it must be refused because of overload. Answers keep their order, so only the oldest
  // request can be refused promptly.
  shed({ request, startedMs }: Call, nowMs: number): boolean {
    const isStale = this.#detector.isOverloaded(nowMs) && nowMs - startedMs > targetMs
    if (!isStale || !sheddable.test(request?.op ?? '')) return false
    this.#shift()
    this.#detector.shedStale()
    this.#metrics.countShed(nowMs)
    return true
  }

  clear(): void {
    this.#metrics.waiting -= this.#calls.size
    this.#calls.clear()
  }

  get #heldBytes(): number {
    return this.frames.length + this.#bytes
  }

  #shift(): Call {
    const call = this.#calls.take(this.#first++) as Call
    this.#bytes -= call.bytes
    this.#metrics.waiting--
    if (this.#heldBytes <= 2 * maxRequestBytes && this.#socket.isPaused()) this.#socket.resume()
    return call
  }
}
