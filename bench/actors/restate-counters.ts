import { existsSync, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { join, resolve } from 'node:path'
import { reservePorts } from '../../test/engines/servers/reserve-ports.ts'
import { ServerProcess, temporaryFolder } from '../../test/engines/servers/server-process.ts'
import { type CounterSide, note } from './counters.ts'
import { startHttpSide } from './http-side.ts'

const version = '1.8.1'
const installed = resolve('.cache/restate')
const program = join(
  installed,
  `node_modules/@restatedev/restate-server-${process.platform}-${process.arch}/bin/restate-server`,
)

/**
 * A virtual object, with a key for each message. Appends load state lazily, or each would receive the whole history.
 * Counters load it eagerly, which saves a round trip, and are measured before there are messages.
 */
const service = `
import { createServer } from 'node:http2'
import * as restate from '@restatedev/restate-sdk'

// The SDK uses this, and Node.js 20 lacks it.
Promise.withResolvers ??= () => {
  const parts = {}
  parts.promise = new Promise((resolve, reject) => Object.assign(parts, { resolve, reject }))
  return parts
}

const { exclusive, shared } = restate.handlers.object
const lazy = { enableLazyState: true }
const counters = restate.object({
  name: 'counters',
  options: { journalRetention: 0 },
  handlers: {
    get: shared(async (ctx) => (await ctx.get('counter'))?.count ?? 0),
    add: async (ctx) => {
      const count = ((await ctx.get('counter'))?.count ?? 0) + 1
      ctx.set('counter', { count, note: '${note}' })
      return count
    },
    append: exclusive(lazy, async (ctx, message) => {
      const length = (await ctx.get('length')) ?? 0
      ctx.set('message/' + length, message)
      ctx.set('length', length + 1)
      return 1
    }),
    length: shared(lazy, async (ctx) => (await ctx.get('length')) ?? 0),
  },
})
createServer(restate.createEndpointHandler({ services: [counters] })).listen(process.env.PORT, '127.0.0.1')`

const configOf = (data: string, [node, ingress, admin]: readonly number[]): string => `
base-dir = ${JSON.stringify(data)}
disable-telemetry = true
log-filter = "warn"
listen-mode = "tcp"
bind-ip = "127.0.0.1"
advertised-host = "127.0.0.1"
bind-address = "127.0.0.1:${node}"
default-num-partitions = ${availableParallelism()}
[ingress]
bind-address = "127.0.0.1:${ingress}"
[admin]
bind-address = "127.0.0.1:${admin}"
[log-server]
rocksdb-disable-wal-fsync = false
`

export function restateUnavailable(): string | undefined {
  return existsSync(program)
    ? undefined
    : `is not installed: npm install --ignore-scripts --prefix .cache/restate @restatedev/restate-server@${version} @restatedev/restate-sdk@1.17.2`
}

/** One Restate server that syncs its log, and the service in a Node.js process. */
export async function startRestateCounters(): Promise<CounterSide> {
  const folder = temporaryFolder('restate')
  const ports = await reservePorts(4)
  const [, ingress, admin, endpoint] = ports
  const config = join(folder.path, 'restate.toml')
  writeFileSync(config, configOf(join(folder.path, 'data'), ports))
  const env = { PORT: String(endpoint), RESTATE_LOGGING: 'ERROR', NODE_ENV: 'production', DO_NOT_TRACK: '1' }
  return await startHttpSide(`virtual objects on Restate ${version}, its log synced to this disk`, {
    address: `127.0.0.1:${ingress}`,
    processes: [
      new ServerProcess(program, ['--no-logo', '-c', config], { cwd: folder.path, env }),
      new ServerProcess(process.execPath, ['--input-type=module', '-e', service], { cwd: installed, env }),
    ],
    async prepare() {
      const reply = await fetch(`http://127.0.0.1:${admin}/deployments`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify({ uri: `http://127.0.0.1:${endpoint}` }),
      })
      const text = await reply.text()
      if (!reply.ok) throw new Error(`Restate refused the service: ${text}`)
    },
    cleanUp: folder.remove,
  })
}
