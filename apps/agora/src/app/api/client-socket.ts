import { WebSocket } from 'ws'
import { AlthingError } from '../../althing.ts'
import type { WorkerCounters } from '../worker-counters.ts'

/** Close codes of RFC 6455, 7.4.1, and 1013 of its registry. */
export const closeCodes = { goingAway: 1001, policyViolation: 1008, tryAgainLater: 1013 } as const

/** Messages that are not understood; past it the socket is closed. */
const badMessagesMax = 10

/** What speaks on a socket. */
export interface Conversation {
  /** Throws if the message is not understood. */
  receive(message: unknown): void
  /** The message that tells the peer so. */
  complaint(error: unknown): object
  /** Resolves once all that was asked is answered. */
  finish?(): Promise<void>
  /** The socket has closed. */
  end(): void
}

/** A WebSocket that carries JSON, with a bounded queue and a heartbeat. */
export class ClientSocket {
  readonly closed: Promise<void>
  readonly conversation: Conversation
  readonly #socket: WebSocket
  readonly #counters: WorkerCounters
  readonly #queueBytesMax: number
  #isAlive = true
  #badMessages = 0

  constructor(
    socket: WebSocket,
    options: { readonly counters: WorkerCounters; readonly queueBytesMax: number },
    begin: (socket: ClientSocket) => Conversation,
  ) {
    this.#socket = socket
    this.#counters = options.counters
    this.#queueBytesMax = options.queueBytesMax
    this.closed = new Promise((resolve) => socket.once('close', () => resolve()))
    socket.on('error', () => socket.terminate())
    socket.on('pong', () => {
      this.#isAlive = true
    })
    socket.on('message', (data, isBinary) => this.#onMessage(data as Buffer, isBinary))
    this.conversation = begin(this)
  }

  get isOpen(): boolean {
    return this.#socket.readyState === WebSocket.OPEN
  }

  send(message: object): void {
    this.sendText(JSON.stringify(message))
  }

  /** A reader that has fallen too far behind is told to come back and read its timeline. */
  sendText(text: string): void {
    if (!this.isOpen) return
    if (this.#socket.bufferedAmount > this.#queueBytesMax) {
      this.#counters.socketsClosedAsSlow += 1
      this.close(closeCodes.tryAgainLater, 'reading too slowly')
      return
    }
    this.#socket.send(text)
  }

  close(code: number, reason: string): void {
    this.#socket.close(code, reason)
  }

  terminate(): void {
    this.#socket.terminate()
  }

  /** Called in turn: a peer that has not answered since the last time is gone. */
  checkAlive(): void {
    if (!this.#isAlive) {
      this.#socket.terminate()
      return
    }
    this.#isAlive = false
    this.#socket.ping()
  }

  #onMessage(data: Buffer, isBinary: boolean): void {
    try {
      if (isBinary) throw new AlthingError('invalid-argument', 'messages are JSON text')
      this.conversation.receive(jsonOf(data.toString()))
    } catch (error) {
      this.#badMessages += 1
      if (this.#badMessages > badMessagesMax) this.close(closeCodes.policyViolation, 'too many bad messages')
      else this.send(this.conversation.complaint(error))
    }
  }
}

function jsonOf(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch (cause) {
    throw new AlthingError('invalid-argument', 'the message is not JSON', { cause })
  }
}
