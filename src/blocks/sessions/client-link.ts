import type { TraceContext } from '../../core/contracts/trace-context.ts'
import type { Timer, World } from '../../core/contracts/world.ts'
import {
  abnormalClosure,
  type ClientFrame,
  clientFrameFrom,
  closeCodes,
  type OpenedFrame,
  type OpenFrame,
  type ReceivedFrame,
} from './session-protocol.ts'
import type { WorkerSocket } from './session-types.ts'

/** The time that a client has to send its `open` frame. */
const openTimeoutMs = 10_000

/** Receives a connection's frames once its session is known. */
export interface LinkHandler {
  frame(frame: Exclude<ClientFrame, OpenFrame>): void
  closed(code: number): void
}

/** The worker's end of one client WebSocket. It validates incoming frames, and never throws. */
export class ClientLink {
  readonly #socket: WorkerSocket
  readonly #world: World
  #handler: LinkHandler | undefined
  #timer: Timer
  #hasOpenFrame = false
  #isClosed = false
  /** The monotonic times at which the last frame was received and sent. */
  lastReceivedMs: number
  lastSentMs: number
  /** The trace context of the request that opened the connection. */
  readonly opener: TraceContext | undefined

  /** `open` is called once, with the first frame. */
  constructor(
    world: World,
    socket: WorkerSocket,
    opener: TraceContext | undefined,
    open: (frame: OpenFrame) => void,
  ) {
    this.#world = world
    this.opener = opener
    this.#socket = socket
    this.lastReceivedMs = this.lastSentMs = world.clock.monotonicMs()
    this.#timer = world.timers.after(openTimeoutMs, () =>
      this.close('refused', 'the client sent no `open` frame in time'),
    )
    socket.addEventListener('message', ({ data }) => this.#onMessage(data, open))
    socket.addEventListener('close', ({ code }) => this.#end(code))
    socket.addEventListener('error', () => {})
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  attach(handler: LinkHandler): void {
    this.#handler = handler
  }

  send(frame: string | OpenedFrame | ReceivedFrame): void {
    if (this.#isClosed) return
    this.lastSentMs = this.#world.clock.monotonicMs()
    try {
      this.#socket.send(typeof frame === 'string' ? frame : JSON.stringify(frame))
    } catch {
      // The socket is closing. The session keeps each message until the client acknowledges it.
    }
  }

  close(why: keyof typeof closeCodes, reason: string): void {
    if (this.#isClosed) return
    this.#end(closeCodes[why])
    try {
      this.#socket.close(closeCodes[why], reason)
    } catch {
      this.#socket.terminate?.()
    }
  }

  /** Terminates the connection of a client that has gone silent. */
  drop(): void {
    if (this.#isClosed) return
    this.#end(abnormalClosure)
    if (this.#socket.terminate === undefined) this.#socket.close()
    else this.#socket.terminate()
  }

  #onMessage(data: unknown, open: (frame: OpenFrame) => void): void {
    if (this.#isClosed) return
    const frame = clientFrameFrom(data)
    if (frame === undefined) return this.close('refused', 'the frame is not valid in the session protocol')
    this.lastReceivedMs = this.#world.clock.monotonicMs()
    if (frame.type !== 'open') {
      if (this.#handler === undefined) this.close('refused', 'the first frame must be `open`')
      else this.#handler.frame(frame)
      return
    }
    if (this.#hasOpenFrame) return this.close('refused', 'only the first frame may be `open`')
    this.#hasOpenFrame = true
    this.#timer.cancel()
    open(frame)
  }

  #end(code: number): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#timer.cancel()
    this.#handler?.closed(code)
  }
}
