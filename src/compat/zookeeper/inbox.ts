import type { Socket } from 'node:net'
import { FrameSplitter, type Jute, JuteReader } from './jute.ts'
import { operationNames, operations, type Request, requestHeader } from './records.ts'

/** ZooKeeper's default for data, and a little for the rest of the request. */
export const requestBytesMax = 1024 * 1024 + 1024

export interface Call {
  readonly xid: number
  /** `undefined`: an operation that we do not know. */
  readonly request: Request | undefined
  readonly bytes: number
  readonly startedMs: number
}

/** Throws `corrupt`. */
export function decodeCall(frame: Buffer, startedMs: number): Call {
  const reader = new JuteReader(frame)
  const { xid, opcode } = requestHeader.read(reader)
  const op = operationNames.get(opcode)
  const request = op && ({ op, body: (operations[op].request as Jute<unknown>).read(reader) } as Request)
  return { xid, request, bytes: frame.length, startedMs }
}

/** The requests of one socket, in order. The socket is paused while more than two of the largest wait. */
export class Inbox {
  readonly frames = new FrameSplitter()
  readonly #socket: Socket
  #next: Call | undefined

  constructor(socket: Socket) {
    this.#socket = socket
  }

  get isEmpty(): boolean {
    return this.#next === undefined && this.frames.length === 0 && !this.#socket.isPaused()
  }

  push(chunk: Buffer): void {
    this.frames.push(chunk)
    if (this.frames.length > 2 * requestBytesMax) this.#socket.pause()
  }

  /** Throws `corrupt`. */
  peek(nowMs: number): Call | undefined {
    if (this.#next !== undefined) return this.#next
    const frame = this.frames.next(requestBytesMax)
    if (frame !== undefined) this.#next = decodeCall(frame, nowMs)
    else if (this.#socket.isPaused()) this.#socket.resume()
    return this.#next
  }

  /** Throws `corrupt`. */
  take(nowMs: number): Call | undefined {
    const call = this.peek(nowMs)
    this.#next = undefined
    return call
  }
}
