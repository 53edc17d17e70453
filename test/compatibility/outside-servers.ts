// Real servers that the recorder dumps and the tests load.
import type { OpenOptions } from 'althing'
import pg from 'pg'
import { EtcdServers, etcdUnavailable, quickElections } from '../engines/servers/etcd-servers.ts'
import { NatsServers, natsUnavailable } from '../engines/servers/nats-servers.ts'
import { PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { RedisServer, redisUnavailable } from '../engines/servers/redis-server.ts'
import { s3Login, S3Server, s3Unavailable } from '../engines/servers/s3-server.ts'
import { scratchFolder } from '../processes/support/scratch-folder.ts'
import { testMasterKey } from './contents.ts'
import { dumpEtcd, type EtcdDump, loadEtcd } from './dumps/etcd.ts'
import { dumpNats, loadNats } from './dumps/nats.ts'
import { dumpPostgres } from './dumps/postgres.ts'
import { dumpRedis, loadRedis, type RedisDump } from './dumps/redis.ts'
import { dumpS3, loadS3, type S3Dump } from './dumps/s3.ts'
import { fromGzippedJson, gzippedJson, packFolder, unpackFolder } from './stored-data.ts'
import { diariesIn } from './in-flight/actors.ts'
import { outboxIn, sqlWorkflowsIn } from './in-flight/outbox.ts'
import type { Scenarios } from './in-flight/scenarios.ts'

interface Server {
  readonly url: string
  readonly login?: typeof s3Login
  /** Further stores on this server, for actors. */
  readonly homes?: OpenOptions['homes']
  /** Scenarios that need this server. */
  readonly scenarios?: Scenarios
  dump(): Promise<Buffer>
  load(dump: Buffer): Promise<unknown>
  stop(): Promise<void>
}

export interface ServerKind {
  /** The reason why it cannot run on this machine. */
  readonly missing?: string | undefined
  start(): Promise<Server>
}

const etcd: ServerKind = {
  missing: etcdUnavailable(),
  async start() {
    const server = await EtcdServers.start({ members: 1, flags: quickElections })
    const address = server.addresses[0] as string
    return {
      url: `etcd://${address}`,
      dump: async () => gzippedJson(await dumpEtcd(address)),
      load: (dump) => loadEtcd(address, fromGzippedJson<EtcdDump>(dump)),
      stop: () => server.stop(),
    }
  },
}

const nats: ServerKind = {
  missing: natsUnavailable(),
  async start() {
    const server = await NatsServers.start({ members: 1 })
    return {
      url: `nats://${server.addresses[0]}/store?sync=always`,
      dump: () => dumpNats(server),
      load: (dump) => loadNats(server, dump),
      stop: () => server.stop(),
    }
  },
}

const postgres: ServerKind = {
  missing: postgresUnavailable(),
  async start() {
    const server = await PostgresServer.start()
    // The server may be killed before the last connection has closed.
    const pool = new pg.Pool({ connectionString: server.url }).on('error', () => {})
    return {
      url: server.url,
      scenarios: { outbox: outboxIn(pool), sqlWorkflows: sqlWorkflowsIn(pool) },
      dump: async () => gzippedJson(dumpPostgres(server.url)),
      load: (dump) => server.query(fromGzippedJson<string>(dump)),
      stop: () => pool.end().then(() => server.stop()),
    }
  },
}

const postgresWithHome: ServerKind = {
  ...postgres,
  async start() {
    const server = await postgres.start()
    return {
      ...server,
      homes: { second: `${server.url}?schema=second` },
      scenarios: { ...server.scenarios, actorHomes: diariesIn('spread', ['main', 'second']) },
    }
  },
}

const redis: ServerKind = {
  missing: redisUnavailable(),
  async start() {
    const server = await RedisServer.start()
    return {
      url: server.url,
      dump: async () => gzippedJson(await dumpRedis(server.url)),
      load: (dump) => loadRedis(server.url, fromGzippedJson<RedisDump>(dump)),
      stop: () => server.stop(),
    }
  },
}

const s3: ServerKind = {
  missing: s3Unavailable(),
  async start() {
    const server = await S3Server.start()
    return {
      url: server.url('recorded'),
      login: s3Login,
      dump: async () => gzippedJson(await dumpS3(server.sdk, 'recorded/')),
      load: (dump) => loadS3(server.sdk, fromGzippedJson<S3Dump>(dump)),
      stop: () => server.stop(),
    }
  },
}

const folder: ServerKind = {
  async start() {
    const path = scratchFolder('blobs')
    return {
      url: `file:${path}`,
      dump: async () => packFolder(path),
      load: async (dump) => unpackFolder(dump, path),
      stop: async () => {},
    }
  },
}

/** Without `log` or `blobs`, the store keeps its own topics or files. */
export type SetUp<Part> = { readonly store: Part; readonly log?: Part; readonly blobs?: Part }

export const setUps: Readonly<Record<string, SetUp<ServerKind>>> = {
  etcd: { store: etcd, log: redis, blobs: s3 },
  postgres: { store: postgres, log: nats, blobs: folder },
  redis: { store: redis, blobs: folder },
  nats: { store: nats, blobs: folder },
}

/** A release is recorded on each of these that it supports. */
export const recordedSetUps: typeof setUps = { ...setUps, 'postgres-alone': { store: postgresWithHome } }

/** Its runs are in tables. Up to 0.7, the other samples of PostgreSQL have them in keys. */
export const tableSetUps: typeof setUps = { 'postgres-tables': { store: postgres } }

/** Where release 0.7 was recorded under each of its settings, besides a folder. */
export const settingSetUps: typeof setUps = {
  'postgres-keys': { store: postgres },
  'postgres-tables': { store: postgres },
  redis: { store: redis, blobs: folder },
}

/** The engines that have their own layout for queues. */
export const queueSetUps: typeof setUps = {
  postgres: { store: postgres, blobs: folder },
  redis: { store: redis, blobs: folder },
}

/** Each of these stores a seal in its own way. */
export const movedStores = { folder, postgres, redis, nats }

/** One server promises less than several. */
export const singleServer: OpenOptions = {
  configKeys: [testMasterKey],
  accept: ['durable', 'lease-survives-failover', 'server-time'],
  timeout: '1m',
}

/** Starts empty servers, and stops them when `use` ends. */
export async function withServers(
  setUp: SetUp<ServerKind>,
  use: (servers: SetUp<Server>, options: OpenOptions) => Promise<void>,
): Promise<void> {
  const starting = Object.entries(setUp).map(async ([role, kind]) => [role, await kind.start()] as const)
  try {
    const servers = Object.fromEntries(await Promise.all(starting)) as SetUp<Server>
    const { store, log, blobs } = servers
    await use(servers, {
      ...singleServer,
      homes: store.homes,
      log: log?.url,
      blobs: blobs && { url: blobs.url, ...blobs.login },
    })
  } finally {
    await Promise.allSettled(starting.map(async (started) => (await started)[1].stop()))
  }
}
