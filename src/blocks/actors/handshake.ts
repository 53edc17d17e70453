// The handshake between a caller and an actor host. The host's secret travels only through the store, and serves as
// the TLS pre-shared key ("peer key"), which proves it in both directions.
//
//     caller  hello:   version, its name
//     host    welcome: version
//
// A monitor's name is the address that it has reached. It sends nothing after its hello.
import type { Connection, ConnectOptions, PeerKey, World } from '../../core/contracts/world.ts'
import { peerKeyOf } from '../../core/peers/peer-key.ts'
import type { HostRecord } from './actor-keys.ts'
import { greetWithSecret, receiveWithSecret } from './secret-handshake.ts'
import type { ReadHello, ReadWelcome } from './wire.ts'

const version = 2

export const addressOptions = "'listen' or 'advertise' in host()"

export function hostKey({ secret }: HostRecord): PeerKey {
  return peerKeyOf('actors', secret)
}

export function dialHost({ network }: World, host: HostRecord, options: ConnectOptions): Promise<Connection> {
  return host.tlsAddress !== undefined && network.supportsPeerKeys === true
    ? network.connect(host.tlsAddress, { ...options, peerKey: hostKey(host) })
    : network.connect(host.address, options)
}

/** Starts the caller's side, on a connection from {@link dialHost}. */
export function greet(world: World, connection: Connection, host: HostRecord, name: Uint8Array): ReadWelcome {
  if (connection.identity?.peerKeyId === undefined) return greetWithSecret(world, connection, host, name)
  connection.send(Buffer.concat([Uint8Array.of(version), name]))
  return (frame) => (frame[0] === version ? {} : 'refused')
}

/** Starts the host's side. */
export function receive(world: World, connection: Connection, host: HostRecord): ReadHello {
  const keyId = connection.identity?.peerKeyId
  if (keyId === undefined) return receiveWithSecret(world, connection, host)
  // The TLS handshake may have begun under the host's previous lease.
  const isCurrent = keyId === hostKey(host).id
  return (hello) =>
    isCurrent && hello[0] === version
      ? { name: hello.subarray(1), welcome: Uint8Array.of(version) }
      : undefined
}
