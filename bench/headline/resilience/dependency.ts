import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'

export type Condition = 'well' | 'failing' | 'slow'

/** Longer than the callers wait. */
const slowMs = 5_000

/** A service that can be made to fail, and a second address behind which the network is cut. */
export class Dependency {
  condition: Condition = 'well'
  /** Calls that arrived while it was not well, by their path. */
  readonly wasted = new Map<string, number>()
  readonly #servers: readonly [Server, Server]

  private constructor() {
    const good = createServer((request, response) => {
      if (this.condition === 'well') {
        response.end('42')
        return
      }
      const path = request.url ?? ''
      this.wasted.set(path, (this.wasted.get(path) ?? 0) + 1)
      if (this.condition === 'slow') setTimeout(() => response.end('42'), slowMs).unref()
      else response.writeHead(500).end()
    })
    this.#servers = [good, createServer().on('connection', (socket) => void socket.destroy())]
  }

  static async start(): Promise<Dependency> {
    const dependency = new Dependency()
    await Promise.all(
      dependency.#servers.map(
        (server) => new Promise<void>((listening) => server.listen(0, '127.0.0.1', listening)),
      ),
    )
    return dependency
  }

  get urls(): { readonly good: string; readonly cut: string } {
    const [good, cut] = this.#servers.map(
      (server) => `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    )
    return { good: good as string, cut: cut as string }
  }

  close(): void {
    for (const server of this.#servers) {
      server.close()
      server.closeAllConnections()
    }
  }
}
