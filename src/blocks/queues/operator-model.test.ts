// Random jobs and random operator actions, on workers of both settings that are killed now and then.
import { expect, test } from 'vitest'
import { effort } from '../../../test/levels/level.ts'
import { type App, type Bed, eventually, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { ifError, refusal } from '../../core/contracts/errors.ts'
import { reject } from '../../core/retries/retry-errors.ts'
import type { Delivery } from './delivery.ts'
import { operations } from './queue-operations.ts'
import { QueueService } from './queue-service.ts'
import type { Queue } from './queue.ts'
import { contextOf } from './safe-bed.test-support.ts'
import { SeededRandom } from '../../testing/world/seeded-random.ts'

interface ModelJob {
  readonly key: string
  readonly parent: string | undefined
  dueMs: number
  replays: number
  hasReturned: boolean
  isDropped: boolean
  /** The state of each ending that the owner has heard, by its key. */
  readonly endings: Map<string, string>
}

const name = 'work'

class OperatorModel {
  readonly jobs = new Map<string, ModelJob>()
  readonly faults: string[] = []
  readonly queues: QueueService
  readonly queue: Queue
  readonly #app: App
  readonly #bed: Bed
  readonly #random: SeededRandom
  #deploys = 0
  #worker: { crash(): void } | undefined

  constructor(app: App, bed: Bed) {
    this.#app = app
    this.#bed = bed
    this.#random = new SeededRandom(app.world.random.integer(0, 1e9))
    this.queues = new QueueService(app)
    this.queue = this.queues.open(name)
    this.queue.onEnd('owner', ({ id, key, state }) => this.#job(id).endings.set(key, state).size)
    this.#deploy()
  }

  async add(): Promise<void> {
    const { clock } = this.#app.world
    const random = this.#random
    const id = `job-${this.jobs.size}`
    const parent =
      this.jobs.size > 0 && random.chance(0.4) ? random.pick([...this.jobs.keys()].slice(-3)) : undefined
    const [key, delay] = [random.pick(['ada', 'ben']), random.pick([0, 0, 4_000])]
    this.jobs.set(id, {
      key,
      parent,
      dueMs: clock.wallMs() + delay,
      replays: 0,
      hasReturned: false,
      isDropped: false,
      endings: new Map(),
    })
    const adding = this.queue.add(id, {
      id,
      key,
      delay,
      after: parent ? [parent] : undefined,
      onEnd: 'owner',
    })
    if (parent === undefined || !this.#job(parent).isDropped) await adding
    else {
      await expect(adding).rejects.toMatchObject({ code: 'not-found' })
      this.jobs.delete(id)
    }
  }

  async act(): Promise<void> {
    const random = this.#random
    const { queue } = this
    const id = random.pick([...this.jobs.keys()].slice(-6))
    const job = this.#job(id)
    const context = contextOf(this.#app)
    await random.pick<() => unknown>([
      () => queue.cancel(id),
      async () => (await queue.replayDeadLetter(id)) && job.replays++,
      async () => {
        for (const each of await queue.replay({ perSecond: random.pick([undefined, 5]) }))
          this.#job(each).replays++
      },
      () => queue.replay({ dryRun: true }),
      async () => (job.isDropped ||= await queue.dropDeadLetter(id)),
      () =>
        this.queues.overview.purge(name, {
          state: random.pick(['waiting', 'delayed', 'active', 'retrying'] as const),
          limit: 1,
        }),
      () => {
        job.dueMs = 0
        return queue.reschedule(id, { delay: 500 })
      },
      () => (random.chance(0.3) ? queue.pause() : queue.resume()),
      () => (random.chance(0.5) ? queue.hold(500, { key: job.key }) : queue.liftHold({ key: job.key })),
      () =>
        operations.limit.run(
          context,
          { name, max: random.pick([0, 3]), per: '1s', perKey: random.chance(0.5) },
          {},
        ),
      () => operations.resetLimit.run(context, { name, key: undefined }, {}).catch(ifError('not-found')),
      () => this.#deploy(),
    ])()
  }

  /** The owner has heard one ending for each run that was asked for, and only a completed job has had its effect. */
  async check(): Promise<void> {
    for (const [id, { endings, replays, isDropped }] of this.jobs) {
      const state = isDropped ? 'dead' : (await this.queues.overview.job(name, id)).state
      const expected = [...Array<string>(replays).fill('failed'), state === 'dead' ? 'failed' : state]
      expect([...endings.values()].toSorted(), id).toEqual(expected.toSorted())
      const { kvs } = await this.#app.store.range({ key: id })
      expect(kvs[0]?.version ?? 0, id).toBe(Number(state === 'completed'))
    }
  }

  #job(id: string): ModelJob {
    return this.jobs.get(id) as ModelJob
  }

  #deploy(): void {
    this.#worker?.crash()
    this.#worker = this.#bed.spawn(`worker-${this.#deploys++}`, async (app) => {
      new QueueService({ ...app, ttl: '2s' })
        .open(name, { perKey: { concurrency: 1 }, backoff: { first: 100, max: 200 } })
        .process((job) => this.#handle(app, job), { concurrency: 2 })
    })
  }

  async #handle({ world }: App, { id, key, atEnd }: Delivery): Promise<void> {
    const job = this.#job(id)
    const parent = job.parent === undefined ? undefined : this.#job(job.parent)
    if (key !== job.key) this.faults.push(`${id} has lost its key`)
    if (this.#app.world.clock.wallMs() < job.dueMs - 50) this.faults.push(`${id} started early`)
    if (parent && !parent.hasReturned && !parent.isDropped) this.faults.push(`${id} ran before ${job.parent}`)
    if ([...job.endings.values()].some((state) => state !== 'failed'))
      this.faults.push(`${id} ran after its end`)
    await sleep(world, world.random.integer(0, 300))
    if (this.#random.chance(0.5))
      throw this.#random.pick([
        reject('bug'),
        new Error('down'),
        refusal('overloaded', 'full', { by: 'limit' }),
      ])
    atEnd([{ op: 'put', key: id, value: new Uint8Array() }])
    job.hasReturned = true
  }
}

async function run(app: App, bed: Bed): Promise<void> {
  const model = new OperatorModel(app, bed)
  for (let round = 0; round < 25; round++) {
    await model.add()
    await model.act()
    await sleep(app.world, app.world.random.integer(0, 600))
    await model.act()
  }
  await model.queue.resume()
  await model.queue.drained()
  await eventually(app.world, () => model.check())
  expect(model.faults).toEqual([])
}

test.each(effort([2, 6], [1, 2, 6]))(
  'whatever operators do, owners hear each ending and nothing runs unasked (seed %i)',
  (seed) => simulate(run, seed),
)

test('the same holds for many seeds', { tags: 'long' }, async () => {
  for (let seed = 3; seed <= 60; seed++)
    await expect(simulate(run, seed), `seed ${seed}`).resolves.toBeUndefined()
})
