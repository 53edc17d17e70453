import { existsSync, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { join, resolve } from 'node:path'
import { reservePorts } from '../../test/engines/servers/reserve-ports.ts'
import { ServerProcess, temporaryFolder } from '../../test/engines/servers/server-process.ts'
import type { HttpServers } from '../http-servers.ts'

export const restateVersion = '1.8.1'
const installed = resolve('.cache/restate')
const program = join(
  installed,
  `node_modules/@restatedev/restate-server-${process.platform}-${process.arch}/bin/restate-server`,
)

const programOf = (service: string): string => `
import { createServer } from 'node:http2'
import * as restate from '@restatedev/restate-sdk'

createServer(restate.createEndpointHandler({ services: [${service}] })).listen(process.env.PORT, '127.0.0.1')`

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
    : `is not installed: npm install --ignore-scripts --prefix .cache/restate @restatedev/restate-server@${restateVersion} @restatedev/restate-sdk@1.17.2`
}

/** One Restate server that syncs its log, and a Node.js process with the service, which is given as an expression. */
export async function restateServers(service: string): Promise<HttpServers> {
  const folder = temporaryFolder('restate')
  const ports = await reservePorts(4)
  const [, ingress, admin, endpoint] = ports
  const config = join(folder.path, 'restate.toml')
  writeFileSync(config, configOf(join(folder.path, 'data'), ports))
  const env = { PORT: String(endpoint), RESTATE_LOGGING: 'ERROR', NODE_ENV: 'production', DO_NOT_TRACK: '1' }
  return {
    address: `127.0.0.1:${ingress}`,
    processes: [
      new ServerProcess(program, ['--no-logo', '-c', config], { cwd: folder.path, env }),
      new ServerProcess(process.execPath, ['--input-type=module', '-e', programOf(service)], {
        cwd: installed,
        env,
      }),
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
  }
}
