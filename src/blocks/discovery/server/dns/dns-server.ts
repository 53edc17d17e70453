import net from 'node:net'
import { parseAddress } from '../../../../core/contracts/address.ts'
import type { DatagramSocket, World } from '../../../../core/contracts/world.ts'
import { listenOn, ownPort } from '../../../../world/listen-options.ts'
import { answerDns, type DnsDirectory } from './dns-answer.ts'

export interface DnsServerOptions {
  readonly world: World
  readonly directory: DnsDirectory
  /** The `host:port` for both UDP and TCP. Port 0 takes a free one. */
  readonly listen: string
  /** The TTL of answers, in seconds. Default 5. */
  readonly ttlS?: number
}

export const dnsDefaults = { ttlS: 5 } as const

/** TCP connections beyond this number are closed at once. */
const maxConnections = 128
const idleMs = 10_000
const lengthBytes = 2

type Answer = (query: Uint8Array, over: 'udp' | 'tcp') => Uint8Array | undefined

/** Serves the service registry over DNS (RFC 1035, 2782, 6891, 7766). It is authoritative for `althing.` only. */
export class DnsServer {
  /** The `host:port` that was bound. */
  readonly address: string
  readonly #socket: DatagramSocket
  readonly #server: net.Server
  readonly #connections = new Set<net.Socket>()
  #closing: Promise<void> | undefined

  /** Rejects with `unavailable` when the address is taken. */
  static async start(options: DnsServerOptions): Promise<DnsServer> {
    const { world, listen, directory, ttlS = dnsDefaults.ttlS } = options
    const { host } = parseAddress(listen)
    const answer: Answer = (query, over) => answerDns(query, { directory, random: world.random, ttlS, over })
    // TCP must use the same port as UDP. A port that is free for UDP may be taken for TCP, so try a few.
    for (let attempt = 0; ; attempt++) {
      const socket = await world.datagrams.bind(listen)
      const { port } = parseAddress(socket.address)
      try {
        const server = net.createServer()
        await listenOn(server, ownPort(host, port))
        return new DnsServer(socket, server, answer)
      } catch (error) {
        await socket.close()
        if (attempt >= 5 || parseAddress(listen).port !== 0) throw error
      }
    }
  }

  private constructor(socket: DatagramSocket, server: net.Server, answer: Answer) {
    this.#socket = socket
    this.#server = server
    this.address = socket.address
    socket.handle((packet, from) => {
      const reply = answer(packet, 'udp')
      if (reply !== undefined) socket.send(reply, from)
    })
    server.maxConnections = maxConnections
    server.on('connection', (connection) => this.#serve(connection, (query) => answer(query, 'tcp')))
  }

  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    for (const connection of this.#connections) connection.destroy()
    const closed = new Promise<void>((resolve) => {
      this.#server.close(() => resolve())
    })
    await Promise.all([closed, this.#socket.close()])
  }

  /** Serves length-prefixed messages. Stops reading queries while the client does not read its answers. */
  #serve(connection: net.Socket, answer: (query: Uint8Array) => Uint8Array | undefined): void {
    let unread: Buffer = Buffer.alloc(0)
    this.#connections.add(connection)
    connection.setTimeout(idleMs, () => connection.destroy())
    connection.on('error', () => {})
    connection.on('close', () => this.#connections.delete(connection))
    connection.on('drain', () => connection.resume())
    connection.on('data', (chunk: Buffer) => {
      unread = unread.length === 0 ? chunk : Buffer.concat([unread, chunk])
      while (unread.length >= lengthBytes) {
        const end = lengthBytes + unread.readUInt16BE(0)
        if (unread.length < end) break
        const reply = answer(unread.subarray(lengthBytes, end))
        unread = unread.subarray(end)
        // A client that sends an unanswerable message does not speak DNS.
        if (reply === undefined) return connection.destroy()
        const length = Buffer.alloc(lengthBytes)
        length.writeUInt16BE(reply.byteLength)
        if (!connection.write(Buffer.concat([length, reply]))) connection.pause()
      }
    })
  }
}
