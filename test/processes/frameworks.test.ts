// The examples of the pages for Express, Fastify, Hono and NestJS, as they stand there: two instances of each behind the gateway, on one cluster.
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import http from 'node:http'
import { join } from 'node:path'
import { type Althing, open } from 'althing'
import ts from 'typescript-5'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { reservePorts } from '../engines/servers/reserve-ports.ts'
import { Child, killAllChildren } from './support/child.ts'
import { eventually, Hopeless, pause } from './support/eventually.ts'
import { NodeCluster } from './support/node-cluster.ts'
import { packageFolder } from './support/package-folder.ts'
import { removeScratchFolders, scratchFolder } from './support/scratch-folder.ts'

const example = (name: string): string =>
  readFileSync(join(packageFolder, `docs/examples/${name}.ts`), 'utf8')

const sources: Readonly<Record<string, string>> = {
  express: example('express'),
  fastify: example('fastify'),
  hono: example('hono'),
  nest: example('nest'),
  'nest-fastify': example('nest').replace(
    'NestFactory.create(App)',
    "NestFactory.create(App, new (await import('@nestjs/platform-fastify')).FastifyAdapter())",
  ),
}
const names = Object.keys(sources)

const agent = new http.Agent({ keepAlive: true })
const folder = scratchFolder('frameworks')
let cluster: NodeCluster
let althing: Althing
let gateway: string
let instances: Instance[]

interface Instance {
  readonly name: string
  readonly process: Child
}

/** Each gets a service and a queue of its own, so that no other example does its work. */
function writeExamples(): void {
  mkdirSync(join(folder, 'node_modules'))
  symlinkSync(packageFolder, join(folder, 'node_modules/althing'))
  for (const name of ['express', 'fastify', 'hono', '@hono', '@nestjs', 'reflect-metadata'])
    symlinkSync(join(packageFolder, 'node_modules', name), join(folder, 'node_modules', name))
  const compilerOptions = {
    target: ts.ScriptTarget.ES2022,
    module: ts.ModuleKind.ES2022,
    experimentalDecorators: true,
  }
  for (const [name, source] of Object.entries(sources)) {
    const own = source.replaceAll(/'(shop|orders)'(?!\)\n {2}@HttpCode)|orders(?=: \{\})/g, `'${name}'`)
    writeFileSync(join(folder, `${name}.mjs`), ts.transpileModule(own, { compilerOptions }).outputText)
  }
}

async function start(name: string): Promise<Instance> {
  const [port] = await reservePorts(1)
  const env = { ALTHING_URL: cluster.url, PORT: String(port) }
  const process = Child.script(join(folder, `${name}.mjs`), [], { env })
  await eventually(`${name} has registered`, async () => {
    if (!process.isRunning) throw new Hopeless(process.errors)
    return (await althing.discovery.instances(name)).some(({ address }) => address === `127.0.0.1:${port}`)
  })
  return { name, process }
}

beforeAll(async () => {
  writeExamples()
  cluster = await NodeCluster.create(3)
  for (const member of cluster.members) {
    member.servesHttp = false
    member.start()
  }
  await cluster.ready()
  althing = await open(cluster.url)
  instances = await Promise.all([...names, ...names].map(start))
  gateway = `127.0.0.1:${(await reservePorts(1))[0]}`
  const routes = join(folder, 'routes.json')
  writeFileSync(routes, JSON.stringify(names.map((name) => ({ service: name, host: `${name}.test` }))))
  await Child.command(['gateway', '--url', cluster.url, '--routes', routes, '--listen', gateway]).event({
    event: 'listening',
  })
  for (const name of names)
    await eventually(`${name} is ready`, async () => (await ask(name, 'GET /readyz')).status === 200)
})

afterAll(async () => {
  agent.destroy()
  await althing?.close()
  await killAllChildren()
  removeScratchFolders()
})

interface Answer {
  readonly status: number | undefined
  readonly headers: http.IncomingHttpHeaders
  readonly body: string
}

/** One request, never repeated. */
function ask(
  name: string,
  line: string,
  headers: http.OutgoingHttpHeaders = {},
  body?: object,
): Promise<Answer> {
  const [method, path] = line.split(' ')
  const all = { ...headers, host: `${name}.test`, ...(body && { 'content-type': 'application/json' }) }
  return new Promise((resolve, reject) => {
    const request = http.request(`http://${gateway}${path}`, { method, agent, headers: all }, (reply) => {
      reply
        .toArray()
        .then(
          (parts) => resolve({ status: reply.statusCode, headers: reply.headers, body: parts.join('') }),
          reject,
        )
    })
    request.on('error', reject).end(body && JSON.stringify(body))
  })
}

