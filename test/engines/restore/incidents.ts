// What operators do to servers. Each incident is prepared at the point that its copy goes back to, and then strikes.
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { vi } from 'vitest'
import { openOwnBlobs } from '../../../src/blocks/files/adapters/paired-blobs.ts'
import { waitTimeoutMs } from '../../levels/level.ts'
import { binaryFolder, PostgresServer, urlAt } from '../servers/postgres-server.ts'
import { RedisServer, syncsAlways } from '../servers/redis-server.ts'
import { s3Login, type S3Server } from '../servers/s3-server.ts'
import { TcpProxy } from '../servers/tcp-proxy.ts'

export type Incident = 'failover' | 'dump' | 'recovery' | 'replication' | 'drop'
export type Undo = (step: () => Promise<void>) => void

export interface Part {
  readonly url: string
  /** The function that it returns strikes, and resolves with the part's new URL. */
  prepare(incident: Incident): Promise<() => Promise<string>>
}

let databases = 0

export async function newDatabase(server: PostgresServer): Promise<string> {
  const name = `db${++databases}`
  await server.query(`create database ${name}`)
  return `postgres://postgres@${server.address}/${name}`
}

export function dump(url: string, ...flags: readonly string[]): Buffer {
  return execFileSync(join(binaryFolder() as string, 'pg_dump'), ['-Fc', ...flags, url], {
    maxBuffer: 2 ** 26,
  })
}

export function restore(url: string, input: Buffer, ...flags: readonly string[]): string {
  execFileSync(join(binaryFolder() as string, 'pg_restore'), ['-d', url, ...flags], { input, stdio: 'pipe' })
  return url
}

const until = (server: PostgresServer, condition: string) =>
  vi.waitUntil(async () => (await server.query(`select where ${condition}`)).length > 0, {
    timeout: waitTimeoutMs,
    interval: 200,
  })

export async function postgresPart(undo: Undo, listsHosts = false): Promise<Part> {
  const kept = (started: PostgresServer) => (undo(() => started.stop()), started)
  const server = kept(await PostgresServer.start({ wal_level: 'logical' }))
  const proxy = await TcpProxy.start(server.address)
  undo(() => proxy.close())
  // In a list, the primary's own address dies with it. The last one follows the primary, for clients that take no list.
  const url = urlAt(listsHosts ? `${server.address},${proxy.address}` : proxy.address)
  const incidents: Record<Incident, () => ReturnType<Part['prepare']>> = {
    async failover() {
      const standby = kept(await server.standby())
      await standby.set('primary_conninfo', '')
      await until(server, 'not exists (table pg_stat_replication)')
      return async () => {
        await standby.query('select pg_promote()')
        proxy.target = standby.address
        await server.kill()
        return url
      }
    },
    async dump() {
      const saved = dump(server.url)
      return async () => restore(await newDatabase(server), saved)
    },
    async recovery() {
      const copy = kept(
        await server.standby({ recovery_target_name: 'before', recovery_target_action: 'promote' }),
      )
      await server.query(`select pg_create_restore_point('before'), pg_switch_wal()`)
      return () => until(copy, 'not pg_is_in_recovery()').then(() => copy.url)
    },
    async replication() {
      const copy = kept(await PostgresServer.start({ wal_retrieve_retry_interval: '100ms' }))
      restore(copy.url, dump(server.url, '--schema-only'))
      await server.query('create publication everything for all tables')
      await copy.query(`create subscription move connection '${server.url}' publication everything`)
      await until(copy, `not exists (select from pg_subscription_rel where srsubstate <> 'r')`)
      return async () => {
        const [now] = await server.query('select pg_current_wal_lsn() as lsn')
        await until(server, `(select replay_lsn from pg_stat_replication) >= '${String(now?.['lsn'])}'`)
        await copy.query('drop subscription move')
        return copy.url
      }
    },
    drop: async () => () =>
      server.query('drop schema althing, public cascade; create schema public').then(() => url),
  }
  return { url, prepare: (incident) => incidents[incident]() }
}

export async function redisPart(undo: Undo): Promise<Part> {
  const server = await RedisServer.start({ ...syncsAlways, 'repl-diskless-sync-delay': '0' })
  const proxy = await TcpProxy.start(server.address)
  undo(() => proxy.close().then(() => server.stop()))
  const url = `redis://${proxy.address}`
  return {
    url,
    async prepare(incident) {
      if (incident === 'drop') return () => server.command('flushall').then(() => url)
      // A new replica loads an RDB dump.
      const copy = await RedisServer.replicaOf(server)
      undo(() => copy.stop())
      await copy.command('replicaof', 'no', 'one')
      return async () => {
        if (incident !== 'failover') return copy.url
        proxy.target = copy.address
        await server.kill()
        return url
      }
    },
  }
}

async function loseNewer(url: string, copyUrl: string): Promise<string> {
  const [live, copy] = [await openOwnBlobs(url, s3Login), await openOwnBlobs(copyUrl, s3Login)]
  const kept = new Set((await copy.list()).blobs.map(({ key }) => key))
  for (const { key } of (await live.list()).blobs) if (!kept.has(key)) await live.delete(key)
  await Promise.all([live.close(), copy.close()])
  return url
}

export function bucketPart(server: S3Server, name: string): Part {
  const [url, copyUrl] = [server.url(name), server.url(`${name}-copy`)]
  return {
    url,
    async prepare(incident) {
      const [from, to] = [await openOwnBlobs(url, s3Login), await openOwnBlobs(copyUrl, s3Login)]
      if (incident !== 'drop')
        for (const { key } of (await from.list()).blobs) await to.put(key, (await from.get(key)).body)
      await Promise.all([from.close(), to.close()])
      return async () => (incident === 'failover' ? loseNewer(url, copyUrl) : copyUrl)
    },
  }
}
