// Known outages and starts without the store, on real servers.
import { setTimeout as sleep } from 'node:timers/promises'
import { type Althing, type OpenOptions, open } from 'althing'
import { Redis } from 'ioredis'
import { describe, expect, onTestFinished, test } from 'vitest'
import { healthOf } from '../../src/core/contracts/store-health.ts'
import { blockCalls, verdictOf } from '../engines/block-calls.ts'
import { EtcdServers, etcdUnavailable } from '../engines/servers/etcd-servers.ts'
import { NatsServers, natsUnavailable } from '../engines/servers/nats-servers.ts'
import { PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { RedisServer, redisUnavailable } from '../engines/servers/redis-server.ts'
import { startSentinel } from '../engines/servers/redis-set-ups.ts'
import { waitTimeoutMs } from '../levels/level.ts'

const patience = { timeout: waitTimeoutMs, interval: 100 }
const accept = ['durable', 'fencing', 'lease-survives-failover', 'linearizable'] as const

interface Server {
  readonly url: string
  kill(member: number): Promise<void>
  restart(member: number): Promise<void>
  stop(): Promise<void>
}

const engines: readonly {
  name: string
  missing: string | undefined
  tags: string[]
  start(): Promise<Server>
}[] = [
  { name: 'PostgreSQL', missing: postgresUnavailable(), tags: [], start: () => PostgresServer.start() },
  { name: 'Redis', missing: redisUnavailable(), tags: [], start: () => RedisServer.start() },
  {
    name: 'etcd',
    missing: etcdUnavailable(),
    tags: ['long'],
    start: () =>
      EtcdServers.start({ members: 1 }).then((all) =>
        Object.assign(all, { url: `etcd://${all.addresses[0]}` }),
      ),
  },
  {
    name: 'NATS',
    missing: natsUnavailable(),
    tags: ['long'],
    start: () =>
      NatsServers.start({ members: 1 }).then((all) =>
        Object.assign(all, { url: `nats://${all.addresses[0]}` }),
      ),
  },
]

async function started<Own extends Pick<Server, 'stop'>>(starting: Promise<Own>): Promise<Own> {
  const server = await starting
  onTestFinished(() => server.stop())
  return server
}

async function opened(target: Parameters<typeof open>[0], options: OpenOptions = {}) {
  const lines: string[] = []
  const log = (level: string, message: string) => void (level === 'warn' && lines.push(message))
  const althing = await open(target, { logger: { log }, ...options })
  onTestFinished(() => althing.close())
  return { althing, lines }
}

function untilState(althing: Althing, state: string): Promise<void> {
  return expect.poll(() => healthOf(althing.raw).state, patience).toBe(state)
}

/** A busy machine may fail a round by itself. */
async function untilAll(calls: ReturnType<typeof blockCalls>, verdicts: object): Promise<void> {
  await expect.poll(() => calls.each(`id-${Math.random()}`, verdictOf), patience).toEqual(verdicts)
}

for (const { name, missing, tags, start } of engines)
  test.skipIf(missing)(
    `on ${name}, a process starts without its store, and fails fast in a later outage`,
    { tags },
    async () => {
      const server = await started(start())
      await server.kill(0)
      const { althing, lines } = await opened(server.url, { awaitStore: false, timeout: '2s', accept })
      const calls = blockCalls(althing, name !== 'etcd')
      const cache = althing.caches.open<string>('menus', { load: (key) => key })
      const done: unknown[] = []
      althing.queues.open('mails').process(({ data }) => void done.push(data))
      const changes = althing.store.watch('watched')[Symbol.asyncIterator]().next()
      changes.catch(() => {})
      expect(await calls.each('refused', verdictOf)).toEqual(calls.all('refused'))
      expect(await cache.get('tea')).toBe('tea')
      expect(lines.filter((line) => line.startsWith('the store is'))).toEqual([
        expect.stringContaining('unavailable'),
      ])

      await server.restart(0)
      await untilState(althing, 'up')
      await calls.host()
      await untilAll(calls, calls.all('ok'))
      await expect.poll(() => done.length, patience).toBeGreaterThan(0)
      await cache.set('cake', 'shared')
      const other = await opened(server.url, { timeout: '1m', accept })
      expect(await other.althing.caches.open('menus').get('cake')).toBe('shared')
      await other.althing.store.put('watched', 1)
      expect((await changes).done).toBe(false)
      await other.althing.close()
      expect(lines).toContain('the store is back')

      await server.kill(0)
      await expect(althing.store.get('a')).rejects.toMatchObject({ retryable: true })
      await untilState(althing, 'down')
      await untilAll(calls, calls.all('refused'))
    },
  )

describe.skipIf(redisUnavailable())('on Redis', () => {
  test('a store that turns out to lack a guarantee is never used', async () => {
    const server = await started(RedisServer.start({}))
    await server.kill()
    const { althing } = await opened(server.url, { awaitStore: false, timeout: '1s' })
    const { locks } = althing
    await server.restart()
    const lock = () => locks.with('a', () => 'held').catch(String)
    await expect.poll(lock, patience).toContain("needs 'linearizable'")
  })

  test('a wrong password fails the start, as without the option', async () => {
    const server = await started(RedisServer.start())
    const url = server.url.replace('//', '//nobody:wrong@')
    await expect(opened(url, { awaitStore: false, timeout: '1m' })).rejects.toMatchObject({
      code: 'unauthenticated',
    })
  })

  test("the application's client passes a Sentinel that hangs", async () => {
    const primary = await started(RedisServer.start())
    await started(RedisServer.replicaOf(primary))
    const [silent, sentinel] = [await started(RedisServer.start()), await started(startSentinel(primary))]
    await silent.pause()
    const ports = [Number(silent.address.split(':')[1]), sentinel.port]
    const sentinels = ports.map((port) => ({ host: '127.0.0.1', port }))
    const client = new Redis({ name: 'main', sentinels, lazyConnect: true })
    const { althing } = await opened(client, { timeout: '10s', accept })
    await althing.store.put('a', 1, { timeout: '1m' })
    expect(client.status).toBe('wait')
    silent.resume()
  })
})

describe.skipIf(postgresUnavailable())('on PostgreSQL', () => {
  test('a read-only server refuses writes at once, and still serves reads', { tags: 'long' }, async () => {
    const server = await started(PostgresServer.start())
    const { althing } = await opened(server.url)
    const calls = blockCalls(althing)
    await calls.host()
    await untilAll(calls, calls.all('ok'))
    await server.set('default_transaction_read_only', 'on')
    await untilAll(calls, { ...calls.all('refused'), get: 'ok', list: 'ok' })
    expect(healthOf(althing.raw).state).toBe('read-only')
    await server.set('default_transaction_read_only', 'off')
    await untilAll(calls, calls.all('ok'))
  })

  test('a restart of 3 s shows callers no error', { tags: 'long' }, async ({ skip }) => {
    const server = await started(PostgresServer.start())
    const { althing, lines } = await opened(server.url)
    const calls = blockCalls(althing)
    await calls.host()
    await untilAll(calls, calls.all('ok'))
    const fromMs = performance.now()
    // A fast shutdown, as `pg_ctl restart` does it.
    process.kill(server.pid as number, 'SIGINT')
    const restart = sleep(2_700)
      .then(() => server.restart())
      .then(() => performance.now() - fromMs)
    const rounds: Promise<object>[] = []
    for (let i = 0; i < 24; i++) {
      rounds.push(calls.each(`id-${i}`, verdictOf))
      await sleep(250)
    }
    const [tookMs, ends] = await Promise.all([restart, Promise.all(rounds)])
    skip(tookMs > 3_600, 'this machine is too busy to restart PostgreSQL in time')
    for (const round of ends) expect(round).toEqual(calls.all('ok'))
    expect(lines.filter((line) => line.startsWith('the store is'))).toEqual([])
  })
})
