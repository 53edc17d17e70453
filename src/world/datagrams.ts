import type dgram from 'node:dgram'
import { isIPv6 } from 'node:net'
import { formatAddress, parseAddress } from '../core/contracts/address.ts'
import { refusal } from '../core/contracts/errors.ts'
import {
  type Datagrams,
  type DatagramSocket,
  maxDatagramQueueBytes,
  type Logger,
  maxDatagramBytes,
} from '../core/contracts/world.ts'
import { listenFailure } from './system-errors.ts'

/** Datagrams over real UDP sockets. */
export class NodeDatagrams implements Datagrams {
  readonly #logger: Logger

  constructor(logger: Logger) {
    this.#logger = logger
  }

  async bind(address: string): Promise<DatagramSocket> {
    const { host, port } = parseAddress(address)
    const socket = process.getBuiltinModule('node:dgram').createSocket({
      type: isIPv6(host) ? 'udp6' : 'udp4',
      recvBufferSize: maxDatagramQueueBytes,
    })
    await new Promise<void>((resolve, reject) => {
      socket.once('error', (cause) => {
        socket.close()
        reject(listenFailure(address, cause))
      })
      socket.bind({ address: host, port, exclusive: true }, resolve)
    })
    socket.removeAllListeners('error')
    return new NodeDatagramSocket(socket, this.#logger)
  }
}

class NodeDatagramSocket implements DatagramSocket {
  readonly address: string
  readonly #socket: dgram.Socket
  #handler: ((packet: Uint8Array, from: string) => void) | undefined
  #closing: Promise<void> | undefined
  #droppedCount = 0
  /** Packets whose address is still being resolved. Closing now would drop them. */
  #unsent = 0
  #onAllSent: (() => void) | undefined

  constructor(socket: dgram.Socket, logger: Logger) {
    this.#socket = socket
    const bound = socket.address()
    this.address = formatAddress(bound.address, bound.port)
    socket.on('message', (packet, from) => this.#handler?.(packet, formatAddress(from.address, from.port)))
    socket.on('error', (error) => {
      logger.log('warn', 'a UDP socket reported an error; packets may have been lost', {
        address: this.address,
        error,
      })
    })
  }

  get droppedCount(): number {
    return this.#droppedCount
  }

  handle(handler: (packet: Uint8Array, from: string) => void): void {
    this.#handler = handler
  }

  send(packet: Uint8Array, to: string): void {
    if (packet.byteLength > maxDatagramBytes) {
      const message = `a datagram of ${packet.byteLength} bytes is over the limit of ${maxDatagramBytes}`
      throw refusal('too-large', message)
    }
    if (this.#closing !== undefined) return
    const { host, port } = parseAddress(to)
    // Deno cannot report the size of its send queue.
    if ((this.#socket.getSendQueueSize?.() ?? 0) + packet.byteLength > maxDatagramQueueBytes) {
      this.#droppedCount++
      return
    }
    // A send error, such as no route or an unreachable port, counts as an ordinary lost packet.
    this.#socket.send(packet, port, host, () => {
      if (--this.#unsent === 0) this.#onAllSent?.()
    })
    this.#unsent++
  }

  close(): Promise<void> {
    this.#closing ??= new Promise((resolve) => {
      this.#handler = undefined
      this.#onAllSent = () => this.#socket.close(resolve)
      if (this.#unsent === 0) this.#onAllSent()
    })
    return this.#closing
  }
}
