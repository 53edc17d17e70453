// Jobs through real processes that are killed at every step of a job's life. `npm run soak -- --jobs 100000` is the same for longer.
import { afterEach, expect, onTestFinished, test } from 'vitest'
import { EtcdServers, etcdUnavailable } from '../engines/servers/etcd-servers.ts'
import { NatsServers, natsUnavailable } from '../engines/servers/nats-servers.ts'
import { PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { RedisServer, redisUnavailable } from '../engines/servers/redis-server.ts'
import { temporaryFolder } from '../engines/servers/server-process.ts'
import { effort } from '../levels/level.ts'
import { effectPrefix } from './fire/job-steps.ts'
import { jobStorm, type JobStormOptions } from './fire/job-storm.ts'
import { killAllChildren } from './support/child.ts'
import { NodeCluster } from './support/node-cluster.ts'

interface Server {
  kill(member: number): Promise<void>
  restart(member: number): Promise<void>
  stop(): Promise<void>
}

type Engine = { readonly url: string } & Partial<JobStormOptions>

function single(server: Server, url: string): Engine {
  onTestFinished(() => server.stop())
  return { url, killServer: () => server.kill(0).then(() => server.restart(0)) }
}

async function cluster(group?: string): Promise<Engine> {
  const nodes = await NodeCluster.start(effort(1, 3), { blocks: ['queues'], prefixes: [effectPrefix], group })
  const url = group === undefined ? nodes.url : `${nodes.url}?shards=${group}&count=2`
  // Only an operator can create a sharded store.
  if (group !== undefined)
    await (await nodes.open({ token: nodes.access.root.token, timeout: '1m' }, url)).close()
  const killServer = async (): Promise<void> => {
    const leader = await nodes.leader()
    await leader.kill()
    leader.start()
    await leader.ready()
  }
  return { url, env: nodes.env, killServer }
}

/** The worker is the server. */
async function embedded(): Promise<Engine> {
  const folder = temporaryFolder('job-storm')
  onTestFinished(folder.remove)
  return { url: `file:${folder.path}`, places: 1 }
}

const engines: readonly [name: string, start: () => Promise<Engine>, unavailable?: string | undefined][] = [
  ['file:', embedded],
  ['three nodes', cluster],
  ['shards', () => cluster('jobs')],
  ['Redis', () => RedisServer.start().then((it) => single(it, it.url)), redisUnavailable()],
  ['PostgreSQL', () => PostgresServer.start().then((it) => single(it, it.url)), postgresUnavailable()],
  [
    'etcd',
    () => EtcdServers.start({ members: 1 }).then((it) => single(it, `etcd://${it.addresses[0]}`)),
    etcdUnavailable(),
  ],
  // A killed process loses no write that it has passed to the kernel.
  [
    'NATS',
    () => NatsServers.start({ members: 1 }).then((it) => single(it, `nats://${it.addresses[0]}?sync=always`)),
    natsUnavailable(),
  ],
]

async function expectEachEffectOnce({ url, ...options }: Engine): Promise<void> {
  const jobs = effort(400, 2_000)
  const { acknowledged, done, lost, doubled, dead } = await jobStorm(url, {
    jobs,
    kills: 1,
    places: effort(2, 3),
    ...options,
  })
  expect(acknowledged).toBeGreaterThanOrEqual(jobs)
  expect(done).toBeGreaterThanOrEqual(acknowledged)
  expect({ lost, doubled, dead }).toEqual({ lost: [], doubled: [], dead: 0 })
}

afterEach(killAllChildren)

test('every acknowledged job has its effect once, whatever kills the processes that add and do them', async () => {
  const { url, env } = await cluster()
  await expectEachEffectOnce({ url, env })
})

for (const [name, start, unavailable] of engines)
  test(`every acknowledged job has its effect once on ${name}, while servers are killed too`, {
    tags: 'long',
  }, async ({ skip }) => {
    if (unavailable !== undefined) skip(unavailable)
    await expectEachEffectOnce(await start())
  })
