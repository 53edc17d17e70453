import { type AddressInfo, createServer, type Server, type Socket } from 'node:net'
import type { CallerOrigin } from '../../access/access-control.ts'
import { formatAddress, parseAddress } from '../../contracts/address.ts'
import { listenFailure } from '../../world/system-errors.ts'

export interface DoorListenerOptions {
  readonly address: string
  /** The protocol that TLS announces, such as `h2`. */
  readonly alpn?: string
  accept(socket: Socket, origin: CallerOrigin): void
}

/** The socket of a front door. */
export class DoorListener {
  readonly #server: Server
  readonly #sockets = new Set<Socket>()
  #address = ''

  /** Rejects with `unavailable` when the address is taken. */
  static async start(options: DoorListenerOptions): Promise<DoorListener> {
    const { host, port } = parseAddress(options.address, 'listen')
    const listener = new DoorListener(options)
    const server = listener.#server
    await new Promise<void>((resolve, reject) => {
      server.on('error', (cause) => reject(listenFailure(options.address, cause)))
      server.listen(port, host, resolve)
    })
    listener.#address = formatAddress(host, (server.address() as AddressInfo).port)
    return listener
  }

  private constructor(options: DoorListenerOptions) {
    this.#server = createServer({ noDelay: true }, (socket) => {
      this.#sockets.add(socket)
      socket.on('error', () => socket.destroy())
      socket.on('close', () => this.#sockets.delete(socket))
      const remoteAddress = formatAddress(socket.remoteAddress ?? '', socket.remotePort ?? 0)
      options.accept(socket, { remoteAddress })
    })
  }

  /** `host:port`, as bound. */
  get address(): string {
    return this.#address
  }

  /** Cuts the connections that are still open. Idempotent. */
  close(): Promise<void> {
    return new Promise((resolve) => {
      this.#server.close(() => resolve())
      for (const socket of this.#sockets) socket.destroy()
    })
  }
}
