import type { Connection, ConnectionHandler, ConnectionIdentity, World } from '../../core/contracts/world.ts'

/** See {@link ConnectionHandler.drained}. */
const drainedAfterBytes = 64 * 1024

/**
 * Simulates a long-distance connection, for testing: each frame, and the close, takes `delayMs` in either direction.
 * Outgoing frames count as queued while they wait, so that senders' backpressure still works.
 */
export class DelayedConnection implements Connection {
  readonly remoteAddress: string
  readonly identity: ConnectionIdentity | undefined
  readonly #inner: Connection
  readonly #incoming: DelayLine
  readonly #outgoing: DelayLine
  #handler: ConnectionHandler | undefined
  #heldBytes = 0
  #wasFull = false
  #isClosed = false

  /** `first` is a frame that has already been received, and must be delayed too. */
  constructor(world: World, inner: Connection, delayMs: number, first: Uint8Array) {
    this.remoteAddress = inner.remoteAddress
    this.identity = inner.identity
    this.#inner = inner
    this.#incoming = new DelayLine(world, delayMs)
    this.#outgoing = new DelayLine(world, delayMs)
    inner.handle({
      frame: (frame) => this.#received(frame),
      closed: (error) => this.#incoming.add(() => this.#end(error)),
      drained: () => this.#reportDrained(),
    })
    this.#received(first)
  }

  get queuedBytes(): number {
    return this.#heldBytes + this.#inner.queuedBytes
  }

  handle(handler: ConnectionHandler): void {
    this.#handler = handler
  }

  send(frame: Uint8Array): void {
    if (this.#isClosed) return
    this.#heldBytes += frame.byteLength
    this.#wasFull ||= this.queuedBytes > drainedAfterBytes
    this.#outgoing.add(() => {
      this.#heldBytes -= frame.byteLength
      this.#inner.send(frame)
      this.#reportDrained()
    })
  }

  close(): void {
    if (this.#isClosed) return
    this.#outgoing.add(() => this.#inner.close())
    this.#end(undefined)
  }

  #received(frame: Uint8Array): void {
    this.#incoming.add(() => {
      if (!this.#isClosed) this.#handler?.frame(frame)
    })
  }

  /** Reports a drain itself, since the inner connection does so only if its own queue was full. */
  #reportDrained(): void {
    if (!this.#wasFull || this.#isClosed || this.#heldBytes > 0) return
    if (this.#inner.queuedBytes > drainedAfterBytes) return
    this.#wasFull = false
    this.#handler?.drained?.()
  }

  #end(error: Error | undefined): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#handler?.closed(error)
  }
}

/** Runs each action `delayMs` later, in the order in which they were added. */
class DelayLine {
  readonly #world: World
  readonly #delayMs: number
  readonly #waiting: { readonly dueMs: number; readonly action: () => void }[] = []
  #isArmed = false

  constructor(world: World, delayMs: number) {
    this.#world = world
    this.#delayMs = delayMs
  }

  add(action: () => void): void {
    this.#waiting.push({ dueMs: this.#world.clock.monotonicMs() + this.#delayMs, action })
    this.#arm()
  }

  #arm(): void {
    const [next] = this.#waiting
    if (next === undefined || this.#isArmed) return
    this.#isArmed = true
    const { clock, timers } = this.#world
    timers.after(Math.max(0, next.dueMs - clock.monotonicMs()), () => {
      const nowMs = Math.max(next.dueMs, clock.monotonicMs())
      const due = this.#waiting.splice(0, this.#waiting.findLastIndex(({ dueMs }) => dueMs <= nowMs) + 1)
      this.#isArmed = false
      this.#arm()
      for (const { action } of due) action()
    })
  }
}
