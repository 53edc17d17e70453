import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'

/** One direction of a link. All connections share its bandwidth. */
interface Lane {
  bytes: number
  busyUntilMs: number
}

/** A server's network link on loopback, which counts its bytes and can be capped. */
export class MeteredLink {
  /** In each direction. */
  bytesPerSecond = Infinity
  readonly toServer: Lane = { bytes: 0, busyUntilMs: 0 }
  readonly fromServer: Lane = { bytes: 0, busyUntilMs: 0 }
  readonly #sockets = new Set<Socket>()
  readonly #listener = createServer()

  static async open(port: number): Promise<MeteredLink> {
    const link = new MeteredLink()
    link.#listener.on('connection', (client) => {
      const server = connect(port, '127.0.0.1')
      link.#carry(client, server, link.toServer)
      link.#carry(server, client, link.fromServer)
    })
    await once(link.#listener.listen(0, '127.0.0.1'), 'listening')
    return link
  }

  get address(): string {
    return `127.0.0.1:${(this.#listener.address() as AddressInfo).port}`
  }

  close(): void {
    this.#listener.close()
    for (const socket of this.#sockets) socket.destroy()
  }

  #carry(from: Socket, to: Socket, lane: Lane): void {
    this.#sockets.add(from.setNoDelay(true))
    from.on('error', () => {})
    from.on('close', () => {
      this.#sockets.delete(from)
      to.destroy()
    })
    from.on('data', (piece: Buffer) => {
      const deliver = (): void => {
        lane.bytes += piece.length
        to.write(piece)
        from.resume()
      }
      if (this.bytesPerSecond === Infinity) return deliver()
      const nowMs = performance.now()
      lane.busyUntilMs = Math.max(nowMs, lane.busyUntilMs) + (1_000 * piece.length) / this.bytesPerSecond
      from.pause()
      setTimeout(deliver, lane.busyUntilMs - nowMs)
    })
  }
}
