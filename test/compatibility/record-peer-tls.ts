import { once } from 'node:events'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import type { Althing } from 'althing'
import type { ConnectOptions, World } from 'althing/contracts'
import type { HostRecord } from '../../src/blocks/actors/actor-keys.ts'
import { scratchFolder } from '../processes/support/scratch-folder.ts'
import type { Release } from './release.ts'
import { storeJson } from './stored-data.ts'

/** A call to an actor in another process. Bytes are in hex. */
export interface PeerCall {
  /** As its host published it. */
  readonly host: HostRecord
  /** The caller's first bytes: the preface, and a TLS ClientHello that proves the host's secret. */
  readonly opening: string
  /** The frames inside TLS. */
  readonly sent: readonly string[]
  readonly received: readonly string[]
}

export const openEchoes = ({ actors }: Althing) =>
  actors.open('echoes', {
    partitions: 1,
    state: {},
    methods: { echo: (self, text: string) => `${self.id} ${text}`, token: (self) => self.token },
  })

export async function echoHostIn({ store }: Althing): Promise<HostRecord> {
  return (await store.list('/althing/actors/echoes/live/hosts/')).items[0]?.value as unknown as HostRecord
}

const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex')

export async function recordPeerTls(release: Release): Promise<void> {
  const hosting = await release.main.open('memory:')
  await openEchoes(hosting).host({ listen: '127.0.0.1:0', ttl: '1m' })
  const world = release.world.createNodeWorld({ dataFolder: scratchFolder('caller') })
  const connect = world.network.connect.bind(world.network)
  const call = {
    host: await echoHostIn(hosting),
    opening: '',
    sent: [] as string[],
    received: [] as string[],
  }
  world.network.connect = async (address, options) => {
    call.opening = await openingOf(connect, options)
    const connection = await connect(address, options)
    const [send, handle] = [connection.send.bind(connection), connection.handle.bind(connection)]
    connection.send = (frame) => (call.sent.push(hex(frame)), send(frame))
    connection.handle = (handler) =>
      handle({ ...handler, frame: (frame) => (call.received.push(hex(frame)), handler.frame(frame)) })
    return connection
  }
  const calling = new release.main.Althing(hosting.raw, world)
  await openEchoes(calling).call('größe', 'echo', '🦊', { key: '7' })
  storeJson(`peer-tls/${release.name}.json`, call satisfies PeerCall)
  await Promise.all([calling.close(), hosting.close()])
}

/** Dials a server that never answers. */
async function openingOf(connect: World['network']['connect'], options?: ConnectOptions): Promise<string> {
  const server = createServer()
  await once(server.listen(0, '127.0.0.1'), 'listening')
  connect(`127.0.0.1:${(server.address() as AddressInfo).port}`, options).catch(() => {})
  const [socket] = (await once(server, 'connection')) as [Socket]
  // The preface has eight bytes, and a TLS record's header ends with its length.
  const headBytes = 8 + 5
  let bytes = Buffer.alloc(0)
  for await (const chunk of socket) {
    bytes = Buffer.concat([bytes, chunk as Buffer])
    if (bytes.length > headBytes && bytes.length >= headBytes + bytes.readUInt16BE(headBytes - 2)) break
  }
  server.close()
  return hex(bytes)
}
