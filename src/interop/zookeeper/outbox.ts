import type { Socket } from 'node:net'
import type { World } from '../../core/contracts/world.ts'
import { JuteWriter } from './jute.ts'

/** With more unsent bytes than this, no further request runs until the client has read some. */
const roomBytes = 2 * 1024 * 1024
/** Watch events cannot wait. Beyond this backlog the connection is cut, and the client catches up when it returns. */
const maxEventBacklogBytes = 32 * 1024 * 1024

/** The outgoing frames of one ZooKeeper socket, in order. Those of one turn of the event loop leave in one write. */
export class Outbox {
  /** While this returns false, an answer and all frames behind it wait for the next {@link flush}. */
  mayAnswer: () => boolean = () => true
  readonly #socket: Socket
  readonly #world: World
  readonly #writer = new JuteWriter()
  #hasAnswer = false
  #isScheduled = false
  #isEnding = false
  #eventBytes = 0
  #onRoom: (() => void) | undefined

  constructor(socket: Socket, world: World) {
    this.#socket = socket
    this.#world = world
    socket.on('drain', () => this.#wake())
    socket.on('close', () => this.#wake())
  }

  get isFull(): boolean {
    return this.#writer.length + this.#socket.writableLength > roomBytes && !this.#socket.destroyed
  }

  /** Starts an answer's frame. The caller ends it, and calls {@link flush} or {@link flushSoon}. */
  beginAnswer(): JuteWriter {
    this.#hasAnswer = true
    return this.#writer.beginFrame()
  }

  /** Sends a watch event. `#eventBytes` counts those that were added while the outbox was full. */
  event(write: (writer: JuteWriter) => void): void {
    if (this.#isEnding || this.#socket.destroyed) return
    if (!this.isFull) this.#eventBytes = 0
    const before = this.#writer.length
    write(this.#writer.beginFrame())
    this.#eventBytes += this.#writer.endFrame().length - before
    if (this.#eventBytes > maxEventBacklogBytes) this.#socket.destroy()
    else this.flushSoon()
  }

  /** Resolves in a later turn, once there is room or the socket has closed. One caller at a time. */
  room(): Promise<void> {
    return new Promise((resolve) => {
      this.#onRoom = resolve
      this.flushSoon()
    })
  }

  flushSoon(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    this.#world.timers.immediate(() => {
      this.#isScheduled = false
      this.flush()
      this.#wake()
    })
  }

  flush(): void {
    if (this.#writer.length === 0 || !this.#socket.writable) return
    if (this.#hasAnswer && !this.mayAnswer()) return
    this.#hasAnswer = false
    this.#socket.write(this.#writer.finish())
    if (this.#onRoom !== undefined) this.flushSoon()
  }

  /** Sends the rest and closes. The client learns at once that the connection is over, so no answer has to wait. */
  end(): void {
    if (this.#isEnding) return
    this.#isEnding = true
    if (this.#socket.writable) this.#socket.end(this.#writer.finish())
  }

  #wake(): void {
    if (this.isFull) return
    this.#onRoom?.()
    this.#onRoom = undefined
  }
}
