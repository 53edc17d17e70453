import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { Server } from 'socket.io'
import { io } from 'socket.io-client'
import { expect, onTestFinished, test } from 'vitest'
import { shutdown } from '../../frameworks/shutdown/shutdown.ts'
import { open } from '../althing.ts'
import { NodeHttpProxyHost } from './adapters/http-proxy.ts'
import { GivenLiveSet } from './balancing/given-live-set.test-support.ts'
import { instanceOf } from './sim/instance-of.ts'
import { createGateway } from './gateway.ts'

async function worker(id: string, grace: string) {
  const althing = await open('memory:')
  const server = createServer((_, response) => response.end(id)).listen(0, '127.0.0.1')
  const stop = shutdown({ althing, servers: [server], signals: [], grace })
  const sockets = new Server(server)
  sockets.on('connection', (socket) => socket.on('who', (answer: (id: string) => void) => answer(id)))
  onTestFinished(async () => {
    sockets.engine.close()
    server.closeAllConnections()
    await stop()
  })
  await once(server, 'listening')
  const instance = instanceOf(id, { address: `127.0.0.1:${(server.address() as AddressInfo).port}` })
  return { world: althing.world, instance, stop }
}

/** A polling client on `old`, which has just begun to shut down. */
async function deploy(grace = '100s') {
  const [old, next] = await Promise.all([worker('old', grace), worker('next', grace)])
  const liveSet = new GivenLiveSet()
  liveSet.set([old.instance])
  const gateway = await createGateway(
    { world: next.world, http: new NodeHttpProxyHost(), directory: { watch: () => liveSet } },
    { service: 'chat', listen: '127.0.0.1:0' },
  )
  onTestFinished(() => gateway.close())
  const url = `http://${gateway.address}`
  const client = io(url, { transports: ['polling'], reconnectionDelay: 10 })
  onTestFinished(() => void client.close())
  expect(await client.emitWithAck('who')).toBe('old')
  liveSet.set([{ ...old.instance, state: 'draining' }, next.instance])
  const stopped = old.stop()
  await once(old.stop.signal, 'abort')
  return { client, stopped, url }
}

test('a draining worker serves its polling client until that leaves', async () => {
  const { client, stopped, url } = await deploy()
  for (let i = 0; i < 10; i++) {
    expect(await client.emitWithAck('who')).toBe('old')
    expect(await (await fetch(url)).text()).toBe('old')
  }
  client.close()
  expect(await stopped).toEqual({ problems: [] })
  expect(await client.connect().emitWithAck('who')).toBe('next')
})

test('a client that stays is sent on within the grace period', { tags: 'long' }, async () => {
  const { client, stopped } = await deploy('10s')
  await new Promise<void>((resolve) => client.once('connect', resolve))
  expect(await client.emitWithAck('who')).toBe('next')
  expect(await stopped).toEqual({ problems: [] })
})
