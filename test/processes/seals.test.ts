// After a move, the old place refuses the writes of this release and of 0.3, and stays readable.
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { type Althing, open } from 'althing'
import { Migration } from 'althing/migration'
import { Redis } from 'ioredis'
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { EtcdServers, etcdUnavailable } from '../engines/servers/etcd-servers.ts'
import { NatsServers, natsUnavailable } from '../engines/servers/nats-servers.ts'
import { PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { RedisServer, redisUnavailable, syncsAlways } from '../engines/servers/redis-server.ts'
import { reservePorts } from '../engines/servers/reserve-ports.ts'
import { Child, killAllChildren } from './support/child.ts'
import { NodeCluster } from './support/node-cluster.ts'
import { buildPreviousRelease } from './support/previous-release.ts'
import { removeScratchFolders, scratchFolder } from './support/scratch-folder.ts'

afterAll(() => killAllChildren().then(removeScratchFolders))

const accept = ['durable', 'fencing', 'linearizable', 'lease-survives-failover', 'server-time'] as const
const options = { timeout: '1m', accept } as const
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
async function write({ store, queues, topics, raw }: Althing, timeoutMs = 60_000): Promise<string[]> {
  const writes = [
    store.put('a', 1),
    queues.open('q').add(1),
    raw.openLog && topics.topic('t').publish(1, { timeoutMs }),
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
  '%s refuses running and new processes of 0.3',
  { tags: 'long' },
  async ([, missing, start], { skip }) => {
    if (missing !== undefined) skip(missing)
    const release = await buildPreviousRelease(scratchFolder('release'), '90648135')
    if ('missing' in release) return skip(release.missing)
    const previous = (await import(pathToFileURL(release.entry).href)) as { open: typeof open }
    const url = await start()
    const writeAnew = async (timeoutMs?: number) => {
      await using althing = await previous.open(url, options)
      return await write(althing, timeoutMs)
    }
    await using running = await previous.open(url, { accept })
    await using current = await open(url, options)
    expect(await write(running)).toEqual(['written'])
    await run('migrate', url, newFolder(), '--cut-over', '--seal')
    const outcomes = [await write(running, 3_000), await writeAnew(3_000).catch(String)].flat()
    for (const outcome of outcomes)
      expect(outcome).toMatch(url.startsWith('redis') ? /Error/ : /moved to file:/)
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

const gap = 20_000_000_000

async function skippedRedis(): Promise<string> {
  const redis = await urlOf(RedisServer.start(syncsAlways))
  await (await open(redis)).close()
  const client = new Redis(redis)
  await client.hset('{althing}:meta', { revision: gap, compacted: gap, purged: gap })
  client.disconnect()
  return redis
}

test('a store whose revision has skipped ahead moves to Redis, and on to PostgreSQL', async ({ skip }) => {
  const missing = postgresUnavailable() ?? redisUnavailable()
  if (missing !== undefined) skip(missing)
  const redis = await skippedRedis()
  await using first = await open(redis, options)
  await using second = await open(`${redis}?prefix=second`, options)
  await using third = await open(await urlOf(PostgresServer.start()), options)
  await first.store.put('kept', 1)
  for (const [from, to] of [
    [first, second],
    [second, third],
  ] as const) {
    const watch = to.raw.watch({ key: 'kept' })
    const batches = watch[Symbol.asyncIterator]()
    await batches.next()
    const report = await (await Migration.begin({ from: from.raw, to: to.raw, world: to.world })).cutOver()
    expect(report.newRevision).toBeGreaterThan(Math.max(gap, report.revision))
    expect(((await batches.next()).value as { revision: number }).revision).toBeGreaterThanOrEqual(gap)
    watch.close()
    expect((await to.store.get('kept'))?.value).toBe(1)
    expect(await write(to)).toEqual(['written'])
  }
})

test('a cluster takes a store that has skipped ahead, once it is restored with a bump', async ({ skip }) => {
  const missing = redisUnavailable()
  if (missing !== undefined) skip(missing)
  const [source, folder] = [await skippedRedis(), scratchFolder('bump')]
  await run('put', 'kept', 'yes', '--url', source)
  const empty = await urlOf(NodeCluster.startInsecure(1))
  await using from = await open(source, options)
  await using to = await open(empty, options)
  await expect(Migration.begin({ from: from.raw, to: to.raw, world: to.world })).rejects.toThrow(
    '--bump-revision 2000000000',
  )
  const [file, ports] = [join(folder, 'empty.backup'), await reservePorts(2)]
  await run('backup', file, '--url', empty)
  const flags = ['--members', `1=127.0.0.1:${ports[0]}`, '--bump-revision', `${gap}`, '--json']
  const { clusterId } = JSON.parse(await run('restore', file, '--data', folder, ...flags))
  const bumped = await NodeCluster.create(1, { cluster: clusterId, folder, ports })
  onTestFinished(() => bumped.stop())
  for (const member of bumped.members) member.start()
  await bumped.ready()
  await using last = await open(bumped.url, options)
  await (await Migration.begin({ from: from.raw, to: last.raw, world: to.world })).cutOver()
  expect(await run('get', 'kept', '--url', bumped.url)).toBe('yes')
  expect(await write(last)).toEqual(['written'])
})

test('config is set and read by command on a Redis that can lose writes', async ({ skip }) => {
  const missing = redisUnavailable()
  if (missing !== undefined) skip(missing)
  const url = await urlOf(RedisServer.start({ appendonly: 'no' }))
  await run('config', 'set', 'game', 'lives=3', '--url', url)
  expect(await run('config', 'get', 'game', 'lives', '--url', url)).toBe('3')
})
