import { type AddressInfo, createServer, type Server } from 'node:net'
import { listenOn, ownPort } from '../world/listen-options.ts'

/** Finds `count` TCP ports of 127.0.0.1 that are free right now. The first is `preferred`, if that is free. */
export async function freePorts(count: number, preferred = 0): Promise<number[]> {
  const wanted = Array.from({ length: count }, (_, i) => (i === 0 ? preferred : 0))
  const servers = await Promise.all(wanted.map((port) => listen(port).catch(() => listen(0))))
  const ports = servers.map((server) => (server.address() as AddressInfo).port)
  await Promise.all(servers.map((server) => new Promise((resolve) => server.close(resolve))))
  return ports
}

async function listen(port: number): Promise<Server> {
  const server = createServer()
  await listenOn(server, ownPort('127.0.0.1', port))
  return server
}
