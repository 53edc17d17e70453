import type { Socket } from 'node:net'
import type { Exchanges, Origin } from './exchanges.ts'
import { SimpleReply } from './simple-reply.ts'
import { readSimpleRequest } from './simple-request.ts'

/** The most pipelined bytes to buffer while a reply is in flight, before reading pauses. */
const maxHeldBytes = 64 * 1024

export interface SimpleClientOwner {
  readonly exchanges: Exchanges
  readonly keepAliveSeconds: number
  /** Hands the connection to Node's HTTP server, with `bytes` as its next input. */
  passOn(client: SimpleClient, bytes: Buffer | undefined): void
  closed(client: SimpleClient): void
}

/**
 * The fast path for an HTTP/1.1 connection whose requests have all been simple (see `simple-request.ts`). At the
 * first other request, the connection moves to Node's HTTP server for good, so no request is read by two parsers.
 */
export class SimpleClient {
  readonly socket: Socket
  readonly #owner: SimpleClientOwner
  readonly #origin: Origin
  #reply: SimpleReply | undefined
  #held: Buffer[] = []
  #heldBytes = 0
  #hasServed = false
  #quietSeconds = 0
  #isClosing = false

  constructor(socket: Socket, isSecure: boolean, owner: SimpleClientOwner) {
    this.socket = socket
    this.#owner = owner
    this.#origin = { remoteAddress: socket.remoteAddress ?? '', isSecure }
    socket
      .on('data', this.#read)
      .on('drain', this.#drained)
      .on('end', this.#ended)
      .on('error', this.#failed)
      .on('close', this.#closed)
  }

  /** Closes the connection, after the reply in flight if there is one. */
  leave(): void {
    this.#isClosing = true
    if (this.#reply === undefined) this.socket.destroySoon()
  }

  /** Called once a second to time out idle connections. One that has sent nothing yet is left to Node's timeouts. */
  passSecond(): void {
    if (this.#reply !== undefined) return
    this.#quietSeconds += 1
    if (!this.#hasServed) this.#passOn(undefined)
    else if (this.#quietSeconds > this.#owner.keepAliveSeconds) this.socket.destroySoon()
  }

  readonly #read = (bytes: Buffer): void => {
    if (this.#isClosing) return
    if (this.#reply !== undefined) {
      this.#held.push(bytes)
      this.#heldBytes += bytes.length
      if (this.#heldBytes > maxHeldBytes) this.socket.pause()
      return
    }
    const { exchanges, keepAliveSeconds } = this.#owner
    const request = readSimpleRequest(bytes, exchanges.context.bounds)
    if (request === undefined) {
      this.#passOn(bytes)
      return
    }
    this.#hasServed = true
    this.#quietSeconds = 0
    this.#reply = new SimpleReply(this.socket, request.method, keepAliveSeconds, this.#replied)
    exchanges.serve(request, this.#reply, false, this.#origin)
  }

  /** The reply has ended. Pipelined requests that arrived meanwhile go to Node's server. */
  readonly #replied = (closes: boolean): void => {
    this.#reply = undefined
    if (closes || this.#isClosing) this.socket.destroySoon()
    else if (this.#heldBytes > 0) this.#passOn(Buffer.concat(this.#held))
  }

  readonly #drained = (): void => this.#reply?.drained()

  readonly #ended = (): void => {
    // As in Node.js, a client that has closed its side gets no more of the reply.
    if (this.#reply === undefined) this.socket.destroySoon()
    else this.socket.destroy()
  }

  readonly #failed = (): void => void this.socket.destroy()

  readonly #closed = (): void => {
    this.#owner.closed(this)
    this.#reply?.closed()
  }

  #passOn(bytes: Buffer | undefined): void {
    this.socket
      .off('data', this.#read)
      .off('drain', this.#drained)
      .off('end', this.#ended)
      .off('error', this.#failed)
      .off('close', this.#closed)
    this.#owner.passOn(this, bytes)
  }
}
