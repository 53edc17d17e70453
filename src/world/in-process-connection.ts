import { AsyncResource } from 'node:async_hooks'
import type { Connection, ConnectionHandler, ConnectionIdentity } from '../core/contracts/world.ts'

/** See {@link ConnectionHandler.drained}. */
const drainedAfterBytes = 64 * 1024

/** Creates connections with both ends in this process. Frames are passed as they are, without socket or copy. */
export class InProcessLine {
  /** The server runs in this context, and so not in the trace or as the caller of whichever request woke it. */
  readonly #context = new AsyncResource('althing.InProcessLine')
  readonly #address: string
  readonly #identity: ConnectionIdentity | undefined

  /** Each end sees this address and identity as the other's. */
  constructor(address: string, identity?: ConnectionIdentity) {
    this.#address = address
    this.#identity = identity
  }

  /** Passes the server's end to `accept`, and returns the client's end. */
  connect(accept: (connection: Connection) => void): Connection {
    // Requests wait for the next turn of the loop, so that a busy caller cannot starve timers and sockets.
    const later = (work: () => void): void => void this.#context.runInAsyncScope(setImmediate, null, work)
    const client = new End(this.#address, this.#identity, later)
    const server = new End(this.#address, this.#identity, queueMicrotask)
    client.peer = server
    server.peer = client
    this.#context.runInAsyncScope(accept, null, server)
    return client
  }
}

class End implements Connection {
  readonly remoteAddress: string
  readonly identity: ConnectionIdentity | undefined
  readonly isLocal = true
  peer: End = this
  queuedBytes = 0
  readonly #schedule: (work: () => void) => void
  #handler: ConnectionHandler | undefined
  #outgoing: Uint8Array[] = []
  #isClosing = false
  #hasEnded = false

  constructor(
    address: string,
    identity: ConnectionIdentity | undefined,
    schedule: (work: () => void) => void,
  ) {
    this.remoteAddress = address
    this.identity = identity
    this.#schedule = schedule
  }

  handle(handler: ConnectionHandler): void {
    this.#handler = handler
    if (this.#hasEnded) queueMicrotask(() => handler.closed())
  }

  send(frame: Uint8Array): void {
    if (this.#isClosing) return
    if (this.#outgoing.length === 0) this.#schedule(this.#deliver)
    this.#outgoing.push(frame)
    this.queuedBytes += frame.byteLength
  }

  /** Frames that were sent earlier still arrive. */
  close(): void {
    if (this.#isClosing) return
    this.#isClosing = true
    this.#schedule(() => {
      this.#end()
      this.peer.#end()
    })
  }

  readonly #deliver = (): void => {
    const { peer, queuedBytes } = this
    const frames = this.#outgoing
    this.#outgoing = []
    this.queuedBytes = 0
    for (const frame of frames) if (!peer.#isClosing) peer.#handler?.frame(frame)
    if (queuedBytes > drainedAfterBytes && !this.#isClosing) this.#handler?.drained?.()
  }

  #end(): void {
    if (this.#hasEnded) return
    this.#hasEnded = true
    this.#isClosing = true
    this.#handler?.closed()
  }
}
