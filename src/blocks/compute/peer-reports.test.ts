// Public bug reports of similar products. Those that need real processes are in `test/processes/compute.test.ts`.
import { expect, test } from 'vitest'
import { aborted, type App, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { ComputeService } from './compute-service.ts'
import type { MapReduceJob } from './map-reduce/job-definition.ts'
import type { TaskContext } from './workers/perform.ts'

const numbers = (length: number) => Array.from({ length }, (_, i) => i)

async function poolWith(app: App, tasks: object) {
  const compute = new ComputeService(app)
  await compute.work({ tasks })
  return compute
}

/** A service whose input is its version. */
async function versions(app: App) {
  const running = new Set<string>()
  const compute = await poolWith(app, {
    async web(version: string, { signal }: TaskContext) {
      if (version === 'broken') throw new Error('no config')
      running.add(version)
      await aborted(signal)
      running.delete(version)
    },
  })
  return async (input: string, waitMs: number, options = {}) => {
    await compute.deploy('web', 'web', { input, ...options })
    await sleep(app.world, waitMs)
    return [...running]
  }
}

// piscina#1143
test('a task that throws a plain object fails with its message', () =>
  simulate(async (app) => {
    const compute = await poolWith(app, { fail: () => Promise.reject({ message: 'no stock' }) })
    await expect(compute.run('fail', 0, { attempts: 1 })).rejects.toThrow('failed: no stock')
  }))

// nomad#2841
test('a version that fits no worker stops no instance', () =>
  simulate(async (app) => {
    const deploy = await versions(app)
    await deploy('one', 3_000)
    expect(await deploy('two', 3_000, { cpu: 500 })).toEqual(['one'])
    expect(await deploy('two', 3_000, { labels: { gpu: 'none' } })).toEqual(['one'])
    expect(await deploy('two', 3_000, { cpu: 4 })).toEqual(['two'])
  }))

// nomad#8350
test('a new version does not wait out the pause of one that keeps crashing', () =>
  simulate(async (app) => {
    const deploy = await versions(app)
    await deploy('broken', 22_000)
    expect(await deploy('mended', 3_000)).toEqual(['mended'])
  }))

// ray#42190
test('an object that is changed after it was handed over keeps its earlier value', () =>
  simulate(async (app) => {
    type Row = { n: [number] }
    const row: Row = { n: [0] }
    const set = (n: number) => {
      row.n[0] = n
      return row
    }
    const copy: MapReduceJob<Row, string, Row> = {
      map: ({ n }, emit) => ['a', 'b'].forEach((key) => emit(key, set(n[0]))),
      reduce: (_, rows, emit) => rows.forEach(({ n }) => emit(set(n[0]))),
    }
    const combine = (a: Row, b: Row) => Object.assign(a, { n: [a.n[0] + b.n[0]] })
    const compute = await poolWith(app, { copy, sum: { ...copy, combine } })
    function* rows() {
      for (const n of [1, 2, 4]) yield set(n)
    }
    const run = async (name: string) =>
      (await (await compute.mapReduce<string, Row>(name, { input: rows() })).toArray()).map(
        ([, { n }]) => n[0],
      )
    expect(await run('copy')).toEqual([1, 2, 4, 1, 2, 4])
    expect(await run('sum')).toEqual([7, 7])
  }))

// ray#49900
test('a map that makes much of few items writes it out on the way', () =>
  simulate(async (app) => {
    let [held, most] = [0, 0]
    const expand: MapReduceJob<number, number> = {
      map(_, emit) {
        for (const key of numbers(500)) emit(key, 0)
        held += 500
        most = Math.max(most, held)
      },
      partition() {
        held -= 1
        return 0
      },
    }
    const compute = await poolWith(app, { expand })
    const { stages } = await compute.mapReduce('expand', { input: numbers(40), memory: '1MiB' })
    expect(stages[1]?.records).toBe(20_000)
    expect(most).toBeLessThan(6_000)
  }))

// dask#1938
test('empty partitions can be read, and be the input of another job', () =>
  simulate(async (app) => {
    const small: MapReduceJob<[number, number], number, number> = {
      map: ([key], emit) => key < 6 && emit(key, 1),
      reduce: (key, _, emit) => key < 1 && emit(1),
    }
    const compute = await poolWith(app, { small })
    const input = await compute.mapReduce('small', { inputs: numbers(8).map((n) => [[n]]), partitions: 8 })
    expect(await (await compute.mapReduce('small', { input })).toArray()).toEqual([[0, 1]])
  }))

// piscina#805
test('the next task starts after a waiting and a running one were cancelled', () =>
  simulate(async (app) => {
    const compute = new ComputeService(app)
    const hold = (isLast: boolean, { signal }: TaskContext) => isLast || aborted(signal)
    await compute.work({ tasks: { hold }, cpu: 1 })
    const running = await compute.submit('hold', false)
    await sleep(app.world, 1_000)
    const waiting = await compute.submit('hold', false)
    const last = await compute.submit('hold', true)
    for (const task of [waiting, running]) await task.cancel()
    expect(await last.result()).toBe(true)
  }))

// ray#8192
test('fractions of a core add up to whole ones', () =>
  simulate(async (app) => {
    const compute = new ComputeService(app)
    await compute.work({ tasks: { one: () => 1 }, cpu: 0.3 })
    const gang = await compute.gang('one', numbers(3), { cpu: 0.1 })
    expect(await Promise.all(gang.map((task) => task.result()))).toEqual([1, 1, 1])
    expect(await compute.run('one', 0, { cpu: 0.3 })).toBe(1)
  }))

test.each<[string, MapReduceJob<number, number>]>([
  ['map', { map: (n) => [n, 1] }],
  ['reduce', { map: (n, emit) => emit(n, 1), reduce: (_, values) => values.length }],
])('a %s that returns its results does not end in an empty data set', (name, job) =>
  simulate(async (app) => {
    const compute = await poolWith(app, { job })
    await expect(compute.mapReduce('job', { input: [1] })).rejects.toThrow(`${name} returned`)
  }),
)

test("options under another product's names are refused", () =>
  simulate(async (app) => {
    const compute = new ComputeService(app)
    const options: object = { retries: 5 }
    for (const call of [
      () => compute.submit('a', 0, options),
      () => compute.deploy('a', 'a', options),
      () => compute.mapReduce('a', { ...options, input: [] }),
      () => compute.work({ ...options, commands: ['a'] }),
      () => compute.configure({ tenants: { a: options } }),
    ])
      await expect(call()).rejects.toThrow('retries')
  }))
