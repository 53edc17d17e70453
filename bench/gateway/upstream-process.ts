import { createServer as createHttpServer } from 'node:http'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { WebSocketServer } from 'ws'
import { answerParent } from '../scale/bench-process.ts'

const body = JSON.stringify({ items: Array.from({ length: 8 }, (_, id) => ({ id, name: `item ${id}` })) })
const reply = Buffer.from(
  [
    'HTTP/1.1 200 OK',
    'Content-Type: application/json; charset=utf-8',
    'Cache-Control: private, max-age=0',
    'ETag: "5f3c-1a2b"',
    'Date: Tue, 01 Jan 2030 00:00:00 GMT',
    `Content-Length: ${body.length}`,
    '',
    body,
  ].join('\r\n'),
)
const headEnd = '\r\n\r\n'

const webSockets = createHttpServer()
new WebSocketServer({ server: webSockets, perMessageDeflate: false }).on('connection', (socket) =>
  socket.on('message', (data, isBinary) => socket.send(data, { binary: isBinary })),
)

/** Answers every request without a body, at next to no cost, so that the proxy before it is what is measured. Echoes WebSocket messages. */
function serve(socket: Socket): void {
  let rest = ''
  const answer = (chunk: Buffer): void => {
    const text = rest + chunk.toString('latin1')
    if (rest === '' && /^upgrade: *websocket/im.test(text)) {
      socket.off('data', answer)
      socket.unshift(chunk)
      webSockets.emit('connection', socket)
      return
    }
    let from = 0
    for (let at = text.indexOf(headEnd); at >= 0; at = text.indexOf(headEnd, from)) {
      socket.write(reply)
      from = at + headEnd.length
    }
    rest = text.slice(from)
  }
  socket.setNoDelay(true)
  socket.on('error', () => socket.destroy())
  socket.on('data', answer)
}

export interface UpstreamCalls {
  /** Resolves with so many addresses. */
  listen(count: number): Promise<readonly string[]>
}

answerParent<{ listen: UpstreamCalls['listen'] }>({
  listen: (count) => Promise.all(Array.from({ length: count }, listen)),
})

function listen(): Promise<string> {
  return new Promise((resolve, reject) => {
    const server = createServer(serve).once('error', reject)
    server.listen({ host: '127.0.0.1', port: 0, backlog: 4_096 }, () =>
      resolve(`127.0.0.1:${(server.address() as AddressInfo).port}`),
    )
  })
}
