import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { Althing, open, type Store } from 'althing'
import type { World } from 'althing/contracts'
import { type ClusterNode, NodeClient, openClusterNode, openClusterStore } from 'althing/engines'
import { Simulation } from 'althing/testing/world'
import { onTestFinished } from 'vitest'
import { atOnce, fail, type Fixture, inTurn } from './limit.test-support.ts'

export const nothing: Fixture<undefined> = (use) => use(undefined)

export const inMemory: Fixture<Althing> = async (use) => {
  await using althing = await open('memory:')
  await use(althing)
}

export const nodeAddress = 'node:7400'

export type Simulated = Althing & { readonly simulation: Simulation; readonly node: ClusterNode }

/** A client of a one-node cluster, in virtual time. Nothing in it is real, so nothing needs closing. */
export const simulated: Fixture<Simulated> = async (use) => {
  const simulation = new Simulation({ seed: 1 })
  let node: ClusterNode | undefined
  let isDone = false
  simulation.process('node', async (world) => {
    node = await openClusterNode({
      world,
      id: 1,
      members: [{ id: 1, address: nodeAddress }],
      clusterId: 'test',
    })
  })
  await simulation.runUntil(() => node?.status().isReady === true)
  simulation.process('app', async (world) => {
    await use(Object.assign(clientIn(world), { simulation, node: node as ClusterNode }))
    isDone = true
  })
  await simulation.runUntil(() => isDone)
}

export const clientIn = (world: World) =>
  new Althing(openClusterStore(world, { endpoints: [nodeAddress] }), world)

/** Lets virtual time pass. */
export const pass = (world: World, ms: number) =>
  new Promise<void>((resolve) => world.timers.after(ms, resolve))

/** Starts calls that are meant to wait, and rejects if one fails within two virtual seconds. */
export const waiting = (world: World, count: number, call: (i: number) => unknown) =>
  Promise.race([atOnce(count, call), pass(world, 2_000)])

/** An operator's call, as the command makes it. */
export async function operate(world: World, ...call: Parameters<NodeClient['operate']>): Promise<unknown> {
  const client = await NodeClient.open(world, nodeAddress, { timeoutMs: 60_000 })
  return await client.operate(...call).finally(() => client.close())
}

/** A client whose first `count` conditional writes each come just after a call of `rival`. */
export function contended(world: World, count: number, rival: () => Promise<unknown>): Althing {
  const althing = clientIn(world)
  const txn: Store['txn'] = althing.raw.txn.bind(althing.raw)
  let left = count
  althing.raw.txn = async (request, options) => {
    if (request.compare?.length && left-- > 0) await rival()
    return await txn(request, options)
  }
  return althing
}

/** Reads the body of a response. A status of failure becomes the code of an error. */
export async function bodyOf(request: Response | Promise<Response>): Promise<string> {
  const response = await request
  const body = await response.text()
  return response.ok ? body : fail(response.status, body)
}

export async function dial(address: string): Promise<Socket> {
  const socket = connect(Number(address.split(':').at(-1)), '127.0.0.1').on('error', () => {})
  onTestFinished(() => void socket.destroy())
  await once(socket, 'connect')
  return socket
}

/** Returns the first bytes of the answer, and leaves the rest unread. Fails for an HTTP error, or if no answer comes. */
export async function ask(socket: Socket, request: string | Uint8Array): Promise<string> {
  const answer = await new Promise<string | undefined>((resolve) => {
    socket.once('data', (chunk) => {
      socket.pause()
      resolve(String(chunk))
    })
    socket.once('close', () => resolve(undefined)).write(request)
  })
  if (answer === undefined) fail('closed', 'no answer')
  const status = /^HTTP\/1\.1 ([45]\d\d)/.exec(answer)?.[1]
  return status === undefined ? answer : fail(Number(status), answer)
}

/** Opens `count` connections in turn, and keeps them until `each` has seen the last. */
export async function holding(
  address: string,
  count: number,
  each: (socket: Socket, i: number) => unknown,
): Promise<void> {
  const sockets: Socket[] = []
  try {
    await inTurn(count, async (i) => {
      const socket = await dial(address)
      sockets.push(socket)
      await each(socket, i)
    })
  } finally {
    for (const socket of sockets) socket.destroy()
  }
}

const holder = `
const [url, count, opening] = process.argv.slice(1)
const { hostname, port } = new URL(url)
const next = (left) => {
  if (left === 0) return console.log('ready')
  require('node:net').connect(port, hostname, () => next(left - 1)).write(opening)
}
next(Number(count))`

/** Sends `request` while another process holds `count` connections. Both their ends might not fit one process's descriptors. */
export async function besideConnections(
  url: string,
  count: number,
  opening: string,
  request: string,
): Promise<void> {
  const child = spawn(process.execPath, ['-e', holder, url, String(count), opening], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const exited = once(child, 'exit')
  try {
    await Promise.race([once(child.stdout, 'data'), exited])
    if (child.exitCode !== null) throw new Error(`could not hold ${count} connections`)
    await holding(url, 1, (socket) => ask(socket, request))
  } finally {
    child.kill()
    await exited
  }
}

export const httpGet = (path: string, ...fields: string[]): string =>
  [`GET ${path} HTTP/1.1`, 'Host: 127.0.0.1', ...fields, '\r\n'].join('\r\n')
