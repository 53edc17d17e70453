// All workers and both gateways are restarted, one after the other, while clients go on. Clients know both gateways, and turn to the other only when it is
// sure that their request was not sent.
import http from 'node:http'
import { SessionSocket } from 'althing/client'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { WebSocket } from 'ws'
import { reservePorts } from '../engines/servers/reserve-ports.ts'
import { Child, fixture, killAllChildren } from './support/child.ts'
import { eventually, pause } from './support/eventually.ts'
import { NodeCluster } from './support/node-cluster.ts'
import { removeScratchFolders } from './support/scratch-folder.ts'

const workerIds = ['a', 'b', 'c'] as const

let cluster: NodeCluster
let gateways: readonly string[]

beforeAll(async () => {
  cluster = await NodeCluster.startInsecure(1)
  gateways = (await reservePorts(2)).map((port) => `127.0.0.1:${port}`)
})

afterAll(async () => {
  await killAllChildren()
  removeScratchFolders()
})

async function startWorker(id: string): Promise<Child> {
  const worker = Child.script(fixture('chat-worker'), [cluster.url, id])
  await worker.event({ event: 'registered' })
  return worker
}

async function startGateway(address: string): Promise<Child> {
  const gateway = Child.command([
    'gateway',
    '--url',
    cluster.url,
    '--service',
    'chat',
    '--listen',
    address,
    '--grace',
    '5s',
  ])
  await gateway.event({ event: 'listening' })
  await eventually(`${address} knows the workers`, async () => (await ask(address, 'GET')) === 200)
  return gateway
}

async function restart(process: Child, start: () => Promise<Child>): Promise<Child> {
  process.signal('SIGTERM')
  expect(await process.ending()).toEqual({ code: 0, signal: null })
  return await start()
}

/** One request on a connection of its own; resolves with the status. */
function ask(address: string, method: string): Promise<number | undefined> {
  return new Promise((resolve, reject) => {
    const request = http.request(`http://${address}/`, { method, agent: false }, (reply) => {
      reply.resume()
      reply.on('end', () => resolve(reply.statusCode))
      reply.on('error', reject)
    })
    request.on('error', reject)
    request.end(method === 'POST' ? 'a message' : undefined)
  })
}

/** Asks one gateway after the other. Returns every answer that no client should get. */
async function askOnAndOn(
  method: string,
  signal: AbortSignal,
): Promise<{ asked: number; failures: string[] }> {
  const failures: string[] = []
  let asked = 0
  for (; !signal.aborted; asked++) {
    const order = asked % 2 === 0 ? gateways : gateways.toReversed()
    let answer: unknown = 'refused by both'
    for (const address of order) {
      answer = await ask(address, method).catch((error: NodeJS.ErrnoException) => error.code)
      if (answer !== 'ECONNREFUSED') break
    }
    if (answer !== 200) failures.push(`${method}: ${String(answer)}`)
    await pause(10)
  }
  return { asked, failures }
}

/** Sends numbers, and hears what the session makes of them. */
class Talk {
  readonly heard: unknown[] = []
  readonly restarts: unknown[] = []
  readonly #socket: SessionSocket
  sent = 0

  constructor(item: number) {
    let turn = item
    const url = (): string => `ws://${gateways[turn++ % gateways.length]}/`
    this.#socket = new SessionSocket(url, { WebSocket })
    this.#socket.addEventListener('message', ({ data }) => this.heard.push(data))
    this.#socket.addEventListener('restart', (event) => this.restarts.push(event))
  }

  async goOn(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      this.#socket.send(++this.sent)
      await pause(20)
    }
    await eventually('all answers are there', () => this.heard.length >= this.sent)
    this.#socket.close()
  }
}

test('no request fails, and no message is lost or repeated, while all workers and gateways restart', async () => {
  const workers = await Promise.all(workerIds.map(startWorker))
  const running = await Promise.all(gateways.map(startGateway))
  const ending = new AbortController()
  const talks = Array.from({ length: 10 }, (_, item) => new Talk(item))
  const talking = talks.map((talk) => talk.goOn(ending.signal))
  const asking = ['GET', 'GET', 'POST', 'POST'].map((method) => askOnAndOn(method, ending.signal))

  for (const [item, worker] of workers.entries())
    await restart(worker, () => startWorker(workerIds[item] as string))
  for (const [item, gateway] of running.entries())
    await restart(gateway, () => startGateway(gateways[item] as string))

  ending.abort()
  const asked = await Promise.all(asking)
  await Promise.all(talking)
  expect(asked.flatMap(({ failures }) => failures)).toEqual([])
  expect(Math.min(...asked.map((each) => each.asked))).toBeGreaterThan(10)
  for (const { heard, sent, restarts } of talks) {
    expect(heard).toEqual(Array.from({ length: sent }, (_, i) => `${i + 1}: ${i + 1}`))
    expect(restarts).toEqual([])
  }
})
