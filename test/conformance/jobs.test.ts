import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { openJobs } from '../../src/blocks/queues/adapters/open-jobs.ts'
import type { World } from '../../src/core/contracts/world.ts'
import { etcdUnavailable } from '../engines/servers/etcd-servers.ts'
import { natsUnavailable } from '../engines/servers/nats-servers.ts'
import { postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { redisUnavailable } from '../engines/servers/redis-server.ts'
import { effort } from '../levels/level.ts'
import { openClusterBed } from './beds/cluster-bed.ts'
import { openEtcdBed } from './beds/etcd-bed.ts'
import { openLocalBed } from './beds/local-bed.ts'
import { openNatsBed } from './beds/nats-bed.ts'
import { openPostgresBed } from './beds/postgres-bed.ts'
import { openRedisBed } from './beds/redis-bed.ts'
import { lineCases } from './jobs/line-cases.ts'
import { offerCases } from './jobs/offer-cases.ts'
import { race } from './jobs/race.ts'
import { playRandomCommands } from './jobs/random-commands.ts'
import { recordCases } from './jobs/record-cases.ts'
import { Scene } from './jobs/scene.ts'
import { describeUntested, type TestBed } from './register.ts'

const engines = [
  { name: 'file:', openBed: () => openLocalBed('file'), seeds: 1 },
  { name: 'a cluster of three nodes', openBed: () => openClusterBed(), seeds: 1 },
  { name: 'PostgreSQL', openBed: openPostgresBed, seeds: 4, unavailable: postgresUnavailable() },
  { name: 'Redis', openBed: openRedisBed, seeds: 4, unavailable: redisUnavailable() },
  { name: 'an etcd of one member', openBed: () => openEtcdBed(1), seeds: 1, unavailable: etcdUnavailable() },
  { name: 'NATS', openBed: () => openNatsBed(), seeds: 1, unavailable: natsUnavailable() },
]
let queues = 0

async function connect(bed: TestBed) {
  const store = await bed.open()
  const jobs = openJobs(store, bed.world as World)
  return {
    scene: (queue = `queue-${++queues}`) => new Scene(store, jobs, queue),
    [Symbol.asyncDispose]: () => jobs.close().then(() => store.close()),
  }
}

function describeEngine({ name, openBed, seeds }: (typeof engines)[number]) {
  // The other engines share one implementation on keys. CI gives each of them one race, and `file:` the random commands.
  const hasOwnQueues = ['PostgreSQL', 'Redis'].includes(name)
  const longUnless = (isInCi: boolean) => ({ tags: hasOwnQueues || isInCi ? [] : ['long'] })
  let bed: TestBed
  const clients: Awaited<ReturnType<typeof connect>>[] = []
  const scene = (queue?: string, client = 0) => clients[client % clients.length]?.scene(queue) as Scene
  const disconnect = () => Promise.all(clients.splice(0).map((client) => client[Symbol.asyncDispose]()))
  beforeAll(async () => {
    bed = await openBed()
    while (clients.length < (name === 'file:' ? 1 : 3)) clients.push(await connect(bed))
  })
  afterAll(() => disconnect().then(() => bed[Symbol.asyncDispose]()))

  for (const [title, play] of Object.entries({ ...lineCases, ...recordCases, ...offerCases }))
    test(title, () => play(scene()))

  test('random commands get the answers of the model', longUnless(name === 'file:'), async () => {
    await using modelBed = await openLocalBed('memory')
    await using model = await connect(modelBed)
    for (let seed = 2; seed < 2 + effort(Math.min(seeds, 2), 20 * seeds); seed++) {
      const [got, expected] = await Promise.all(
        [scene, model.scene].map((of) => playRandomCommands(of(`seed-${seed}`), seed, 60)),
      )
      expect(got, `seed ${seed}`).toEqual(expected)
    }
  })

  for (const limits of [{}, { concurrency: 2 }, { perKey: { concurrency: 1 } }])
    test(
      `racing clients start each job once, within the limits ${JSON.stringify(limits)}`,
      longUnless('perKey' in limits),
      async () => {
        const { queue, store } = scene()
        const cut = store.capabilities.exactlyOnce ? () => bed.cut?.() : undefined
        await race(
          [0, 1, 2].map((client) => scene(queue, client)),
          limits,
          effort(8, 200),
          cut,
        )
      },
    )

  test('jobs and deliveries survive a restart', async () => {
    await scene('kept').add('a', 'b')
    const { delivery, fence } = await scene('kept').claimOne()
    await disconnect()
    await bed.restart?.()
    clients.push(await connect(bed))
    expect((await scene('kept').claimOne()).fence.token).toBeGreaterThan(fence.token)
    expect(await scene('kept').change({ id: 'a', ifDelivery: delivery, state: 'completed' })).toEqual([true])
  })
}

for (const engine of engines) {
  if (engine.unavailable === undefined)
    describe(`${engine.name} keeps the queue contract`, () => describeEngine(engine))
  else describeUntested(engine.name, engine.unavailable, 'queue')
}
