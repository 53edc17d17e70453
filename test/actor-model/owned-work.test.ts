// Actors own workflows and jobs, while operators act at random, hosts die, and partitions move to another home.
import { expect, test, vi } from 'vitest'
import { Teller } from '../../src/blocks/actors/calling/teller.ts'
import { startHomes } from '../../src/blocks/actors/homes/homes.test-support.ts'
import { openOwners, type Order, Outside } from '../../src/blocks/actors/owned-work.test-support.ts'
import {
  type App,
  eventually,
  simulate,
  sleep,
  type TestBed,
} from '../../src/core/block/test-bed.test-support.ts'
import { ifError } from '../../src/core/contracts/errors.ts'
import type { SeededRandom } from '../../src/testing/world/seeded-random.ts'
import { effort } from '../levels/level.ts'

const patient = { timeout: '1m' }
const jobEnds: Record<string, string> = { completed: 'completed', cancelled: 'cancelled', dead: 'failed' }

class Scene {
  readonly #app: App
  readonly #bed: TestBed
  readonly #random: SeededRandom
  readonly #seen: Set<string>
  readonly #outside = new Outside()
  readonly #connect: (app: App) => App
  readonly #client: ReturnType<typeof openOwners>
  readonly #kills: number

  constructor(app: App, bed: TestBed, seen: Set<string>) {
    this.#app = app
    this.#bed = bed
    this.#seen = seen
    this.#random = bed.simulation.random('program')
    this.#connect = startHomes(bed, ['other']).connect
    this.#client = openOwners(this.#connect(app))
    this.#kills = this.#random.integer(0, 2)
  }

