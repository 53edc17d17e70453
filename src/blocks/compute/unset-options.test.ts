import { expect, test } from 'vitest'
import { prefixRange } from '../../core/base/bytes.ts'
import { failureReportsPrefix } from '../../core/block/failure-reports.ts'
import { type App, type Bed, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { ComputeService } from './compute-service.ts'
import type { MapReduceJob } from './map-reduce/job-definition.ts'
import type { TaskContext } from './workers/perform.ts'
import { worldMachine } from './workers/world-machine.ts'

const mebibyte = 1024 ** 2

/** Each of the first workers dies as soon as it gets a task. */
function dyingWorkers(app: App, bed: Bed, count: number): void {
  const worker = bed.spawn(`worker${count}`, async (own) => {
    const work = (): unknown => {
      if (count === 0) return 'done'
      app.world.timers.after(1, () => {
        worker.crash()
        dyingWorkers(app, bed, count - 1)
      })
      return new Promise(() => {})
    }
    await new ComputeService(own).work({ tasks: { work }, ttl: '1s' })
  })
}

test('a task outlasts four lost workers', () =>
  simulate(async (app, bed) => {
    dyingWorkers(app, bed, 4)
    expect(await new ComputeService(app).run('work')).toBe('done')
  }))

test.each([
  [{}, 5, 'died 5 times in a row'],
  [{ attempts: 2 }, 2, 'lost its lease'],
])('a task with %o that keeps killing its worker fails after %i attempts', (options, attempts, text) =>
  simulate(async (app, bed) => {
    dyingWorkers(app, bed, 9)
    await expect(new ComputeService(app).run('work', null, options)).rejects.toMatchObject({
      message: expect.stringContaining(text),
      details: { reason: 'worker-lost', attempts },
    })
  }),
)

test('a task runs once through an outage of the store', () =>
  simulate(async (app, bed) => {
    const compute = new ComputeService({ ...app, world: { ...app.world, maxOutageMs: 30_000 } })
    let runs = 0
    await compute.work({ tasks: { work: () => sleep(app.world, 30_000).then(() => ++runs) } })
    const task = await compute.submit('work')
    await sleep(app.world, 1_000)
    const heal = bed.isolate('app')
    await sleep(app.world, 20_000)
    heal()
    expect(await task.result()).toBe(1)
  }))

test('a silent task is named as stuck and goes on, and one that saves checkpoints is not named', () =>
  simulate(async (app) => {
    const compute = new ComputeService(app)
    const work = async (saves: boolean, { checkpoint }: TaskContext) => {
      await sleep(app.world, 160_000)
      if (saves) await checkpoint.save(1)
      return await sleep(app.world, 160_000).then(() => 'done')
    }
    await compute.work({ tasks: { work } })
    const results = Promise.all([compute.run('work', false), compute.run('work', true)])
    const named = async () => (await app.store.range(prefixRange(failureReportsPrefix))).count
    await sleep(app.world, 310_000)
    expect([await named(), await results]).toEqual([1, ['done', 'done']])
    await sleep(app.world, 100)
    expect(await named()).toBe(0)
  }))

test('only a memory limit that the submitter has set ends a task', () =>
  simulate(async (app) => {
    const seen: number[][] = []
    const compute = new ComputeService({
      ...app,
      // Its other tasks leave none of them more than it has reserved.
      openMachine: async (options) => {
        const machine = worldMachine(app.world, options)
        const run: typeof machine.run = async (call, ...rest) => {
          const { needs, memoryMax } = call.task
          seen.push([needs.memory / mebibyte, memoryMax / mebibyte])
          if (needs.memory >= 2_048 * mebibyte) return await machine.run(call, ...rest)
          return { failure: { reason: 'out-of-memory', message: 'its worker was full' } }
        }
        return { ...machine, run }
      },
    })
    await compute.work({ tasks: { work: () => 'done' }, memory: '4GiB' })
    expect(await compute.run('work')).toBe('done')
    expect(seen.splice(0)).toEqual([256, 512, 1_024, 2_048].map((reserved) => [reserved, 4_096]))
    await expect(compute.run('work', null, { memory: '256MiB' })).rejects.toMatchObject({ code: 'failed' })
    expect(seen).toEqual(Array.from({ length: 3 }, () => [256, 256]))
  }))

test("configuring one rule of a tenant keeps the tenant's others", () =>
  simulate(async (app) => {
    const compute = new ComputeService(app)
    await compute.configure({ tenants: { search: { max: 0.5 } } })
    const { tenants } = await compute.configure({ tenants: { search: { weight: 2, max: undefined } } })
    expect(tenants).toEqual({ search: { weight: 2, most: 0.5 } })
  }))

test('dates keep their type and value between the tasks of a map-reduce job', () =>
  simulate(async (app) => {
    const latest: MapReduceJob<number, string, Date> = {
      map(ms, emit) {
        const date = new Date(ms)
        emit('latest', date)
        date.setTime(0)
      },
      combine: (a, b) => (a > b ? a : b),
    }
    const compute = new ComputeService(app)
    await compute.work({ tasks: { latest } })
    const result = await compute.mapReduce('latest', { inputs: [[1, 9], [5]] })
    expect(await result.toArray()).toEqual([['latest', new Date(9)]])
  }))

test('a date in params stays one, and a value whose content would be lost fails the job', () =>
  simulate(async (app) => {
    class Sum {
      readonly #total = 1
      get total(): number {
        return this.#total
      }
    }
    const job: MapReduceJob<string, string, unknown, { since: Date }> = {
      map: (kind, emit, { params }) => emit(kind, kind === 'sum' ? new Sum() : params.since.getTime()),
    }
    const compute = new ComputeService(app)
    await compute.work({ tasks: { job } })
    const run = (kind: string) => compute.mapReduce('job', { input: [kind], params: { since: new Date(7) } })
    expect(await (await run('date')).toArray()).toEqual([['date', 7]])
    await expect(run('sum')).rejects.toThrow('an instance of Sum with private fields')
  }))
