import { once } from 'node:events'
import { createServer as createHttpServer } from 'node:http'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import { WebSocket, WebSocketServer } from 'ws'

export type Send = (message: string | Buffer) => void
export type Receive = (message: Buffer, reply: Send) => void

const newline = Buffer.from('\n')

/** Messages are JSON, so a newline ends each. */
function overLines(socket: Socket, receive: Receive): Send {
  const send: Send = (message) =>
    void socket.write(typeof message === 'string' ? `${message}\n` : Buffer.concat([message, newline]))
  let unread: Buffer = Buffer.alloc(0)
  socket.on('error', () => socket.destroy())
  socket.on('data', (chunk: Buffer) => {
    unread = unread.length === 0 ? chunk : Buffer.concat([unread, chunk])
    for (let end = unread.indexOf(10); end >= 0; end = unread.indexOf(10)) {
      receive(unread.subarray(0, end), send)
      unread = unread.subarray(end + 1)
    }
  })
  return send
}

function overWebSocket(socket: WebSocket, receive: Receive): Send {
  const send: Send = (message) => socket.send(message)
  socket.on('error', () => socket.terminate())
  socket.on('message', (message) => receive(message as Buffer, send))
  return send
}

const socketTo = (port: number): Socket => connect({ host: '127.0.0.1', port, noDelay: true })

async function portOf(server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return (server.address() as AddressInfo).port
}

export const dialLines = (port: number, receive: Receive): Send => overLines(socketTo(port), receive)

export const serveLines = (receive: Receive): Promise<number> =>
  portOf(createServer({ noDelay: true }, (socket) => overLines(socket, receive)))

export function servePipe(toPort: number): Promise<number> {
  const accept = (client: Socket): void => {
    const upstream = socketTo(toPort)
    for (const socket of [client, upstream]) socket.on('error', () => socket.destroy())
    client.pipe(upstream).pipe(client)
  }
  return portOf(createServer({ noDelay: true }, accept))
}

export function serveWebSockets(receive: Receive): Promise<number> {
  const server = createHttpServer((_, response) => response.end())
  new WebSocketServer({ server }).on('connection', (socket) => overWebSocket(socket, receive))
  return portOf(server)
}

/** Tries user names until the gateway routes one to `worker`. */
export async function dialWebSocket(url: string, worker: string, receive: Receive): Promise<Send> {
  for (let attempt = 0; attempt < 100; attempt++) {
    const socket = new WebSocket(`${url.replace('http', 'ws')}/link`, {
      headers: { 'x-user-id': `link-${attempt}` },
    })
    const [[{ headers }]] = await Promise.all([once(socket, 'upgrade'), once(socket, 'open')])
    if (headers['x-althing-node'] === worker) return overWebSocket(socket, receive)
    socket.terminate()
  }
  throw new Error(`${url} routes no link to ${worker}`)
}
