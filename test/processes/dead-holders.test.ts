// Real processes die, stop and lose their connections. Where work must move, its lease is far longer than any wait
// here, so it has moved on evidence.
import { afterAll, describe, expect, test } from 'vitest'
import { PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { RedisServer, redisUnavailable, syncsAlways } from '../engines/servers/redis-server.ts'
import { TcpProxy } from '../engines/servers/tcp-proxy.ts'
import { Child, fixture, isAlive, killAllChildren } from './support/child.ts'
import { inContainer, lacksContainers, signFolders } from './support/container.ts'
import { eventually, pause } from './support/eventually.ts'
import { removeScratchFolders, scratchFolder } from './support/scratch-folder.ts'

const all = ['cron', 'job', 'lock', 'step']
const long = { tags: 'long' }
/** Longer than any takeover without a lease. */
const quietMs = 12_000

// These tests mostly wait, so they run side by side.
const cleanups: (() => unknown)[] = []

afterAll(async () => {
  await killAllChildren()
  await Promise.all(cleanups.map(async (cleanup) => await cleanup()))
  removeScratchFolders()
})

function worker(url: string): Child {
  return Child.script(fixture('busy-holder'), [url, JSON.stringify({ maxOutage: '10m' })])
}

function container(url: string, fresh = signFolders, options: object = {}): Child {
  return inContainer(fixture('busy-holder'), [url, JSON.stringify(options)], fresh)
}

function workOf(child: Child): string[] {
  return child.events.flatMap(({ event }) => all.filter((each) => each === event)).sort()
}

async function until(event: string, child: Child): Promise<Child> {
  await child.event({ event })
  return child
}

async function serving<Server extends { stop(): Promise<void> }>(starting: Promise<Server>): Promise<Server> {
  const server = await starting
  cleanups.push(() => server.stop())
  return server
}

test.concurrent('a folder that is opened again ends the leases of its last owner', async () => {
  const url = `file:${scratchFolder('dead-holder')}`
  const first = await until('marked', worker(url))
  await first.kill()
  expect(workOf(await until('marked', worker(url)))).toEqual(all)
})

describe.concurrent.each([
  { name: 'PostgreSQL', lacks: postgresUnavailable(), start: () => PostgresServer.start() },
  { name: 'Redis', lacks: redisUnavailable(), start: () => RedisServer.start(syncsAlways) },
])('on $name', ({ name, lacks, start }) => {
  const serve = () => serving<PostgresServer | RedisServer>(start())
  const onMachine = test.skipIf(lacks !== undefined)
  const inContainers = test.skipIf(lacks !== undefined || lacksContainers)

  onMachine(
    'a stopped process keeps its work, and a killed one passes it on',
    name === 'Redis' ? long : {},
    async () => {
      const { url } = await serve()
      const holder = await until('marked', worker(url))
      const survivor = await until('waiting', worker(url))
      holder.signal('SIGSTOP')
      await pause(1_000)
      expect(workOf(survivor)).toEqual([])
      await holder.kill()
      expect(workOf(await until('marked', survivor))).toEqual(all)
    },
  )

  // Docker keeps only `/tmp`, and a pod only `/dev/shm`.
  inContainers.each(signFolders)(
    'a container that restarts with a new %s takes over',
    long,
    async (fresh) => {
      const { url } = await serve()
      const first = await until('marked', container(url, [fresh], { maxOutage: '10m' }))
      await first.kill()
      const next = await until('marked', container(url, [fresh]))
      expect([workOf(next), first.events[0]?.pid, next.events[0]?.pid]).toEqual([all, 1, 1])
    },
  )

  inContainers('containers with one host name and process id leave each other alone', long, async () => {
    const { url } = await serve()
    await until('marked', container(url, signFolders.slice(1)))
    const others = await Promise.all(
      [container(url), container(url, [])].map((each) => until('waiting', each)),
    )
    await pause(quietMs)
    expect(others.map(workOf)).toEqual([[], []])
  })

  inContainers('a restart of the server repeats nothing, even if the holder returns late', long, async () => {
    const server = await serve()
    const proxy = await TcpProxy.start(server.address)
    cleanups.push(() => proxy.close())
    const holder = await until('marked', container(server.url.replace(server.address, proxy.address)))
    const survivor = await until('waiting', container(server.url))
    await pause(3_000)
    proxy.refuses = true
    await server.kill()
    await server.restart()
    await pause(quietMs)
    proxy.refuses = false
    await pause(5_000)
    expect([workOf(holder), workOf(survivor)]).toEqual([all, []])
  })
})

test
  .skipIf(postgresUnavailable() !== undefined)
  .concurrent('a command that outlives `althing lock` keeps the lock until its TTL', long, async () => {
    const { url } = await serving(PostgresServer.start())
    const script = 'echo "{\\"event\\":\\"held\\",\\"pid\\":$$}"; exec sleep 600 >/dev/null 2>&1'
    const args = ['lock', 'import', '--url', url, '--ttl', '10m', '--', 'sh', '-c', script]
    const locker = Child.command(args)
    const pid = (await locker.event({ event: 'held' })).pid as number
    cleanups.push(() => void process.kill(pid))
    const other = await until('waiting', worker(url))
    await locker.kill()
    await pause(quietMs)
    expect([isAlive(pid), workOf(other)]).toEqual([true, ['cron', 'job', 'step']])
  })

test.concurrent('a command that reaches a folder through its owner does not take that owner for dead', async () => {
  const url = `file:${scratchFolder('dead-holder')}`
  await until('marked', worker(url))
  const args = ['lock', 'import', '--url', url, '--wait', '1s', '--', 'true']
  const locker = Child.command(args)
  await eventually('the command ends', () => !locker.isRunning)
  expect((await locker.ended).code).toBe(124)
})
