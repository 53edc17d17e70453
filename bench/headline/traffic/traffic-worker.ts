import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { WebSocketServer } from 'ws'
import type { Registration } from '../../../src/blocks/discovery/discovery-types.ts'
import { pause } from '../../../src/core/contracts/waiting.ts'
import { type Althing, open } from '../../../src/blocks/althing.ts'
import { createNodeWorld } from '../../../src/world/node-world.ts'
import { answerParent } from '../../scale/bench-process.ts'

/** Time between the worker's word that it leaves and its end. */
const leaveWithin = '2s'

export interface WorkerCalls {
  /** Serves, and registers with discovery. */
  start(options: { readonly url: string; readonly id: string }): Promise<void>
  /** From now on each reply takes so much longer. */
  slowDown(delayMs: number): Promise<void>
  /** Tells discovery that it leaves, finishes what is under way, and ends. */
  leave(options: Record<string, never>): Promise<void>
}

const world = createNodeWorld({ dataFolder: 'unused' })
let delayMs = 0
let server: Server
let webSockets: WebSocketServer
let althing: Althing
let registration: Registration

answerParent<WorkerCalls>({
  start: async ({ url, id }) => {
    server = createServer((request, response) => {
      request.resume()
      void pause(world, delayMs).then(() => response.setHeader('x-worker', id).end('hello'))
    })
    webSockets = new WebSocketServer({ server })
    webSockets.on('connection', (socket) => {
      socket.on('error', () => {})
      socket.on('message', () => void pause(world, delayMs).then(() => socket.send(id)))
    })
    server.listen(0, '127.0.0.1')
    await once(server, 'listening')
    const address = `127.0.0.1:${(server.address() as AddressInfo).port}`
    althing = await open(url)
    registration = await althing.discovery.register({
      service: 'shop',
      id,
      address,
      check: { http: `http://${address}/`, by: 'cluster', interval: '1s', timeout: '1s' },
    })
  },
  slowDown: async (ms) => {
    delayMs = ms
  },
  leave: async () => {
    await registration.deregister({ drainFor: leaveWithin })
    for (const socket of webSockets.clients) socket.close(1001)
    server.close()
    server.closeIdleConnections()
    await althing.close()
  },
})
