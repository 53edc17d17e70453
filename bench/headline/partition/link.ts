import { connect, createServer, type Server, type Socket } from 'node:net'
import { once } from 'node:events'

/** Linux sends a packet again after this time at the earliest, and waits twice as long each time that it is lost again. */
const sentAgainMs = 200

/** One direction of the network between two processes: what connects here is carried to `port`. Cut, it carries nothing and says nothing, as a broken cable. */
export class Link {
  readonly port: number
  readonly #server: Server
  readonly #sockets = new Set<Socket>()
  /** Opened while it was cut: nothing of them ever gets through. */
  readonly #lost = new Set<Socket>()
  #isCut = false
  #isLost: () => boolean = () => false

  static async open(port: number, listenPort: number): Promise<Link> {
    const server = createServer()
    server.listen(listenPort, '127.0.0.1')
    await once(server, 'listening')
    return new Link(server, port, listenPort)
  }

  private constructor(server: Server, target: number, port: number) {
    this.port = port
    this.#server = server
    server.on('connection', (near) => {
      if (this.#isCut) {
        this.#lost.add(near.on('error', () => {}))
        return
      }
      const far = connect(target, '127.0.0.1')
      for (const [socket, other] of [
        [near, far],
        [far, near],
      ] as const) {
        this.#sockets.add(socket)
        socket.on('error', () => {})
        socket.on('data', (bytes) => {
          let waitMs = 0
          for (let again = 0; again < 3 && this.#isLost(); again++) waitMs += sentAgainMs * 2 ** again
          if (waitMs === 0) return void other.write(bytes)
          // All behind it waits until it is sent again.
          socket.pause()
          setTimeout(() => {
            other.write(bytes)
            if (!this.#isCut) socket.resume()
          }, waitMs)
        })
        socket.on('close', () => {
          this.#sockets.delete(socket)
          other.destroy()
        })
      }
    })
  }

  cut(): void {
    this.#isCut = true
    for (const socket of this.#sockets) socket.pause()
  }

  heal(): void {
    this.#isCut = false
    for (const socket of this.#sockets) socket.resume()
    for (const socket of this.#lost) socket.destroy()
    this.#lost.clear()
  }

  /** Asked for each packet from now on. One that is lost comes later, as TCP sends it again. */
  lose(isLost: () => boolean): void {
    this.#isLost = isLost
  }

  close(): void {
    for (const socket of [...this.#sockets, ...this.#lost]) socket.destroy()
    this.#server.close()
  }
}
