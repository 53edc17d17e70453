import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join, resolve } from 'node:path'
import { reservePorts } from '../../test/engines/servers/reserve-ports.ts'
import { eventually, ServerProcess, temporaryFolder } from '../../test/engines/servers/server-process.ts'
import { callEach, type Counted, type CounterSide, keepCalling, note } from './counters.ts'

interface WorkerdPackage {
  /** The path of the program. */
  readonly default: string
  readonly version: string
  readonly compatibilityDate: string
}

const installed = resolve('.cache/workerd/node_modules/workerd')

/** The callers run inside workerd, so that HTTP is not measured. */
const worker = `
import { DurableObject } from 'cloudflare:workers'

export class Counter extends DurableObject {
  counter = this.ctx.storage.kv.get('counter') ?? { count: 0 }
  get() {
    return this.counter.count
  }
  add() {
    this.counter = { count: this.counter.count + 1, note: '${note}' }
    this.ctx.storage.kv.put('counter', this.counter)
    return this.counter.count
  }
}

export default {
  async fetch(request, { counters }) {
    const { load, sum } = await request.json()
    const stubs = new Map()
    const call = (id, method) => {
      if (!stubs.has(id)) stubs.set(id, counters.getByName(id))
      return stubs.get(id)[method]()
    }
    return Response.json(load ? await (${keepCalling})(call, load) : await (${callEach})(call, 'get', sum))
  },
}`

const configOf = (address: string, data: string, date: string): string => `
using Workerd = import "/workerd/workerd.capnp";
const config :Workerd.Config = (
  services = [
    (name = "data", disk = (path = ${JSON.stringify(data)}, writable = true)),
    (name = "main", worker = (
      modules = [(name = "worker.js", esModule = embed "worker.js")],
      compatibilityDate = "${date}",
      durableObjectNamespaces = [(className = "Counter", uniqueKey = "counters", enableSql = true, preventEviction = true)],
      durableObjectStorage = (localDisk = "data"),
      bindings = [(name = "counters", durableObjectNamespace = "Counter")],
    )),
  ],
  sockets = [(name = "http", address = "${address}", http = (), service = "main")],
);`

export function workerdUnavailable(): string | undefined {
  return existsSync(installed)
    ? undefined
    : 'is not installed: npm install --prefix .cache/workerd workerd@1.20261117.1'
}

/** Cloudflare's Durable Objects on their open runtime, each with a database of its own on this disk. */
export async function startWorkerdCounters(): Promise<CounterSide> {
  const workerd = createRequire(import.meta.url)(installed) as WorkerdPackage
  const folder = temporaryFolder('workerd')
  const address = `127.0.0.1:${(await reservePorts(1))[0]}`
  const [config, data] = [join(folder.path, 'config.capnp'), join(folder.path, 'data')]
  mkdirSync(data)
  writeFileSync(join(folder.path, 'worker.js'), worker)
  writeFileSync(config, configOf(address, data, workerd.compatibilityDate))
  const server = new ServerProcess(workerd.default, ['serve', config])
  server.start()
  const ask = async <T>(question: object): Promise<T> => {
    const reply = await fetch(`http://${address}/`, { method: 'POST', body: JSON.stringify(question) })
    if (!reply.ok) throw new Error(`workerd answered ${reply.status}:\n${server.log}`)
    return (await reply.json()) as T
  }
  await eventually('workerd serves', 30_000, () => ask({ sum: 1 }))
  return {
    description: `Durable Objects on workerd ${workerd.version}, SQLite on this disk`,
    run: (load) => ask<Counted>({ load }),
    sum: (sum) => ask<number>({ sum }),
    stop: () => server.kill().then(folder.remove),
  }
}
