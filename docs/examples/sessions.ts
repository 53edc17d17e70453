import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { open } from 'althing'
import { SessionSocket } from 'althing/client'
import { WebSocket, WebSocketServer } from 'ws'

const althing = await open('memory:')
const chat = althing.sessions.open<{ count: number }>('chat', {
  state: () => ({ count: 0 }),
  receive: (session, message) => {
    session.state.count += 1
    session.send(`${session.state.count}: ${message}`)
  },
})
const server = new WebSocketServer({ port: 0, host: '127.0.0.1' })
server.on('connection', (socket) => chat.accept(socket, { user: 'ada' }))
await once(server, 'listening')

const socket = new SessionSocket(`ws://127.0.0.1:${(server.address() as AddressInfo).port}`, { WebSocket })
socket.send('hello')
const [{ data }] = await once(socket, 'message')
console.log(data) // 1: hello

socket.close()
await once(socket, 'close')
server.close()
await althing.close()
