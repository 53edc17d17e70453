import { appendFileSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { commonSettings, withKafka } from '../engines/servers/kafka-servers.ts'
import { binaryFolder, runAs } from '../engines/servers/postgres-server.ts'
import { commandOf, s3Bucket, s3Login } from '../engines/servers/s3-server.ts'
import { type Backend, serve } from './backend.ts'
import type { Environment, Host } from './host.ts'

interface Servers {
  readonly hosts: readonly string[]
  readonly env: Environment
  prepare?(host: Host, folder: string, name: string): unknown
  start(host: Host, name: string, folder: string): Promise<unknown>
}

function backendOf(servers: Servers): Backend {
  const start: Backend['start'] = (network, name) => servers.start(network.host(name), name, network.folder)
  return {
    hosts: servers.hosts,
    start,
    async install(network) {
      for (const name of servers.hosts) await servers.prepare?.(network.host(name), network.folder, name)
      await Promise.all(servers.hosts.map((name) => start(network, name)))
      return servers.env
    },
  }
}

const words = (line: string): string[] => line.split(/\s+/)

const asPostgres = (program: string, data: string, flags: string): string[] => [
  ...words('setpriv --reuid postgres --regid postgres --init-groups'),
  path.join(binaryFolder() ?? '', program),
  ...words(`-D ${data} ${flags}`),
]

export const postgresUrl = (host: string): string => `postgres://postgres@${host}:5432/postgres`

/** Independent servers. The first is the store. */
export const postgresOn = (hosts: readonly [string, ...string[]]): Backend =>
  backendOf({
    hosts,
    env: { ALTHING_URL: postgresUrl(hosts[0]) },
    async prepare(host, folder, name) {
      const data = path.join(folder, name)
      mkdirSync(data)
      runAs(data)
      await host.run(asPostgres('initdb', name, '--auth trust --encoding UTF8 --no-sync'))
      appendFileSync(path.join(data, 'pg_hba.conf'), 'host all all samenet trust\n')
    },
    start(host, name, folder) {
      // The new host numbers its processes from 1 again.
      rmSync(path.join(folder, name, 'postmaster.pid'), { force: true })
      const flags = '-h * --unix_socket_directories= --dynamic_shared_memory_type=sysv'
      return serve(host, 5432, asPostgres('postgres', name, flags))
    },
  })

export const postgres = postgresOn(['postgres'])

export const redis = backendOf({
  hosts: ['redis'],
  env: { ALTHING_URL: 'redis://redis:6379' },
  start: (host) =>
    serve(host, 6379, words('redis-server --appendonly yes --appendfsync always --protected-mode no')),
})

export const nats = backendOf({
  hosts: ['nats'],
  env: { ALTHING_URL: 'nats://nats:4222' },
  start: (host) => serve(host, 4222, words('nats-server --jetstream --store_dir nats')),
})

export function etcd(size: number): Backend {
  const hosts = Array.from({ length: size }, (_, i) => `etcd${i + 1}`)
  const command = (name: string): string => `etcd --name ${name}
    --initial-cluster ${hosts.map((each) => `${each}=http://${each}:2380`).join()}
    --listen-peer-urls http://0.0.0.0:2380 --initial-advertise-peer-urls http://${name}:2380
    --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://${name}:2379`
  return backendOf({
    hosts,
    env: { ALTHING_URL: `etcd://${hosts.map((name) => `${name}:2379`).join()}` },
    start: (host, name) => serve(host, 2379, words(command(name))),
  })
}

export const kafka = backendOf({
  hosts: ['kafka'],
  env: { ALTHING_LOG_URL: 'kafka://kafka:9092' },
  async prepare(host, folder) {
    const settings = Object.entries({
      ...commonSettings(1),
      'node.id': 0,
      'log.dirs': 'kafka',
      listeners: 'PLAINTEXT://kafka:9092,CONTROLLER://localhost:9093',
      'inter.broker.listener.name': 'PLAINTEXT',
      'controller.quorum.voters': '0@localhost:9093',
      // A restarted broker waits for its old session to end.
      'broker.session.timeout.ms': 9_000,
    })
    writeFileSync(path.join(folder, 'kafka.properties'), settings.map((each) => each.join('=')).join('\n'))
    const format = words('format -t YWx0aGluZy1pbi10ZXN0cw -c kafka.properties')
    await host.run(['java', ...withKafka('kafka.tools.StorageTool', ...format)])
  },
  start: (host) => serve(host, 9092, ['java', ...withKafka('kafka.Kafka', 'kafka.properties')]),
})

export const minio = backendOf({
  hosts: ['minio'],
  env: {
    ALTHING_BLOBS_URL: `s3://${s3Bucket}/app?endpoint=http://minio:9000`,
    AWS_ACCESS_KEY_ID: s3Login.user,
    AWS_SECRET_ACCESS_KEY: s3Login.password,
    AWS_EC2_METADATA_DISABLED: 'true',
  },
  prepare: (_, folder) => mkdirSync(path.join(folder, 'minio', s3Bucket), { recursive: true }),
  start: (host) =>
    serve(host, 9000, [commandOf('minio'), 'server', 'minio'], {
      MINIO_ROOT_USER: s3Login.user,
      MINIO_ROOT_PASSWORD: s3Login.password,
      MINIO_UPDATE: 'off',
      MINIO_BROWSER: 'off',
    }),
})
