// Random plain and debounced jobs from two producers, on workers of single jobs and of batches. It runs on every engine.
import { describe, expect, test } from 'vitest'
import { type App, attempts, eventually, sleep, withBed } from '../../core/block/test-bed.test-support.ts'
import { reject, retryAfter } from '../../core/retries/retry-errors.ts'
import { SeededRandom } from '../../testing/world/seeded-random.ts'
import type { Delivery } from './delivery.ts'
import { QueueService } from './queue-service.ts'
import type { Queue } from './queue.ts'

interface Work {
  /** A job key. Plain jobs use `ada` and `ben`, and each debounce id is its own key. */
  readonly key: string
  readonly n: number
}

const name = 'generated'
const settings = { perKey: { concurrency: 1 }, attempts: 1_000, backoff: { first: 5, max: 20 } }
const open = (app: App) => new QueueService({ ...app, ttl: '1m' })

class Ledger {
  readonly faults: string[] = []
  /** By job: the data of the last call that returned its id. */
  readonly jobs = new Map<string, Work>()
  readonly rejected = new Set<string>()
  readonly #started = new Map<string, Work>()
  readonly #random: SeededRandom
  #calls = 0

  constructor(seed: number) {
    this.#random = new SeededRandom(seed)
  }

  async produce(queues: readonly Queue<Work>[]): Promise<void> {
    const random = this.#random
    const queue = random.pick(queues)
    const key = random.pick(['ada', 'ben', 'page/1', 'page/é'])
    const call = async (): Promise<void> => {
      const data = { key, n: ++this.#calls }
      const { id, isNew } = await (key.startsWith('page')
        ? queue.debounce(key, data, {
            key,
            delay: random.pick([0, 30, 150]),
            maxDelay: random.pick([undefined, 200]),
          })
        : queue.add(data, { key }))
      if (!isNew && (this.jobs.get(id)?.key ?? key) !== key)
        this.faults.push(`${id} has taken a call of another id`)
      if (data.n > (this.jobs.get(id)?.n ?? 0)) this.jobs.set(id, data)
    }
    await Promise.all(Array.from({ length: random.pick([1, 1, 3]) }, call))
  }

  work(queue: Queue<Work>): void {
    const random = this.#random
    const size = random.pick([2, 3, 10])
    if (random.chance(0.5)) queue.process((job) => this.#handle(job))
    queue.processBatch(
      (jobs) => {
        if (jobs.length === 0 || jobs.length > size) this.faults.push(`a batch has ${jobs.length} jobs`)
        const stopsAt = random.chance(0.15) ? random.integer(0, jobs.length - 1) : jobs.length
        for (const job of jobs.slice(0, stopsAt))
          try {
            job.succeed(this.#handle(job))
          } catch (error) {
            job.fail(error)
          }
        if (stopsAt < jobs.length) throw new Error('the whole batch is down')
      },
      { size, wait: random.pick([0, 20]), concurrency: random.pick([1, 2]) },
    )
  }

  #handle({ id, data, atEnd }: Delivery<Work>): number {
    const random = this.#random
    if ((this.#started.get(id) ?? data).n !== data.n) this.faults.push(`${id} was replaced after its start`)
    for (const other of this.#started.values())
      if (other.key === data.key && other.n > data.n) this.faults.push(`${data.n} ran after ${other.n}`)
    this.#started.set(id, data)
    // The writes of a job that fails must not commit with its batch.
    atEnd([{ op: 'put', key: `effects/${id}`, value: new Uint8Array() }])
    if (random.chance(0.1) && this.rejected.add(id)) throw reject('bad')
    if (random.chance(0.3)) throw random.pick([new Error('down'), retryAfter(30, 'busy', { counts: false })])
    return data.n
  }
}

function run(seed: number): Promise<void> {
  return withBed(async (app) => {
    await using queues = open(app)
    await using others = open(app)
    const both = [queues, others].map((each) => each.open<Work>(name, settings))
    const ledger = new Ledger(seed)
    for (const queue of both) ledger.work(queue)
    for (let round = 0; round < attempts({ simulated: 60, real: 15 }); round++) {
      await ledger.produce(both)
      await sleep(app.world, round % 5 === 0 ? 60 : 0)
    }
    await both[0]?.drained()
    expect(ledger.faults).toEqual([])
    for (const [id, data] of ledger.jobs) {
      const isDead = ledger.rejected.has(id)
      const end = isDead ? { state: 'dead' } : { state: 'completed', result: data.n }
      expect(await queues.overview.job(name, id)).toMatchObject({ ...end, data, key: data.key })
      expect((await app.store.range({ key: `effects/${id}` })).kvs[0]?.version ?? 0).toBe(Number(!isDead))
    }
  })
}

describe('generated work', () => {
  test.each([1, 2, 3].slice(0, attempts({ simulated: 3, real: 1 })))(
    'the last data of each job runs once, in the order of its key, and ends as its handler said (seed %i)',
    run,
  )

  test('the same holds for many seeds', { tags: 'long' }, async () => {
    for (let seed = 4; seed <= attempts({ simulated: 100, real: 10 }); seed++) await run(seed)
  })

  test('producers that race for a debounce id add one job, and a search finds it once it has completed', () =>
    withBed(async (app) => {
      await using queues = open(app)
      await using others = open(app)
      const [queue, other] = [queues.open(name), others.open(name)]
      const options = { delay: '1h', key: 'customer-7' }
      const jobs = await Promise.all(
        [queue, other, queue, other].map((each) => each.debounce('a', 'draft', options)),
      )
      expect(jobs.filter(({ isNew }) => isNew)).toHaveLength(1)
      const last = await other.debounce('a', 'order-42', { ...options, delay: 0 })
      queue.processBatch(([job]) => job?.succeed(job.data))
      expect(await Promise.all(jobs.map((job) => job.result()))).toEqual(Array(4).fill('order-42'))
      for (const filter of [{ contains: 'order-42' }, { key: 'customer-7' }])
        await eventually(app.world, async () =>
          expect((await queues.overview.jobs(name, { ...filter, state: 'completed' })).jobs).toMatchObject([
            { id: last.id },
          ]),
        )
    }))
})
