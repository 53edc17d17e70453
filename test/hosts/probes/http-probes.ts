import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { SessionSocket } from 'althing/client'
import { WebSocket, WebSocketServer } from 'ws'
import { command } from '../../processes/support/child.ts'
import { fetchText, type Probe, type Site } from './probe.ts'

/** Registers a server that answers with the last part of the path. Resolves with the name of the peer's. */
async function serveEcho({ althing, self, peer }: Site, port: number): Promise<string> {
  const server = createServer((request, response) => {
    response.setHeader('content-type', 'application/json').end(request.url?.split('/').at(-1))
  })
  await althing.discovery.register({ service: `${self}-${port}`, address: `${self}:${port}` })
  await once(server.listen(port), 'listening')
  return `${peer}-${port}`
}

/** It ends with the host. */
export function startCommand(line: string): void {
  spawn(process.execPath, [command, ...line.split(' ')], { stdio: ['ignore', 'ignore', 'inherit'] })
}

/** Blocks that carry the application's own HTTP and WebSocket traffic. */
export const httpProbes = {
  async calls(site) {
    const echo = site.althing.calls.to<{ 'GET /{round}': { answer: number } }>(await serveEcho(site, 8001))
    return (round) => echo.call('GET /{round}', { params: { round: String(round) } }).then(site.passed)
  },

  /** The peer's gateway leads back here, so both of its sides cross the network. */
  async gateway(site) {
    startCommand(`gateway --service ${await serveEcho(site, 8002)} --listen 0.0.0.0:7480 --insecure`)
    return (round) => fetchText(`http://${site.peer}:7480/${round}`).then(site.passed)
  },

  async sidecar(site) {
    const service = await serveEcho(site, 8003)
    startCommand('sidecar --listen 127.0.0.1:7481')
    return (round) => fetchText(`http://127.0.0.1:7481/${service}/${round}`).then(site.passed)
  },

  async sessions({ althing, self, peer, passed }) {
    const sessions = althing.sessions.open(self, {
      state: () => ({}),
      receive: (session, data) => session.send(data),
    })
    new WebSocketServer({ port: 8004 }).on('connection', (socket) => sessions.accept(socket))
    let socket: SessionSocket | undefined
    return async (round) => {
      if (socket === undefined) {
        socket = new SessionSocket(`ws://${peer}:8004`, { WebSocket })
        socket.addEventListener('message', (event) => passed((event as MessageEvent).data))
        socket.addEventListener('close', () => (socket = undefined))
      }
      socket.send(round)
    }
  },
} satisfies Record<string, Probe>
