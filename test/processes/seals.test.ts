// After a move, the old place refuses the writes of this release and of the previous one, and stays readable.
import { join } from 'node:path'
import { type Althing, open } from 'althing'
import { Migration } from 'althing/migration'
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { EtcdServers, etcdUnavailable } from '../engines/servers/etcd-servers.ts'
import { NatsServers, natsUnavailable } from '../engines/servers/nats-servers.ts'
import { PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { RedisServer, redisUnavailable, syncsAlways } from '../engines/servers/redis-server.ts'
import { Child, killAllChildren } from './support/child.ts'
import { NodeCluster } from './support/node-cluster.ts'
import { importOfPrevious } from '../conformance/last-release.test-support.ts'
import { removeScratchFolders, scratchFolder } from './support/scratch-folder.ts'
import { dump, newDatabase, restore } from '../engines/restore/incidents.ts'
import { KafkaServers } from '../engines/servers/kafka-servers.ts'

afterAll(() => killAllChildren().then(removeScratchFolders))

const accept = ['durable', 'fencing', 'linearizable', 'lease-survives-failover', 'server-time'] as const
const options = { timeout: '1m', accept } as const
const settled = { ...options, compatibility: '0.7' } as const
const newFolder = () => `file:${join(scratchFolder('seals'), 'data')}`

async function urlOf(
  starting: Promise<{ url?: string; addresses?: readonly string[]; stop(): Promise<void> }>,
  scheme = '',
): Promise<string> {
  const server = await starting
  onTestFinished(() => server.stop())
  return server.url ?? `${scheme}://${server.addresses?.join()}`
}

const servers = [
  ['PostgreSQL', postgresUnavailable(), () => urlOf(PostgresServer.start())],
  ['Redis', redisUnavailable(), () => urlOf(RedisServer.start(syncsAlways))],
  ['Redis in memory', redisUnavailable(), () => urlOf(RedisServer.start({ appendonly: 'no' }))],
  ['a cluster', undefined, async () => (await NodeCluster.startInsecure(1)).url],
] as const
const others = [
  ['etcd', etcdUnavailable(), () => urlOf(EtcdServers.start({ members: 1 }), 'etcd')],
  ['NATS', natsUnavailable(), () => urlOf(NatsServers.start({ members: 1 }), 'nats')],
  ['a folder', undefined, async () => newFolder()],
] as const

/** The outcome of each kind of write that the engine has. */
async function write({ store, queues, topics, raw }: Althing, timeout = 60_000): Promise<string[]> {
  const writes = [
    store.put('a', 1),
    queues.open('q').add(1),
    raw.openLog && topics.open('t').publish(1, { timeout }),
    raw.openBlobs?.().then((blobs) => blobs.put('b', new Uint8Array(1)).finally(() => blobs.close())),
  ]
  const outcomes = writes.flatMap((each) => each?.then(() => 'written', String) ?? [])
  return [...new Set(await Promise.all(outcomes))]
}

async function run(...args: string[]): Promise<string> {
  const child = Child.command(args)
  expect((await child.ending()).code, child.errors).toBe(0)
  return child.lines.join('\n')
}

test.for([...servers, ...others])(
  '%s is sealed, and unsealed by a move back',
  async ([name, missing, start], { skip }) => {
    if (missing !== undefined) skip(missing)
    const url = await start()
    await using next = await open('memory:')
    const { world } = next
    await using first = await open(url, options)
    expect(await write(first)).toEqual(['written'])
    if (name === 'PostgreSQL') await first.topics.open('t').trim({ offsets: { 0: 1 } })
    await (
      await Migration.begin({ from: first.raw, to: next.raw, world, seal: "the 'new' $$ place" })
    ).cutOver()
    await first.close()
    await using late = await open(url, options)
    for (const outcome of await write(late)) expect(outcome).toContain("moved to the 'new' $$ place")
    await expect(late.store.delete('a')).rejects.toMatchObject({ code: 'permission-denied', outcome: 'none' })
    expect((await late.store.get('a'))?.value).toBe(1)
    expect(await write(next)).toEqual(['written'])
    const parts = {
      withoutBlobs: late.raw.openBlobs === undefined,
      withoutTopics: ['etcd', 'NATS'].includes(name),
    }
    await (await Migration.begin({ from: next.raw, to: late.raw, world, replace: true, ...parts })).cutOver()
    await late.close()
    await using back = await open(url, options)
    expect(await write(back)).toEqual(['written'])
  },
)

test.for(servers)(
  '%s refuses running and new processes of the previous release',
  { tags: 'long' },
  async ([, missing, start], { skip }) => {
    if (missing !== undefined) skip(missing)
    const previous = await importOfPrevious({ skip })
    const url = await start()
    const writeAnew = async (timeout?: number) => {
      await using althing = await previous.open(url, settled)
      return await write(althing, timeout)
    }
    await using running = await previous.open(url, { accept, compatibility: '0.7' })
    await using current = await open(url, options)
    expect(await write(running)).toEqual(['written'])
    await run('migrate', url, newFolder(), '--cut-over', '--seal')
    const outcomes = [await write(running, 3_000), await writeAnew(3_000).catch(String)].flat()
    for (const outcome of outcomes) expect(outcome).toMatch(/moved to file:/)
    for (const outcome of await write(current)) expect(outcome).toContain('moved to file:')
    await run('unseal', url)
    expect(await writeAnew()).toEqual(['written'])
  },
)

test.skipIf(postgresUnavailable())(
  'a dry run names lost guarantees, and a seal covers tables that did not exist',
  async () => {
    const url = await urlOf(PostgresServer.start())
    expect(await run('migrate', url, 'memory:', '--dry-run')).toMatch(
      /before they are on disk[^]*SQL transactions/,
    )
    await run('migrate', url, `${url.replace('@', ':hidden@')}?schema=next`, '--cut-over', '--seal')
    await using late = await open(url, options)
    for (const outcome of await write(late)) expect(outcome).toMatch(/moved to postgres:[^@]*schema=next/)
  },
)

/** With the key `kept`. */
async function restoredPostgres(): Promise<string> {
  const server = await PostgresServer.start()
  onTestFinished(() => server.stop())
  await using althing = await open(server.url, options)
  await althing.store.put('kept', 1)
  return restore(await newDatabase(server), dump(server.url))
}

async function tokenOf({ locks }: Althing): Promise<number> {
  await using lock = await locks.acquire('l')
  return lock.token
}

const lacksServers = [...servers, ...others].some(([, missing]) => missing !== undefined)
const keysOnly = { withoutTopics: true, withoutBlobs: true }

test.skipIf(lacksServers)(
  'a restored dump moves from engine to engine, and its tokens rise',
  { tags: 'long' },
  async () => {
    const [source, redis, cluster, etcd, nats] = await Promise.all([
      restoredPostgres(),
      servers[1][2](),
      servers[3][2](),
      others[0][2](),
      others[1][2](),
    ])
    let from = await open(source, options)
    onTestFinished(() => from.close())
    await using plain = await open(etcd, options)
    const move = { ...keysOnly, world: plain.world }
    await expect(Migration.plan({ ...move, from: from.raw, to: plain.raw })).rejects.toThrow(
      /etcdutl .* --bump-revision \d{11}/,
    )
    for (const url of [newFolder(), nats, cluster, `${cluster}?shards=s`, redis, `${source}?schema=next`]) {
      const token = await tokenOf(from)
      await using to = await open(url, options)
      const batches = to.raw.watch({ key: 'kept' })[Symbol.asyncIterator]()
      await batches.next()
      await (await Migration.begin({ ...move, from: from.raw, to: to.raw })).cutOver()
      expect(((await batches.next()).value as { revision: number }).revision, url).toBeGreaterThanOrEqual(
        token,
      )
      await Promise.all([from.close(), to.close()])
      from = await open(url, options)
      expect((await from.store.get('kept'))?.value, url).toBe(1)
      expect(await tokenOf(from), url).toBeGreaterThan(token)
      await from.queues.open('q').add(1)
    }
  },
)

/** The group's offset is past the old log's end, as after it has consumed from the new one. */
async function moveTopics(url: string, kafka?: string): Promise<void> {
  await using althing = await open(url, options)
  await althing.topics.open('t').publish(1)
  if (kafka !== undefined) await run('migrate', url, kafka, '--cut-over', '--replace')
  await althing.raw.txn({ then: [{ op: 'put', key: offsetKey, value: Buffer.from('{"offset":5}') }] })
  if (kafka !== undefined) return
  const value = Buffer.from('{"log":"moved to kafka:"}')
  await althing.raw.txn({ then: [{ op: 'put', key: '\u0001althing/migration-seal', value }] })
}

let kafkaServers: Promise<KafkaServers> | undefined
afterAll(async () => await (await kafkaServers)?.stop())

const offsetKey = '/althing/topics/t/groups/g/offsets/0'

async function expectGroupStops({ topics, raw }: Althing): Promise<void> {
  await expect(topics.open('t').consume('g')[Symbol.asyncIterator]().next()).rejects.toThrow(
    'moved to kafka:',
  )
  expect(Buffer.from((await raw.range({ key: offsetKey })).kvs[0]?.value ?? []).toString()).toBe(
    '{"offset":5}',
  )
}

test.for([servers[3], others[1], others[2]])(
  'a rollback without `log` leaves offsets alone on %s',
  async ([, missing, start], { skip }) => {
    if (missing !== undefined) skip(missing)
    const url = await start()
    await moveTopics(url)
    await using althing = await open(url, options)
    await expectGroupStops(althing)
  },
)

test.for([servers[0], servers[1], servers[3], others[1]])(
  'a rollback to the previous release without `log` is refused on %s',
  { tags: 'long' },
  async ([, missing, start], { skip }) => {
    if (missing !== undefined) skip(missing)
    const previous = await importOfPrevious({ skip })
    const url = await start()
    await moveTopics(url, (await (kafkaServers ??= KafkaServers.start())).url)
    await using althing = await previous.open(url, settled)
    await expect(althing.topics.open('t').publish(2, { timeout: 3_000 })).rejects.toThrow('moved to kafka:')
    await expectGroupStops(althing)
    await althing.close()
    await run('unseal', url)
    await using restarted = await previous.open(url, settled)
    const topic = restarted.topics.open('t')
    expect(await topic.publish(3)).toMatchObject({ offset: 1 })
    expect((await topic.consume('g')[Symbol.asyncIterator]().next()).value).toMatchObject({ data: 1 })
  },
)

test('config is set and read by command on a Redis that can lose writes', async ({ skip }) => {
  const missing = redisUnavailable()
  if (missing !== undefined) skip(missing)
  const url = await urlOf(RedisServer.start({ appendonly: 'no' }))
  await run('config', 'set', 'game', 'lives=3', '--url', url)
  expect(await run('config', 'get', 'game', 'lives', '--url', url)).toBe('3')
})
