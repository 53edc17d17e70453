// Connections between application processes. The caller sends `peerPreface`, and then starts TLS with a peer key.
// The preface lets one port also serve callers whose first bytes are the plain preface or the cluster's TLS.
import type net from 'node:net'
import type { ConnectionIdentity, PeerKey } from '../core/contracts/world.ts'
import { PskServer } from './pre-shared-keys.ts'
import { maxHandshakeMs, type ServerSecurity } from './transport-security.ts'

export const peerPreface = Buffer.from('ALTHING\u0002', 'latin1')

export function peerIdentity({ id }: PeerKey): ConnectionIdentity {
  return { kind: 'secret', name: 'peer', isNode: false, peerKeyId: id }
}

export function peerSecurity(keys: ReadonlyMap<string, PeerKey>): ServerSecurity {
  const server = new PskServer(
    (id) => keys.get(id),
    ({ bytes }) => bytes,
  )
  return {
    serverOptions: () => ({ ...server.options, handshakeTimeout: maxHandshakeMs }),
    refresh: () => {},
    identify: (socket) => {
      const key = server.provedBy(socket)
      return key === undefined ? 'it presented no pre-shared key' : peerIdentity(key)
    },
  }
}

/** Consumes the peer preface, or leaves the first bytes unread. Destroys a socket that sends too few. */
export function readPeerPreface(socket: net.Socket, then: (isPeer: boolean) => void): void {
  const timer = setTimeout(() => socket.destroy(), maxHandshakeMs)
  const read = (): void => {
    const first = socket.read(peerPreface.length) as Buffer | null
    if (first === null) return
    if (first.length < peerPreface.length) return void socket.destroy()
    clearTimeout(timer)
    socket.removeListener('readable', read)
    const isPeer = first.equals(peerPreface)
    if (!isPeer) socket.unshift(first)
    then(isPeer)
  }
  socket.on('error', () => {})
  socket.once('close', () => clearTimeout(timer))
  socket.on('readable', read)
}
