import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { afterAll, afterEach, expect, test } from 'vitest'
import { type Althing, open } from '../../src/index.ts'
import { PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { RedisServer, redisUnavailable } from '../engines/servers/redis-server.ts'
import { waitFor } from '../levels/wait-for.ts'
import { jobStorm } from './fire/job-storm.ts'
import { killAllChildren } from './support/child.ts'
import { NodeCluster } from './support/node-cluster.ts'
import { cachedRelease, type PreviousRelease } from './support/previous-release.ts'
import { removeScratchFolders } from './support/scratch-folder.ts'

afterEach(killAllChildren)
afterAll(removeScratchFolders)

const previous = '761f4cb5'
const importOf = async ({ entry }: PreviousRelease) =>
  (await import(pathToFileURL(entry).href)) as { open(url: string, options?: object): Promise<Althing> }
const node = async (script?: string) => ({
  url: (await NodeCluster.startInsecure(1, { script })).url,
  stop: async () => {},
})

const engines = [
  { name: 'Redis', unavailable: redisUnavailable(), start: () => RedisServer.start() },
  { name: 'PostgreSQL', unavailable: postgresUnavailable(), start: () => PostgresServer.start() },
  { name: 'a cluster', start: () => node() },
  { name: 'an old node', start: node },
]
const settings = { perKey: { concurrency: 1 }, backoff: { first: '5ms' } } as const

/** For a role that may use the schema of 0.1, but not change it. */
async function limitedUrl(server: PostgresServer): Promise<string> {
  await server.query(`create role app login password 'app'; grant usage on schema althing to app;
    grant select, insert, update, delete on all tables in schema althing to app`)
  return Object.assign(new URL(server.url), { username: 'app', password: 'app' }).href
}

/** Producers and workers of both releases on one queue. Each key has one producer, which numbers its jobs. */
class Traffic {
  readonly completed = { old: 0, new: 0 }
  readonly problems: string[] = []
  readonly #next = new Map<string, number>()
  readonly #held = new Set<string>()
  isOver = false

  async produce({ queues }: Althing, key: string) {
    const queue = queues.open<number>('orders')
    for (let n = 0; !this.isOver; n += 3) {
      const results: Promise<unknown>[] = []
      for (const data of [n, n + 1, n + 2]) results.push((await queue.add(data, { key })).result())
      expect(await Promise.all(results)).toEqual([n, n + 1, n + 2])
    }
  }

  work({ queues }: Althing, release: 'old' | 'new') {
    return queues.open<number>('orders', settings).process(
      async ({ key = '', data, attempt }) => {
        if (this.#held.has(key)) this.problems.push(`two workers hold ${key}`)
        if (data !== (this.#next.get(key) ?? 0)) this.problems.push(`job ${data} of ${key} is out of order`)
        this.#held.add(key)
        await sleep(release === 'old' ? 150 : 5)
        this.#held.delete(key)
        if (data % 4 === 0 && attempt === 1) throw new Error('once more')
        this.#next.set(key, data + 1)
        this.completed[release] += 1
        return data
      },
      { concurrency: 4 },
    )
  }
}

test.for(engines.flatMap((engine) => ['0.1', '0.7'].map((setting) => ({ ...engine, setting }))))(
  'on $name, 0.7 with the setting $setting shares a queue, and each job runs once, in order',
  { tags: 'long' },
  async (engine, { skip, onTestFinished }) => {
    if (engine.unavailable !== undefined) return skip(engine.unavailable)
    const release = await cachedRelease(previous)
    if ('missing' in release) return skip(release.missing)
    const { open: openOld } = await importOf(release)
    const server = await engine.start(release.command)
    onTestFinished(() => server.stop())
    const traffic = new Traffic()
    await using first = await openOld(server.url, { compatibility: engine.setting })
    await using upgraded = await open(server.url)
    traffic.work(first, 'old')
    const producers = ['a', 'b'].map((key) => traffic.produce(first, key))
    producers.push(...['c', 'd'].map((key) => traffic.produce(upgraded, key)))
    await waitFor(() => expect(traffic.completed.old).toBeGreaterThan(20))

    await using worker = await open(server.url)
    traffic.work(worker, 'new')
    const last = traffic.work(upgraded, 'new')
    await waitFor(() => expect(traffic.completed.new).toBeGreaterThan(30))
    await using restarted = await openOld(server.url, { compatibility: engine.setting })
    traffic.work(restarted, 'old')
    producers.push(traffic.produce(restarted, 'e'))
    await waitFor(() => expect(traffic.completed.new).toBeGreaterThan(80))
    // A rollback leaves only the old workers.
    await Promise.all([worker.drain(), last.drain()])
    const { old: before } = traffic.completed
    await waitFor(() => expect(traffic.completed.old).toBeGreaterThan(before + 20))
    traffic.isOver = true
    await Promise.all(producers)
    await Promise.all([first, upgraded].map(({ queues }) => queues.open('orders').drained()))
    expect(traffic.problems).toEqual([])
  },
)

test.for([
  ...engines.slice(0, 2),
  {
    name: 'PostgreSQL without its job tables',
    unavailable: postgresUnavailable(),
    start: () => PostgresServer.start(),
    isLimited: true,
  },
])(
  'on $name, a paused queue of 0.1 moves while 0.7 keeps adding to it',
  { tags: 'long' },
  async (engine, { skip, onTestFinished }) => {
    if (engine.unavailable !== undefined) return skip(engine.unavailable)
    const [oldest, release] = await Promise.all([cachedRelease('9de544b'), cachedRelease(previous)])
    if ('missing' in oldest) return skip(oldest.missing)
    if ('missing' in release) return skip(release.missing)
    const server = await engine.start(release.command)
    onTestFinished(() => server.stop())
    let added = 0
    {
      await using althing = await (await importOf(oldest)).open(server.url)
      const queue = althing.queues.open<number>('orders')
      await queue.pause()
      while (added < 60) await queue.add(added++, { key: 'a' })
    }
    const url = 'isLimited' in engine ? await limitedUrl(server as PostgresServer) : server.url
    await using producer = await (await importOf(release)).open(url, { compatibility: '0.7' })
    const add = async (count: number) => {
      for (let i = 0; i < count; i++) await producer.queues.open<number>('orders').add(added++, { key: 'a' })
    }
    await add(5)
    await using upgraded = await open(url)
    const [summaries] = await Promise.all([upgraded.queues.overview.list(), add(30)])
    expect(summaries).toMatchObject([{ name: 'orders', isPaused: true }])
    const ran: number[] = []
    const queue = upgraded.queues.open<number>('orders', settings)
    queue.process(({ data }) => ran.push(data), { concurrency: 4 })
    await Promise.all([queue.resume(), add(30)])
    await queue.drained()
    expect(ran).toEqual(Array.from({ length: added }, (_, i) => i))
  },
)

test('every job has its effect once while the nodes are killed and upgraded', { tags: 'long' }, async ({
  skip,
}) => {
  const release = await cachedRelease(previous)
  if ('missing' in release) return skip(release.missing)
  const cluster = await NodeCluster.startInsecure(3, { script: release.command })
  let upgraded = 0
  const killServer = async (): Promise<void> => {
    const member = cluster.member(++upgraded)
    await member.kill()
    member.start()
    await member.ready()
  }
  const report = await jobStorm(cluster.url, { jobs: 1_000, kills: 1, places: 2, killServer })
  expect({ ...report, upgraded }).toMatchObject({ lost: [], doubled: [], dead: 0, upgraded: 3 })
})