test.each(names)('the example of %s does what its page says', async (name) => {
  const product = await ask(name, 'GET /products/lamp')
  expect(JSON.parse(product.body)).toEqual({ id: 'lamp', euros: 20 })
  expect(product.headers['ratelimit-policy']).toBe('"default";q=1000;w=60')

  const headers = { 'x-user': name, 'idempotency-key': '1' }
  const order = (): Promise<Answer> => ask(name, 'POST /orders', headers, { id: name, item: 'lamp' })
  const { body } = await order()
  expect(await order()).toMatchObject({ status: 202, body, headers: { 'idempotent-replayed': 'true' } })
  await eventually('the job is done', () => althing.store.get(`receipts/${name}`))

  if (name.startsWith('nest')) return
  await eventually('the page is kept', async () => {
    const page = await ask(name, 'GET /news')
    return page.body === 'News' && page.headers['cache-status'] === 'althing; hit'
  })
})

/** Clients of one example. Two of them pay into the same account. */
class Load {
  readonly failures: string[] = []
  readonly orders: string[] = []
  readonly name: string
  requests = 0
  deposits = 0

  constructor(name: string) {
    this.name = name
  }

  async run(signal: AbortSignal): Promise<void> {
    const deposit = async (): Promise<void> => {
      if (await this.#ask(`POST /accounts/${this.name}/deposits`)) this.deposits++
    }
    const order = async (): Promise<void> => {
      const id = `${this.name}-${this.requests}`
      if (await this.#ask('POST /orders', { id, item: 'lamp' })) this.orders.push(id)
      await this.#ask(`GET /products/${this.requests % 50}`)
    }
    await Promise.all(
      [deposit, deposit, order].map(async (step) => {
        for (; !signal.aborted; await pause(20)) await step()
      }),
    )
  }

  /** Users change, so that both instances are asked and nobody reaches the limit. */
  async #ask(line: string, body?: { id: string; item: string }): Promise<boolean> {
    const user = `${this.name}-${this.requests++ % 20}`
    const headers = { 'x-user': user, ...(body && { 'idempotency-key': body.id }) }
    const answer = await ask(this.name, line, headers, body).catch((error) => ({
      status: 0,
      body: String(error),
    }))
    if (answer.status !== undefined && answer.status >= 200 && answer.status < 300) return true
    this.failures.push(`${this.name} ${line}: ${answer.status} ${answer.body}`)
    return false
  }
}

test('no request fails and no job is lost while all instances and all nodes restart', async () => {
  const ending = new AbortController()
  const loads = names.map((name) => new Load(name))
  const running = loads.map((load) => load.run(ending.signal))
  const goOn = async (): Promise<void> => {
    const before = loads.map(({ requests }) => requests)
    await eventually('more requests', () =>
      loads.every(({ requests }, at) => requests > (before[at] ?? 0) + 15),
    )
  }
  const endings = []
  try {
    for (const half of [instances.slice(0, names.length), instances.slice(names.length)]) {
      await goOn()
      for (const { process } of half) process.signal('SIGTERM')
      for (const { name, process } of half)
        endings.push({
          name,
          ...(await process.ending()),
          errors: process.log.filter(({ level }) => level === 50),
        })
      await Promise.all(half.map(({ name }) => start(name)))
    }
    for (const member of cluster.members) {
      await goOn()
      await member.stop()
      member.start()
      await member.ready()
    }
    await goOn()
  } finally {
    ending.abort()
    await Promise.all(running)
  }

  for (const { name, requests, orders, failures } of loads)
    console.log(`${name}: ${requests} requests, ${failures.length} failed, ${orders.length} jobs`)
  expect(loads.flatMap(({ failures }) => failures)).toEqual([])
  expect(endings).toEqual(instances.map(({ name }) => ({ name, code: 0, signal: null, errors: [] })))
  for (const { name, orders, deposits } of loads) {
    expect((await althing.store.get(`accounts/${name}`))?.value).toBe(deposits)
    await althing.queues.open(name).drained()
    const receipts = await Promise.all(orders.map((id) => althing.store.get(`receipts/${id}`)))
    expect(orders.filter((_, at) => receipts[at] === undefined)).toEqual([])
  }
})
