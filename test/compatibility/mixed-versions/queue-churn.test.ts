import { expect } from 'vitest'
import { prefixRange } from '../../../src/core/base/bytes.ts'
import { putJson, recordIn } from '../../../src/core/block/key-operations.ts'
import { byCreation } from '../../../src/core/block/range-pages.ts'
import { eventually, sleep } from '../../../src/core/block/test-bed.test-support.ts'
import { effort } from '../../levels/level.ts'
import { type Fleet, type Instance, testFleet, type Version } from './fleet.test-support.ts'

const keys = ['a', 'b', 'c', 'd']
const settings = {
  concurrency: 3,
  perKey: { concurrency: 1 },
  attempts: 100,
  backoff: { first: 20, most: 50 },
}

/** Workers of both versions start, drain and crash at random, while producers of both add numbered jobs. */
class Churn {
  readonly problems: string[] = []
  isOver = false
  readonly #fleet: Fleet
  readonly #workers: { readonly instance: Instance; drain(): Promise<void> }[] = []
  readonly #holders = new Map<string, Instance>()

  constructor(fleet: Fleet) {
    this.#fleet = fleet
  }

  async startWorker(version: Version): Promise<void> {
    const instance = await this.#fleet.start(version)
    const worker = instance.queues.open<number>('q', settings).process(
      async ({ key = '', data, atEnd }) => {
        if (this.#holders.has(key)) this.problems.push(`two workers hold ${key}`)
        if (this.#holders.set(key, instance).size > settings.concurrency)
          this.problems.push('too many jobs are active')
        await sleep(instance.world, this.#below(120))
        this.#holders.delete(key)
        if (this.#below(8) === 0) throw new Error('once more')
        atEnd([putJson(`effects/${key}/${data}`, data)])
        return data
      },
      { concurrency: 2 },
    )
    this.#workers.push({ instance, drain: () => worker.drain() })
  }

  async change(): Promise<void> {
    const [worker] = this.#workers.splice(this.#below(3), 1)
    if (worker === undefined) await this.startWorker(this.#below(2) === 0 ? 'old' : 'new')
    else {
      // A short grace period cuts the return of the queue.
      if (this.#below(4) > 0) await Promise.race([worker.drain(), sleep(this.#fleet.world, this.#below(400))])
      worker.instance.crash()
      for (const [key, holder] of this.#holders) if (holder === worker.instance) this.#holders.delete(key)
    }
    await sleep(this.#fleet.world, this.#below(2) === 0 ? this.#below(50) : this.#below(1_000))
  }

  /** Resolves with the number of jobs, once each has given its result. */
  async produce(key: string, producers: readonly Instance[]): Promise<number> {
    const { store, world } = this.#fleet
    const queues = producers.map((producer) => producer.queues.open<number>('q'))
    const any = () => queues[this.#below(queues.length)] as (typeof queues)[number]
    let [added, answered] = [0, 0]
    while (!this.isOver) {
      const n = added++
      const options = { key, id: this.#below(3) === 0 ? `${key}-${1_000 - n}` : undefined }
      const writes = this.#below(4) === 0 ? await any().writes(n, options) : undefined
      if (writes !== undefined) await store.txn(writes)
      const { id } = writes ?? (await any().add(n, options))
      if (options.id !== undefined && (await any().add(-1, options)).isNew)
        this.problems.push(`${id} was added twice`)
      void any()
        .result(id)
        .catch(String)
        .then((result) => {
          if (result !== n) this.problems.push(`job ${n} of ${key} gave ${String(result)}`)
          answered += 1
        })
      await sleep(world, this.#below(400))
    }
    await eventually(world, () => expect(answered).toBe(added))
    return added
  }

  #below(bound: number): number {
    return Math.floor(this.#fleet.world.random.float() * bound)
  }
}

for (let seed = 1; seed <= effort(1, 40); seed++)
  testFleet(
    `each job takes effect once and in order while versions come and go (seed ${seed})`,
    async (fleet) => {
      const churn = new Churn(fleet)
      await churn.startWorker('old')
      const producers = [await fleet.start('old'), await fleet.start('new'), await fleet.start('new')]
      await sleep(fleet.world, 100)
      const produced = Promise.all(keys.map((key) => churn.produce(key, producers)))
      // A queue that has neither a worker nor a job shows no sign of old processes. The first adds must still find one.
      await sleep(fleet.world, 20)
      for (let round = 0; round < 25; round++) await churn.change()
      await churn.startWorker(seed % 2 === 0 ? 'old' : 'new')
      churn.isOver = true
      for (const [i, length] of (await produced).entries()) {
        const { kvs } = await fleet.store.range(prefixRange(`effects/${keys[i]}/`))
        expect(byCreation(kvs).map((kv) => [recordIn(kv), kv.version])).toEqual(
          Array.from({ length }, (_, n) => [n, 1]),
        )
      }
      expect(churn.problems, churn.problems.join()).toEqual([])
    },
    seed,
  )
