import { open, type OpenOptions } from 'althing'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { KafkaServers, kafkaUnavailable } from '../engines/servers/kafka-servers.ts'
import { NatsServers, natsUnavailable } from '../engines/servers/nats-servers.ts'
import { PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { RedisServer, redisUnavailable } from '../engines/servers/redis-server.ts'
import { NodeCluster } from '../processes/support/node-cluster.ts'
import { removeScratchFolders, scratchFolder } from '../processes/support/scratch-folder.ts'

const refused = { code: 'conflict', details: { reason: 'diverged' } }
const aliasOf = (url: string) => url.replaceAll('127.0.0.1', 'localhost')
const logs = '/althing/topics/_writers/logs/'

describe.skipIf((postgresUnavailable() ?? redisUnavailable()) !== undefined)('a copy of a store', () => {
  let postgres: PostgresServer
  let count = 0
  beforeAll(async () => void (postgres = await PostgresServer.start()))
  afterAll(() => postgres.stop().then(removeScratchFolders))

  const connect = (name: string, options: OpenOptions) =>
    open(postgres.url.replace(/\w+$/, name), { ...options, timeout: '1m', accept: ['durable'] })

  async function database(template = 'template1'): Promise<string> {
    await postgres.query(`create database d${++count} template ${template}`)
    return `d${count}`
  }

  async function publish(name: string, log: string): Promise<unknown> {
    await using althing = await connect(name, { log })
    return (await althing.topics.open('orders', { partitions: 1 }).publish(1)).offset
  }

  async function started<Server extends { stop(): Promise<unknown> }>(starting: Promise<Server>) {
    const server = await starting
    onTestFinished(async () => void (await server.stop()))
    return server
  }

  /** The mark is written in the background, so the original publishes until its copies are refused. */
  async function ownerOf(log: string): Promise<string> {
    const original = await database()
    const attempt = async () => {
      await publish(original, log)
      await using copy = await connect(await database(original), { log: aliasOf(log) })
      return await copy.topics.list().catch((error: unknown) => error)
    }
    await expect.poll(attempt).toMatchObject(refused)
    return original
  }

  test("is refused the original's log on Redis under any name, and gets an empty or copied one", async () => {
    const redis = await started(RedisServer.start({ 'repl-diskless-sync-delay': '0' }))
    const original = await ownerOf(redis.url)
    const copy = await database(original)
    for (const offset of [0, 1]) expect(await publish(copy, `${redis.url}?prefix=own`)).toBe(offset)
    for (const url of [redis.url, aliasOf(redis.url)])
      await expect(publish(copy, url)).rejects.toMatchObject(refused)
    const replica = await started(RedisServer.replicaOf(redis))
    await replica.command('replicaof', 'no', 'one')
    expect(await publish(await database(original), replica.url)).toBe(await publish(original, redis.url))
    await redis.command('flushall')
    expect(await publish(await database(original), redis.url)).toBe(0)
  })

  test('is needed for a second log: the original may only use aliases and a replaced server', async () => {
    const [first, second] = [await started(RedisServer.start()), await started(RedisServer.start())]
    const store = await database()
    expect([await publish(store, first.url), await publish(store, aliasOf(first.url))]).toEqual([0, 1])
    await expect(publish(store, second.url)).rejects.toMatchObject({ details: { reason: 'wrong-log' } })
    await first.command('flushall')
    expect(await publish(store, aliasOf(first.url))).toBe(0)
  })

  test('heeds a stored mark, and the address that 0.4 noted for a log without one', async () => {
    const redis = await started(RedisServer.start())
    const copy = await database(await ownerOf(redis.url))
    await using beside = await open(redis.url)
    const { kvs } = await beside.raw.range({ key: `${logs}@note/`, end: `${logs}@note0` })
    const key = kvs[0]?.key as string
    const value = Buffer.from(JSON.stringify(`{"copy":"","names":["${aliasOf(redis.address)}"]}`))
    await beside.raw.txn({ then: [{ op: 'put', key, value }] })
    await expect(publish(copy, aliasOf(redis.url))).rejects.toMatchObject(refused)
    await beside.raw.txn({ then: [{ op: 'delete', key }] })
    await expect(publish(copy, redis.url)).rejects.toMatchObject(refused)
  })

  test.for([
    ['NATS', natsUnavailable(), () => NatsServers.start({ members: 1 }), 'nats'],
    ['Kafka', kafkaUnavailable(), () => KafkaServers.start(), 'kafka'],
    ['a cluster', undefined, () => NodeCluster.startInsecure(1), 'althing'],
  ] as const)(
    "is refused the original's log on %s under another name",
    { tags: 'long' },
    async ([, missing, start, scheme], { skip }) => {
      if (missing !== undefined) skip(missing)
      const server = await started<Awaited<ReturnType<typeof start>>>(start())
      const url = 'url' in server ? server.url : `${scheme}://${server.addresses[0]}`
      const original = await ownerOf(url)
      expect(await publish(original, aliasOf(url))).toBeGreaterThan(0)
      await using althing = await connect(original, {})
      const { kvs } = await althing.raw.range({ key: '/althing/topics/orders/log' })
      expect(Buffer.from(kvs[0]?.value ?? []).toString()).toMatch(/"server":".+","places":\[".+","localhost/)
    },
  )

  test('gets empty blob storage of its own', async () => {
    const write = async (name: string) => {
      await using althing = await connect(name, { blobs: `file:${scratchFolder('blobs')}` })
      await althing.files.write(`/${name}`, Buffer.alloc(1_000_000))
      const { length } = await althing.files.read(`/${name}`)
      await althing.files.remove(`/${name}`)
      return length
    }
    const original = await database()
    expect([await write(original), await write(await database(original))]).toEqual([1e6, 1e6])
  })
})
