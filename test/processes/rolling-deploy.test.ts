import { afterAll, afterEach, describe, expect, test } from 'vitest'
import { prefixRange } from '../../src/core/base/bytes.ts'
import { recordIn } from '../../src/core/block/key-operations.ts'
import { byCreation, readWholeRange } from '../../src/core/block/range-pages.ts'
import { version } from '../../src/core/base/version.ts'
import { workerVersions } from '../../src/programs/diagnosis/process-versions.ts'
import { open } from 'althing'
import { newestRelease } from '../compatibility/release-history.ts'
import { PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { RedisServer, redisUnavailable } from '../engines/servers/redis-server.ts'
import { waitFor } from '../levels/wait-for.ts'
import { built, Child, fixture, killAllChildren } from './support/child.ts'
import { eventually, Hopeless, pause } from './support/eventually.ts'
import { NodeCluster } from './support/node-cluster.ts'
import { cachedRelease } from './support/previous-release.ts'
import { removeScratchFolders } from './support/scratch-folder.ts'

afterEach(killAllChildren)
afterAll(removeScratchFolders)

/** `ALTHING_COMPATIBILITY` of all instances. Only the previous release heeds it. */
const settings = [
  { name: "with compatibility '0.7'", compatibility: '0.7' },
  { name: 'without a setting', compatibility: '' },
]
const engines = [
  { name: 'Redis', unavailable: redisUnavailable(), start: () => RedisServer.start() },
  { name: 'PostgreSQL', unavailable: postgresUnavailable(), start: () => PostgresServer.start() },
  { name: 'a cluster', start: (script: string) => NodeCluster.startInsecure(3, { script }) },
]
const previous = String(newestRelease.version)
const lanes = (kind: string, length: number): string[] => Array.from({ length }, (_, i) => `${kind}${i}`)
const [jobKeys, actors, workflows] = [lanes('job', 8), lanes('actor', 4), lanes('flow', 3)]
const upTo = (length = 0): number[] => Array.from({ length }, (_, n) => n)
/** Jobs of one key that may be in the queue. */
const backlog = 5
/** The requests that a lane must complete with each mix of versions. */
const quotaOf = (key: string): number => (workflows.includes(key) ? 3 : 3 * backlog)
const outages = new Set(['unavailable', 'timeout', 'overloaded', 'closed'])

interface Instance {
  readonly child: Child
  readonly port: number
}

/** Instances behind a load balancer. Each lane sends numbered requests one after another, each to the next instance. */
class Deployment {
  /** Acknowledged requests, by lane. */
  readonly counts = new Map<string, number>()
  readonly #url: string
  readonly #compatibility: string
  readonly #instances = new Set<Instance>()
  readonly #lanes: Promise<void>[] = []
  #failure: unknown
  #isOver = false
  #turn = 0

  constructor(url: string, compatibility: string) {
    this.#compatibility = compatibility
    this.#url = url
  }

  async start(entry: string, label: string): Promise<Instance> {
    const child = Child.script(fixture('deployed-service'), [entry, this.#url, label], {
      env: { ALTHING_COMPATIBILITY: this.#compatibility },
    })
    const instance = { child, port: Number((await child.event({ event: 'ready' }))['port']) }
    this.#instances.add(instance)
    return instance
  }

  async stop(instance: Instance, signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    const { child } = instance
    this.#instances.delete(instance)
    expect(child.isRunning, child.errors).toBe(true)
    child.signal(signal)
    await child.ending()
  }

  /** Retries through outages. Any other error fails the test. */
  async call(operation: string, key: string, n = 0): Promise<unknown> {
    const path = `/${operation}/${key}/${n}`
    const answer = await eventually(path, async () => {
      const { port } = [...this.#instances][this.#turn++ % this.#instances.size] as Instance
      const body = (await (await fetch(`http://127.0.0.1:${port}${path}`)).json()) as {
        result?: unknown
        code?: string
      }
      if (body.code === undefined) return body
      throw new (outages.has(body.code) ? Error : Hopeless)(`${path}: ${JSON.stringify(body)}`)
    })
    return answer.result
  }

  load(keys: readonly string[], send: (key: string, n: number) => Promise<unknown>): void {
    const run = async (key: string): Promise<void> => {
      for (let n = 0; !this.#isOver; n++) {
        this.counts.set(key, n)
        await send(key, n)
        this.counts.set(key, n + 1)
        while (!this.#isOver && this.#isFarAhead(key)) await pause(50)
      }
    }
    this.#lanes.push(...keys.map((key) => run(key).catch((error: unknown) => void (this.#failure ??= error))))
  }

  /** Waits until every lane has got further, so each mix of versions carries every kind of work. */
  async serve(): Promise<void> {
    for (const [key, before] of new Map(this.counts))
      await eventually(`${key} makes progress`, () => {
        if (this.#failure !== undefined) throw new Hopeless('a request failed', { cause: this.#failure })
        return (this.counts.get(key) ?? 0) >= before + quotaOf(key)
      })
  }

  /** Cheap requests must not take the processor from the others. */
  #isFarAhead(key: string): boolean {
    const progressOf = (lane: string): number => (this.counts.get(lane) ?? 0) / quotaOf(lane)
    return progressOf(key) > 2 + Math.min(...[...this.counts.keys()].map(progressOf))
  }

  async stopLoad(): Promise<void> {
    this.#isOver = true
    await Promise.all(this.#lanes)
    expect(this.#failure).toBeUndefined()
  }
}

function startLoad(service: Deployment): void {
  service.load(jobKeys, async (key, n) => {
    await service.call(n % 3 === 0 ? 'commit' : 'add', key, n)
    if (n % 4 === 0) await service.call('add', key, n)
    if (n >= backlog) await service.call('ran', key, n - backlog)
  })
  service.load(actors, async (key, n) => {
    await service.call('relay', key, n)
    if (n % 4 === 0) await service.call('relay', key, n)
  })
  service.load(workflows, async (key, n) => {
    for (const operation of ['start', 'start', 'pay']) await service.call(operation, key, n)
    expect(await service.call('result', key, n)).toBe(n)
  })
}

/** Resolves with the label of the instance that ran each job. */
async function checkEffects(service: Deployment, url: string): Promise<string[]> {
  const { counts } = service
  for (const key of workflows)
    expect(await service.call('read', key)).toEqual(upTo(2 * (counts.get(key) ?? 0)))
  for (const key of actors) {
    expect(await service.call('read', key)).toEqual(upTo(counts.get(key)))
    await waitFor(async () =>
      expect(await service.call('read', `told-${key}`)).toEqual(upTo(counts.get(key))),
    )
  }
  await using althing = await open(url, { timeout: '30s' })
  await althing.queues.open('orders').drained()
  const labels: string[] = []
  for (const key of jobKeys) {
    const { kvs } = await readWholeRange(althing.raw, prefixRange(`effects/${key}/`))
    expect(byCreation(kvs).map((kv) => [kv.key, kv.version])).toEqual(
      upTo(counts.get(key)).map((n) => [`effects/${key}/${n}`, 1]),
    )
    labels.push(...kvs.map((kv) => recordIn<string>(kv)))
  }
  return labels
}

/** Waits until an operator sees these versions, one for each instance. */
async function expectVersions(url: string, expected: readonly string[]): Promise<void> {
  await using althing = await open(url, { timeout: '30s' })
  await waitFor(async () => {
    const found = (await workerVersions(althing.raw)).map((each) => String(each.version))
    expect(found.sort()).toEqual(expected.toSorted())
  })
}

describe.for(settings)('a rolling deploy from the previous release $name', ({ compatibility }) => {
  test.for(engines)(
    'on $name loses, doubles and reorders nothing',
    { tags: 'long' },
    async (engine, { skip, annotate, onTestFinished }) => {
      if (engine.unavailable !== undefined) return skip(engine.unavailable)
      const release = await cachedRelease()
      if ('missing' in release) return skip(release.missing)
      const server = await engine.start(release.command)
      onTestFinished(() => server.stop())
      const service = new Deployment(server.url, compatibility)
      const old = [await service.start(release.entry, 'old'), await service.start(release.entry, 'old')]
      startLoad(service)
      await service.serve()
      for (const round of [0, 1, 2]) {
        await service.start(built('src/index.js'), 'new')
        await service.serve()
        if (round === 0) await expectVersions(server.url, [previous, previous, version])
        // An autoscaler starts one more old instance in the middle of the deploy.
        if (round === 0) old.push(await service.start(release.entry, 'late'))
        if (server instanceof NodeCluster) {
          const node = server.member(round + 1)
          await node.stop()
          node.start()
          await node.ready()
          await service.serve()
        }
        await service.stop(old[round] as Instance, round === 1 ? 'SIGKILL' : 'SIGTERM')
        await service.serve()
      }
      await service.stopLoad()
      await expectVersions(server.url, [version, version, version])
      const labels = await checkEffects(service, server.url)
      expect(new Set(labels)).toEqual(new Set(['old', 'late', 'new']))
      const sum = (keys: readonly string[]): number =>
        keys.reduce((total, key) => total + (service.counts.get(key) ?? 0), 0)
      await annotate(`${labels.length} jobs, ${sum(workflows)} workflows, ${sum(actors)} actor calls`)
    },
  )
})

/** The instances that join, in order. Each then replaces the oldest. */
const plan = ['new', 'new', 'back', 'back']

describe.for(settings)('an upgrade and a rollback to the previous release $name', ({ compatibility }) => {
  test.for(engines)(
    'on $name: nothing is lost, repeated or parked',
    { tags: 'long' },
    async (engine, { skip, onTestFinished }) => {
      if (engine.unavailable !== undefined) return skip(engine.unavailable)
      const release = await cachedRelease()
      if ('missing' in release) return skip(release.missing)
      const server = await engine.start(release.command)
      onTestFinished(() => server.stop())
      const service = new Deployment(server.url, compatibility)
      const running = [await service.start(release.entry, 'old'), await service.start(release.entry, 'old')]
      const all = [...running]
      // These wait for their signal through all later deploys.
      const waiting: string[] = []
      const serve = async (): Promise<void> => {
        for (const key of lanes(`waiting${waiting.length}-`, 3)) {
          waiting.push(key)
          await service.call('start', key)
        }
        await service.serve()
      }
      startLoad(service)
      await serve()
      for (const [round, label] of plan.entries()) {
        const joined = await service.start(label === 'new' ? built('src/index.js') : release.entry, label)
        running.push(joined)
        all.push(joined)
        await serve()
        await service.stop(running.shift() as Instance, round === 2 ? 'SIGKILL' : 'SIGTERM')
        await serve()
      }
      await service.stopLoad()
      for (const key of waiting) {
        await service.call('pay', key)
        expect(await service.call('result', key)).toBe(0)
        expect(await service.call('read', key)).toEqual([0, 1])
      }
      expect(new Set(await checkEffects(service, server.url))).toEqual(new Set(['old', ...plan]))
      for (const { child } of all) expect(child.errors).not.toContain('parked')
    },
  )
})
