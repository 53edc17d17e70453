import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join, resolve } from 'node:path'
import { reservePorts } from '../../test/engines/servers/reserve-ports.ts'
import { ServerProcess, temporaryFolder } from '../../test/engines/servers/server-process.ts'
import { type CounterSide, note } from './counters.ts'
import { startHttpSide } from './http-side.ts'

interface WorkerdPackage {
  /** The path of the program. */
  readonly default: string
  readonly version: string
  readonly compatibilityDate: string
}

const installed = resolve('.cache/workerd/node_modules/workerd')

const worker = `
import { DurableObject } from 'cloudflare:workers'

export class Counter extends DurableObject {
  counter = this.ctx.storage.kv.get('counter') ?? { count: 0 }
  table = this.ctx.storage.sql.exec('create table if not exists messages (body text)')
  append(message) {
    this.ctx.storage.sql.exec('insert into messages values (?)', JSON.stringify(message))
    return 1
  }
  length() {
    return this.ctx.storage.sql.exec('select count(*) as n from messages').one().n
  }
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
    const [id, method] = request.url.split('/').slice(-2)
    const input = method === 'append' ? await request.json() : undefined
    return Response.json(await counters.getByName(id)[method](input))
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
  return await startHttpSide(`Durable Objects on workerd ${workerd.version}, SQLite on this disk`, {
    address,
    processes: [new ServerProcess(workerd.default, ['serve', config])],
    cleanUp: folder.remove,
  })
}