  async play(): Promise<void> {
    await Promise.all([this.#join(0), this.#join(1)])
    const works = Array.from({ length: 8 }, (_, at) => this.#operate(`actor${at % 3}`, this.#order(`w${at}`)))
    const [checks] = await Promise.all([
      Promise.all([...works, this.#erase(this.#order('erased'))]),
      this.#kill(),
      this.#move(),
    ])
    await sleep(this.#app.world, 30_000)
    for (const check of checks) await check()
  }

  #order(id: string): Order {
    const random = this.#random
    const timeout = random.chance(0.15) ? 400 : undefined
    return {
      id,
      timeout,
      kind: random.pick(['workflow', 'job']),
      plan: random.pick(['succeed', 'fail', 'wait']),
    }
  }

  #pause(): Promise<void> {
    return sleep(this.#app.world, this.#random.integer(0, this.#random.pick([0, 30, 200, 800])))
  }

  #join(index: number): Promise<unknown> {
    return new Promise((resolve) =>
      this.#bed.spawn(`host${index}`, async (app) => {
        const { owners } = openOwners(this.#connect(app), this.#outside)
        resolve(await owners.host())
      }),
    )
  }

  async #kill(): Promise<void> {
    for (let index = 0; index < this.#kills; index++) {
      await this.#pause()
      this.#bed.process(`host${index}`).crash()
      await this.#join(index + 2)
    }
  }

  async #move(): Promise<void> {
    await this.#pause()
    if (this.#random.chance(0.4)) await this.#client.owners.setHomes(['main', 'other'])
  }

  /** The ending as an operator sees it, or `undefined` while there is none. */
  async #endOf({ kind, id }: Order): Promise<string | undefined> {
    const { runs, queues } = this.#client
    if (kind === 'job') return jobEnds[(await queues.overview.job('job', id)).state]
    const { state, error = '' } = await runs.status(id)
    if (state !== 'aborted') return state === 'completed' || state === 'terminated' ? state : undefined
    return error.includes('a bug') ? 'failed' : error.includes('time') ? 'timed-out' : 'cancelled'
  }

  /** Stops the work and runs it again at random. Returns the check of what its owner has heard. */
  async #operate(actor: string, order: Order): Promise<() => Promise<void>> {
    const { owners, statesOf, output } = this.#client
    const { id, kind } = order
    const ends: (string | undefined)[] = []
    await this.#pause()
    await owners.call(actor, 'start', order, patient)
    do {
      await this.#pause()
      if (this.#random.chance(0.5)) await this.#stop(order)
      else if (order.plan === 'wait' || ends.length > 0) this.#outside.fixed.add(id)
      while ((await this.#endOf(order).catch(ifError('not-found'))) === undefined)
        await sleep(this.#app.world, 300)
      ends.push(await this.#endOf(order))
      this.#seen.add(`${kind} ${ends.at(-1)}`)
    } while (await this.#followUp(order, ends.at(-1)))
    return async () => {
      expect(await statesOf(actor, id), `the owner of ${id} hears each ending once, in order`).toEqual(ends)
      const done = this.#outside.done.filter((each) => each === id).length
      expect(done, `${id} does not run again unasked`).toBeLessThanOrEqual(ends.length + this.#kills)
      if (kind === 'workflow') expect((await output(id).read())?.state, `the output of ${id}`).toBe('ended')
    }
  }

  async #stop({ kind, id, plan, timeout }: Order): Promise<void> {
    const { runs, jobs } = this.#client
    const isRunning = plan === 'wait' && timeout === undefined && !this.#outside.fixed.has(id)
    const isStopped = await (kind === 'job'
      ? jobs.cancel(id)
      : runs[this.#random.pick(['cancel', 'terminate'] as const)](id))
    if (isRunning) expect(isStopped, `a stop reaches ${id} from its commit on`).toBe(true)
  }

  /** True if the work runs again. */
  async #followUp({ kind, id }: Order, end: string | undefined): Promise<boolean> {
    const { runs, jobs } = this.#client
    const actions = {
      leave: () => {},
      ...(kind === 'job' &&
        end === 'failed' && { replay: () => jobs.replayDeadLetter(id), drop: () => jobs.dropDeadLetter(id) }),
      ...(kind === 'workflow' && { erase: () => runs.erase(id), restart: () => runs.restart(id) }),
      ...(kind === 'workflow' && end !== 'completed' && { resume: () => runs.resume(id) }),
    }
    const [name, act] = this.#random.pick(Object.entries(actions))
    this.#seen.add(name)
    await act()
    return ['replay', 'restart', 'resume'].includes(name)
  }

  async #erase(given: Order): Promise<() => Promise<void>> {
    const { owners } = this.#client
    const order = { ...given, plan: 'wait' } as const
    await owners.call('erased', 'start', order, patient)
    await this.#pause()
    await eventually(this.#app.world, () => owners.destroy('erased', { erase: true, ...patient }))
    return async () => {
      const end = await this.#endOf(order).catch(ifError('not-found', 'gone'))
      expect(end, "an erased actor's work is gone").toBe(order.kind === 'job' ? 'cancelled' : 'gone')
      expect(await owners.list({ prefix: 'erased' }), 'no ending brings an actor back').toEqual([])
    }
  }
}

test('an owner hears of every ending exactly once, whatever operators do', async () => {
  const seen = new Set<string>()
  for (let seed = 1; seed <= effort(10, 100); seed++)
    await simulate((app, bed) => new Scene(app, bed, seen).play(), seed)
  const ends = ['completed', 'failed', 'cancelled'].flatMap((end) => [`job ${end}`, `workflow ${end}`])
  expect([...seen]).toEqual(
    expect.arrayContaining([...ends, 'workflow terminated', 'replay', 'resume', 'restart', 'erase']),
  )
})

test("the check notices if a start's second ending is taken for a repeat", async () => {
  const store = Reflect.get(Teller.prototype, 'store')
  using _ = vi.spyOn(Teller.prototype, 'store').mockImplementation(function (this: Teller, record, order) {
    return store.call(this, record, order, { key: record.from })
  })
  const play = async (): Promise<void> => {
    for (let seed = 1; seed <= 10; seed++)
      await simulate((app, bed) => new Scene(app, bed, new Set()).play(), seed)
  }
  await expect(play()).rejects.toThrow('hears each ending once')
})
