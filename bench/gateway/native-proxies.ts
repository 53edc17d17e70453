import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import path from 'node:path'
import { reservePorts } from '../../test/engines/servers/reserve-ports.ts'
import { isOnPath } from '../../test/engines/servers/is-on-path.ts'
import { eventually, ServerProcess, temporaryFolder } from '../../test/engines/servers/server-process.ts'
import type { RunningProxy } from './proxies.ts'

interface NativeProxy {
  readonly command: string
  args(folder: string, file: string): readonly string[]
  configuration(folder: string, port: number, upstreams: readonly string[]): string
}

/** Each in one process with one thread, as the proxies of Node.js are. */
const nativeProxies = {
  nginx: {
    command: 'nginx',
    args: (folder, file) => ['-p', folder, '-c', file],
    configuration: (folder, port, upstreams) => `
daemon off;
master_process off;
worker_rlimit_nofile 8192;
pid ${folder}/nginx.pid;
error_log stderr error;
events { worker_connections 4096; }
http {
  access_log off;
  client_body_temp_path ${folder}/body;
  proxy_temp_path ${folder}/proxy;
  fastcgi_temp_path ${folder}/fastcgi;
  uwsgi_temp_path ${folder}/uwsgi;
  scgi_temp_path ${folder}/scgi;
  keepalive_requests 1000000000;
  map $http_upgrade $connection_upgrade { default upgrade; '' ''; }
  upstream service {
    ${upstreams.map((address) => `server ${address};`).join(' ')}
    keepalive 256;
    keepalive_requests 1000000000;
  }
  server {
    listen 127.0.0.1:${port} backlog=4096;
    location / {
      proxy_pass http://service;
      proxy_http_version 1.1;
      proxy_set_header Host $host;
      proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
      proxy_set_header Upgrade $http_upgrade;
      proxy_set_header Connection $connection_upgrade;
    }
  }
}
`,
  },
  haproxy: {
    command: 'haproxy',
    args: (_, file) => ['-db', '-f', file],
    configuration: (_, port, upstreams) => `
global
  nbthread 1
  maxconn 4096
defaults
  mode http
  option forwardfor
  option redispatch
  retries 2
  http-reuse always
  timeout connect 2s
  timeout client 60s
  timeout server 60s
  timeout tunnel 300s
frontend clients
  bind 127.0.0.1:${port} backlog 4096
  default_backend service
backend service
  balance roundrobin
${upstreams.map((address, i) => `  server n${i} ${address}`).join('\n')}
`,
  },
} as const satisfies Readonly<Record<string, NativeProxy>>

export type NativeProxyName = keyof typeof nativeProxies
export const nativeProxyNames = Object.keys(nativeProxies) as NativeProxyName[]

/** `undefined` where the program is not installed. */
export async function startNativeProxy(
  name: NativeProxyName,
  upstreams: readonly string[],
): Promise<RunningProxy | undefined> {
  const { command, args, configuration } = nativeProxies[name]
  if (!isOnPath(command)) return undefined
  const folder = temporaryFolder(name)
  const [port] = (await reservePorts(1)) as [number]
  const file = path.join(folder.path, 'configuration')
  writeFileSync(file, configuration(folder.path, port, upstreams))
  const server = new ServerProcess(command, args(folder.path, file))
  server.start()
  const stop = async (): Promise<void> => {
    await server.kill()
    folder.remove()
  }
  try {
    await eventually(`${name} starts`, 20_000, async () => {
      if (!server.isRunning) throw new Error(`it ended:\n${server.log}`)
      const socket = connect(port, '127.0.0.1')
      await once(socket, 'connect')
      socket.destroy()
    })
  } catch (error) {
    await stop()
    throw error
  }
  return { name, address: `127.0.0.1:${port}`, pids: [server.pid as number], stop }
}
