// Actors grow from one real store to several under load, while the command, a host and a server are killed.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Althing, open } from 'althing'
import { afterEach, expect, onTestFinished, test } from 'vitest'
import { PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { redisUnavailable, syncsAlways } from '../engines/servers/redis-server.ts'
import { startCluster } from '../engines/servers/redis-set-ups.ts'
import { openAccounts } from './support/accounts.ts'
import { Child, fixture, killAllChildren } from './support/child.ts'
import { eventually, patienceMs, pause } from './support/eventually.ts'
import { NodeCluster, timeout } from './support/node-cluster.ts'
import { operator } from './support/operator.ts'
import { removeScratchFolders, scratchFolder } from './support/scratch-folder.ts'

interface Stores {
  readonly url: string
  readonly homes: { readonly a: string; readonly b: string }
  readonly althing: Althing
  readonly env?: Readonly<Record<string, string>>
  readonly accept?: readonly string[]
  /** Kills a server of the home b, and restarts it after `meanwhile`. Without it, nothing is killed. */
  readonly outage?: ((meanwhile: () => Promise<void>) => Promise<void>) | undefined
}

const ids = Array.from({ length: 24 }, (_, i) => `account${i}`)
const patiently = { timeout: 60_000 }
const password = 'not-to-be-shown'

afterEach(async () => {
  await killAllChildren()
  removeScratchFolders()
})

/** Each account pays the next, and knows what every answer must be. */
function startPaying(althing: Althing) {
  const accounts = openAccounts(althing)
  const paid = ids.map(() => 0)
  const errors: unknown[] = []
  let isOver = false
  const pay = async (id: string, index: number): Promise<void> => {
    for (let count = 1; !isOver; count++) {
      expect(await accounts.call(id, 'pay', ids[(index + 1) % ids.length], patiently)).toMatchObject({
        paid: count,
      })
      paid[index] = count
      await pause(100)
    }
  }
  const paying = Promise.all(
    ids.map((id, index) => pay(id, index).catch((error: unknown) => errors.push(error))),
  )
  const progress = async (accountCount = ids.length): Promise<void> => {
    const before = [...paid]
    const advanced = () => paid.filter((count, index) => count > (before[index] ?? 0) + 2).length
    await eventually('the payments go on', () => errors.length > 0 || advanced() >= accountCount)
    expect(errors).toEqual([])
  }
  const audit = async (beforehand: () => Promise<unknown>): Promise<void> => {
    isOver = true
    await paying
    expect(errors).toEqual([])
    await beforehand()
    await accounts.host()
    const read = async (id: string) => ({
      ...(await accounts.call(id, 'read')),
      booked: await accounts.call(id, 'booked'),
    })
    await expect
      .poll(() => Promise.all(ids.map(read)), { timeout: patienceMs })
      .toMatchObject(
        paid.map((count, index) => ({
          paid: count,
          received: paid.at(index - 1),
          booked: Math.floor(count / 10),
        })),
      )
    expect(await accounts.list()).toEqual(ids.toSorted())
  }
  return { progress, audit }
}

async function grow({ url, homes, althing, env: login, accept = [], outage }: Stores): Promise<void> {
  const file = join(scratchFolder('homes'), 'homes')
  const env = { ...login, ALTHING_HOMES_FILE: file }
  const children: Child[] = []
  const kept = (child: Child): Child => (children.push(child), child)
  const start = (...args: string[]) =>
    kept(Child.command(['actors', ...args, '--url', url, '--json'], { env }))
  const run = async (...args: string[]): Promise<unknown> => {
    const child = start(...args)
    expect((await child.ended).code, child.errors).toBe(0)
    return JSON.parse(child.lines.join('\n'))
  }
  const hosts = [1, 2].map(() => kept(Child.script(fixture('actor-host'), [url, '5s', ...accept], { env })))
  for (const host of hosts) await host.event({ event: 'ready' })
  const { progress, audit } = startPaying(althing)
  await progress()
  writeFileSync(file, `# added while the hosts run\na=${homes.a}\nb=${homes.b}\n`)
  const add = ['add-home', 'accounts', 'a', 'b', ...accept.flatMap((each) => ['--accept', each])]
  if (outage !== undefined) {
    const fences = althing.raw.watch({
      key: '/althing/actors/accounts/fence/',
      end: '/althing/actors/accounts/fence0',
    })
    const mover = start(...add)
    void mover.ended.then(() => fences.close())
    for await (const batch of fences)
      if (batch.kind === 'events' && batch.events.some(({ type }) => type === 'delete')) break
    await Promise.all([mover.kill(), hosts[0]?.kill()])
    await progress()
  }
  expect(await run(...add)).toMatchObject([{ partitions: 4 }, { partitions: 4 }, { partitions: 4 }])
  await outage?.(() => progress(ids.length / 3))
  await progress()
  expect(await run('drain-home', 'accounts', 'main')).toMatchObject([{ partitions: 6 }, { partitions: 6 }])
  await audit(() => Promise.all(hosts.map((host) => host.kill())))
  expect((await althing.raw.range({ key: '/actors/', end: '/actors0' })).kvs).toEqual([])
  const { kvs } = await althing.raw.range({ key: '/althing/actors/', end: '/althing/actors0' })
  expect(
    [
      ...kvs.map(({ value }) => Buffer.from(value)),
      ...children.flatMap(({ errors, lines }) => [errors, ...lines]),
    ].join(),
  ).not.toContain(password)
}

test('homes on three PostgreSQL servers', { tags: 'long' }, async ({ skip }) => {
  if (postgresUnavailable() !== undefined) skip(postgresUnavailable())
  const servers = await Promise.all([PostgresServer.start(), PostgresServer.start(), PostgresServer.start()])
  onTestFinished(async () => void (await Promise.all(servers.map((server) => server.stop()))))
  const [{ url }, a, b] = servers
  const homes = { a: a.url, b: b.url.replace('@', `:${password}@`) }
  await using althing = await open(url, { homes, timeout })
  await grow({
    url,
    homes,
    althing,
    outage: (meanwhile) =>
      b
        .kill()
        .then(meanwhile)
        .then(() => b.restart()),
  })
})

test('homes in the slots of a Redis Cluster', { tags: 'long' }, async ({ skip }) => {
  if (redisUnavailable() !== undefined) skip(redisUnavailable())
  const cluster = await startCluster(undefined, async () => syncsAlways)
  onTestFinished(async () => void (await cluster.stop()))
  const { url, primaries } = cluster
  const thirdOf = async (prefix: string) =>
    Math.floor(Number(await primaries[0]?.command('cluster', 'keyslot', prefix)) / 5_462)
  const [a, b] = ['b', 'c', 'a'].toSpliced(await thirdOf('althing'), 1)
  const homes = { a: `${url}?prefix=${a}`, b: `${url}?prefix=${b}` }
  const accept = ['linearizable', 'lease-survives-failover', 'fencing', 'watch-resume'] as const
  await using althing = await open(url, { homes, timeout, accept })
  await grow({ url, homes, althing, accept })
  for (const primary of primaries) expect(await primary.command('dbsize')).toBeGreaterThan(0)
})

test('homes in the groups of a secured cluster', { tags: 'long' }, async () => {
  const cluster = await NodeCluster.start(3, { blocks: ['actors'], group: '*' })
  for (const group of ['a', 'b']) await operator(cluster, 'group', 'create', group)
  const { url, env } = cluster
  const homes = { a: `${url}/a`, b: `${url}/b` }
  await using althing = await cluster.open({ homes, timeout })
  const outage: Stores['outage'] = async (meanwhile) => {
    const leader = await cluster.leader()
    await leader.kill()
    await meanwhile()
    leader.start()
  }
  await grow({ url, homes, althing, env, outage })
  expect(cluster.denials()).toEqual([])
})
