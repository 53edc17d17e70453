import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { isEligible, type ServiceInstance } from '../../../src/coordination/discovery/discovery-types.ts'
import type { Althing } from '../../../src/node/althing.ts'
import { reservePorts } from '../../../test/engines/servers/reserve-ports.ts'
import { eventually, ServerProcess, temporaryFolder } from '../../../test/engines/servers/server-process.ts'
import { BenchProcess } from '../../scale/bench-process.ts'
import type { GatewayCalls } from './our-gateway.ts'

export interface RunningGateway {
  readonly address: string
  close(): Promise<void>
}

export interface GatewayKind {
  readonly name: string
  /** Before the instances of the service `shop`. */
  open(althing: Althing, url: string): Promise<RunningGateway>
}

export const ourGateway: GatewayKind = {
  name: 'althing',
  open: async (_, url) => {
    const gateway = new BenchProcess<GatewayCalls>(new URL('./our-gateway.js', import.meta.url))
    const address = await gateway.ask('open', { url })
    return { address, close: async () => gateway.kill() }
  },
}

/**
 * nginx with its defaults (round robin, another server after a failure, 10 s without one that failed) and a list of the instances that are up, which is
 * written and loaded anew at each change, as consul-template does it.
 */
export const plainGateway: GatewayKind = {
  name: 'nginx, round robin',
  open: async (althing) => {
    const folder = temporaryFolder('nginx')
    const [port] = await reservePorts(1)
    const address = `127.0.0.1:${port}`
    const file = join(folder.path, 'nginx.conf')
    const live = althing.discovery.watch('shop')
    await live.ready
    const write = (instances: readonly ServiceInstance[]): void =>
      writeFileSync(file, configuration(folder.path, address, instances.filter(isEligible)))
    write(live.current.instances)
    const server = new ServerProcess('nginx', ['-c', file, '-e', 'stderr'])
    server.start()
    await eventually(`nginx answers (it must be installed): ${server.log}`, 10_000, () =>
      fetch(`http://${address}/`),
    )
    let isFirst = true
    const stop = live.subscribe(({ instances }) => {
      if (!isFirst && instances.some(isEligible)) {
        write(instances)
        if (server.pid !== undefined) process.kill(server.pid, 'SIGHUP')
      }
      isFirst = false
    })
    return {
      address,
      close: async () => {
        stop()
        live.close()
        if (server.pid !== undefined) process.kill(server.pid, 'SIGTERM')
        await eventually('nginx ends', 10_000, async () => {
          if (server.isRunning) throw new Error('it runs')
        })
        folder.remove()
      },
    }
  },
}

function configuration(folder: string, address: string, instances: readonly ServiceInstance[]): string {
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi']
  return `daemon off;
worker_processes 1;
pid ${folder}/pid;
error_log stderr crit;
events { worker_connections 4096; }
http {
  access_log off;
  ${temporary.map((name) => `${name}_temp_path ${folder}/${name};`).join('\n  ')}
  map $http_upgrade $connection_upgrade { default upgrade; '' ''; }
  upstream shop {
    ${instances.map((instance) => `server ${instance.address};`).join('\n    ')}
    keepalive 64;
  }
  server {
    listen ${address};
    location / {
      proxy_pass http://shop;
      proxy_http_version 1.1;
      proxy_set_header Upgrade $http_upgrade;
      proxy_set_header Connection $connection_upgrade;
    }
  }
}
`
}
