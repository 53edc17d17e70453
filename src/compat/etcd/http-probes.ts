import { createServer, type Server } from 'node:http'
import type { Socket } from 'node:net'
import { settledWithin } from '../../core/contracts/waiting.ts'
import type { Doorway } from '../endpoints/doorway.ts'
import { etcdVersion, isFull } from './maintenance-service.ts'

export interface ProbeAnswer {
  readonly status: number
  /** JSON. */
  readonly body: string
}

/** A client of HTTP/2 begins with `PRI`, which is no method of HTTP/1.1. */
const prefaceStart = 'PRI'
/** For the first bytes of a connection, and for the whole of a probe. */
const openingMsMax = 10_000
const quorumWithinMs = 3_000

/** etcd's `GET /health` and `GET /version`, which load balancers and Kubernetes ask at the clients' port without signing in. */
export class HttpProbes {
  readonly #doorway: Doorway
  readonly #http: Server

  constructor(doorway: Doorway) {
    this.#doorway = doorway
    this.#http = createServer((request, response) => {
      void this.answer(request.method, request.url).then(({ status, body }) => {
        response.writeHead(status, { 'content-type': 'application/json', connection: 'close' }).end(body)
      })
    })
  }

  /** Serves a connection that speaks HTTP/1.1, and hands any other to `http2` with nothing read. */
  sort(socket: Socket, http2: () => void): void {
    const { world } = this.#doorway
    const deadline = world.timers.after(openingMsMax, () => socket.destroy())
    socket.once('close', () => deadline.cancel())
    const look = (): void => {
      const start = socket.read(prefaceStart.length) as Buffer | null
      if (start === null) return
      socket.off('readable', look)
      if (start.length < prefaceStart.length) return void socket.destroy()
      socket.unshift(start)
      if (start.toString('latin1') !== prefaceStart) return void this.#http.emit('connection', socket)
      deadline.cancel()
      http2()
    }
    socket.on('readable', look)
  }

  async answer(method: string | undefined, url = ''): Promise<ProbeAnswer> {
    const [path, query] = url.split('?', 2)
    if (path !== '/health' && path !== '/version')
      return json(404, { error: 'only gRPC, /health and /version are served here' })
    if (method !== 'GET' && method !== 'HEAD') return json(405, { error: `${path} takes GET` })
    if (path === '/version') return json(200, { etcdserver: etcdVersion, etcdcluster: '3.5.0' })
    const reason = await this.#problem(new URLSearchParams(query))
    return json(reason === '' ? 200 : 503, { health: String(reason === ''), reason })
  }

  async #problem(query: URLSearchParams): Promise<string> {
    const { node, world } = this.#doorway
    if (isFull(node) && !query.getAll('exclude').includes('NOSPACE')) return 'ALARM NOSPACE'
    if (query.get('serializable') === 'true') return ''
    if (node.host.group.leader === 0) return 'RAFT NO LEADER'
    let isConfirmed = false
    await settledWithin(
      world,
      node.access.caughtUp().then(() => (isConfirmed = true)),
      quorumWithinMs,
    )
    return isConfirmed ? '' : 'RAFT NO QUORUM'
  }
}

function json(status: number, value: object): ProbeAnswer {
  return { status, body: JSON.stringify(value) }
}
