import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { jsonBytes } from '../../../core/base/json-bytes.ts'
import { keys, runKey } from '../compute-keys.ts'
import type { TaskRecord, WorkerRecord } from '../records.ts'
import { noResources, plus } from '../resources.ts'
import { type TaskOptions, taskSpec } from '../task-options.ts'
import { type FitScore, spread } from './fit-score.ts'
import { Plan } from './plan.ts'
import { Pool } from './pool.ts'
import { alarmsOf } from './room.ts'
import { changedSettings, defaultSettings, type SchedulerOptions } from './settings.ts'
import { Shares } from './shares.ts'

const GiB = 1024 ** 3
const sized = (cpu: number, memory: number) => ({ ...noResources, cpu: cpu * 1_000, memory: memory * GiB })
const idle = { use: noResources, available: sized(0, 1e3), loopDelayMs: 0, heap: 0, tasks: {} }

class Bench {
  nowMs = 0
  readonly pool = new Pool(() => this.nowMs)
  stopped: string[] = []
  #revision = 0

  constructor(options: SchedulerOptions = {}) {
    this.pool.settings = changedSettings(defaultSettings, options)
  }

  worker(name: string, cpu: number, memory = 64, more: Partial<WorkerRecord> = {}) {
    const record = {
      name,
      functions: ['f'],
      commands: [],
      labels: {},
      capacity: sized(cpu, memory),
      measured: idle,
    }
    return this.#put(keys.workers + name, { ...record, ...more })
  }

  task(id: string, options: TaskOptions = {}, more: Partial<TaskRecord> = {}) {
    return this.#put(keys.tasks + id, { ...taskSpec('f', options), nonce: id, ...more })
  }

  many(tenant: string, count: number, options: TaskOptions = {}) {
    for (let i = 0; i < count; i++) this.task(`${tenant}${i}`, { tenant, ...options })
    return this
  }

  gang(size: number, options: TaskOptions = {}) {
    for (let i = 0; i < size; i++) this.task(`g.${i}`, options, { gang: { id: 'g', size } })
    return this
  }

  /** Plans, and does as planned. */
  round(score?: FitScore) {
    const { starts, stops } = new Plan(this.pool, this.nowMs, score)
    for (const { task, worker } of starts.flat()) this.#put(runKey(worker, task.id), task)
    for (const { run } of stops) this.#put(run.key, { ...run, stop: 'preempted' })
    this.stopped = stops.map(({ run }) => run.id)
    return starts.flat().map(({ task, worker }) => `${task.id}@${worker}`)
  }

  end(id: string, isDone = true) {
    if (isDone) this.pool.apply(keys.tasks + id, undefined)
    for (const { key } of this.pool.runs.get(id) ?? []) this.pool.apply(key, undefined)
    return this
  }

  running(...tenants: string[]) {
    return tenants.map((name) => this.pool.allRuns().filter(({ tenant }) => tenant === name).length)
  }

  #put(key: string, value: unknown) {
    const at = ++this.#revision
    this.pool.apply(key, {
      key,
      value: jsonBytes(value),
      createRevision: at,
      modRevision: at,
      version: 1,
      lease: 0,
    })
    return this
  }
}

describe('placement', () => {
  const two = (options?: SchedulerOptions) => new Bench(options).worker('v', 4).worker('w', 4).many('a', 2)

  test('spreads by default, packs if asked, and takes any score', () => {
    expect(two().round()).toEqual(['a0@v', 'a1@w'])
    expect(two({ placement: 'pack' }).round()).toEqual(['a0@v', 'a1@v'])
    expect(two().round((_, { worker }) => Number(worker.name === 'w'))).toEqual(['a0@w', 'a1@w'])
    expect(spread(sized(1, 1), { worker: {} as WorkerRecord, free: sized(2, 4), load: 0.25 })).toBeCloseTo(
      0.675,
    )
  })

  test.each<[string, Partial<WorkerRecord>]>([
    ['is busy with other programs', { measured: { ...idle, use: sized(4, 0) } }],
    ['has less memory than it declared', { measured: { ...idle, available: sized(0, 0.1) } }],
    ['has a blocked event loop', { measured: { ...idle, loopDelayMs: 1_500 } }],
    ['has a full heap', { measured: { ...idle, heap: 0.95 } }],
    ['drains', { isDraining: true }],
    ['has a program of that name, but no function', { functions: [], commands: ['f'] }],
  ])('avoids a worker that %s', (_, more) => {
    expect(two().worker('v', 4, 64, more).round()).toEqual(['a0@w', 'a1@w'])
  })

  test.each([
    ['cpu', 90],
    ['memory', 85],
    ['disk', 80],
    ['network', 80],
  ])('raises an alarm when %s is over %i %', (name, level) => {
    const capacity = { cpu: 100, memory: 100, disk: 100, network: 100 }
    const at = (used: number) =>
      alarmsOf({
        capacity,
        measured: { ...idle, use: { ...noResources, [name]: used } },
      } as unknown as WorkerRecord)
    expect([at(level), at(level + 1)]).toEqual([[], [name]])
  })

  test('waits for the worker, then for its zone, then takes any', () => {
    const bench = new Bench()
      .worker('far', 8)
      .worker('rack', 1, 64, { zone: 'z' })
      .worker('own', 1, 64, { zone: 'z' })
    bench.many('a', 3, { near: { worker: 'own' } })
    const rounds = [0, 2_999, 3_000, 5_999, 6_000].map((nowMs) => Object.assign(bench, { nowMs }).round())
    expect(rounds).toEqual([['a0@own'], [], ['a1@rack'], [], ['a2@far']])
    expect(bench.task('b', { near: { worker: 'gone' } }).round()).toEqual(['b@far'])
  })

  test('starts a gang whole or not at all, and lets others use the room meanwhile', () => {
    const bench = new Bench().worker('v', 2).gang(3).task('small')
    expect(bench.round()).toEqual(['small@v'])
    expect(bench.worker('w', 2).round()).toHaveLength(3)
  })

  test.each(['a task', 'a gang'])('saves room for %s that small tasks keep overtaking', (kind) => {
    const bench = new Bench().worker('w', 4).many('a', 4)
    bench.round()
    if (kind === 'a gang') bench.gang(4, { tenant: 'a' })
    else bench.task('g.0', { cpu: 4, tenant: 'a' })
    for (let i = 0; i < 100 && !bench.pool.runs.has('g.0'); i++) {
      bench.nowMs += 1_000
      bench
        .end(`a${i}`)
        .task(`a${i + 4}`, { tenant: 'a' })
        .round()
    }
    expect(bench.nowMs).toBe(33_000)
  })

  test("small tasks do not starve a larger one under their tenant's max", () => {
    const bench = new Bench({ reserveAfter: 500, tenants: { a: { max: 0.5 } } }).worker('w', 4).many('a', 2)
    bench.round()
    bench.task('never', { tenant: 'a', cpu: 3 }).task('large', { tenant: 'a', cpu: 2 })
    expect(bench.task('early', { tenant: 'a' }).end('a0').round()).toEqual(['early@w'])
    bench.nowMs = 500
    expect(bench.task('late', { tenant: 'a' }).task('other').end('a1').round()).toEqual(['other@w'])
    expect(bench.end('early').round()).toEqual(['large@w'])
    expect(bench.end('large').round()).toEqual(['late@w'])
  })

  test('saves no room for a task that could never fit', () => {
    const bench = new Bench({ reserveAfter: 0 })
      .worker('w', 4)
      .task('service', {}, { service: { name: 's', version: '', index: 0 } })
      .task('a')
    bench.round()
    expect(bench.task('huge', { cpu: 4 }).gang(4).task('b').round()).toEqual(['b@w'])
  })
})

describe('policies', () => {
  test('fair gives the allocation of the DRF paper, section 4.1', () => {
    const bench = new Bench()
      .worker('w', 9, 18)
      .many('a', 9, { cpu: 1, memory: '4GiB' })
      .many('b', 9, { cpu: 3, memory: '1GiB' })
    bench.round()
    expect(bench.running('a', 'b')).toEqual([3, 2])
  })

  // Allocations and orders from Apache Mesos, src/tests/sorter_tests.cpp at 02c00e2. Each tenant: cores, memory, weight.
  test.each<[number, number, Record<string, number[]>, string]>([
    [100, 100, { a: [5, 5], b: [6, 6], c: [1, 1], d: [3, 1] }, 'cdab'],
    [50, 100, { b: [2, 2], c: [1, 1], d: [3, 1], e: [1, 5] }, 'cbed'],
    [50, 200, { b: [2, 2], c: [1, 16], d: [3, 1], e: [1, 5], f: [5, 1] }, 'ebdcf'],
    [100, 100, { a: [5, 5], b: [6, 6, 2], c: [4, 4], d: [10, 20, 10] }, 'dbca'],
    [100, 100, { a: [5, 5], c: [4, 4], d: [20, 45, 10], e: [1, 1, 0.1] }, 'cdae'],
    [10, 100, { a: [2, 1], b: [1, 2] }, 'ba'],
    [100, 10, { a: [2, 1], b: [1, 2] }, 'ab'],
    [10, 100, { a: [2, 1], b: [1, 3] }, 'ba'],
    [100, 100, { a: [2, 1], b: [1, 3] }, 'ab'],
  ])('fair ranks tenants as Mesos does, case %#', (cpu, memory, held, order) => {
    const tenants = Object.fromEntries(Object.entries(held).map(([name, [, , weight]]) => [name, { weight }]))
    const shares = new Shares({ ...defaultSettings, tenants }, sized(cpu, memory))
    for (const [name, [cores = 0, bytes = 0]] of Object.entries(held)) shares.add(name, sized(cores, bytes))
    expect(
      Object.keys(held)
        .sort((a, b) => shares.rank(a) - shares.rank(b))
        .join(''),
    ).toBe(order)
  })

  const cases: [SchedulerOptions, number[]][] = [
    [{ policy: 'fifo' }, [10, 0]],
    [{ policy: 'fair' }, [5, 5]],
    [{ tenants: { b: { weight: 4 } } }, [2, 8]],
    [{ policy: 'capacity', tenants: { b: { guaranteed: 0.3 } } }, [7, 3]],
    [{ policy: 'fifo', tenants: { a: { max: 0.4 } } }, [4, 6]],
  ]

  test.each(cases)('%j divides ten cores as %j', (options, shares) => {
    const bench = new Bench(options).worker('w', 10).many('a', 20).many('b', 20)
    bench.round()
    expect(bench.running('a', 'b')).toEqual(shares)
  })

  test.each(cases)('%j reaches %j by preemption, and stays there', (options, shares) => {
    const bench = new Bench({ ...options, preempt: true }).worker('w', 10).many('a', 20)
    bench.round()
    bench.many('b', 20).round()
    for (const id of bench.stopped) bench.end(id, false)
    bench.round()
    expect([bench.running('a', 'b'), bench.stopped]).toEqual([shares, []])
  })

  test('preempts no more than it needs, and starts nothing until the victims are gone', () => {
    const bench = new Bench({ preempt: true })
      .worker('w', 5)
      .task('large', { cpu: 3 })
      .task('small')
      .task('safe', { preemptible: false })
    bench.round()
    expect([bench.task('urgent', { cpu: 2, priority: 1 }).task('late').round(), bench.stopped]).toEqual([
      [],
      ['large'],
    ])
    expect([bench.round(), bench.stopped]).toEqual([[], []])
    expect(bench.end('large', false).round()).toEqual(['urgent@w', 'late@w'])
    expect([bench.gang(5, { priority: 2 }).round(), bench.stopped]).toEqual([[], []])
  })

  test('never overbooks, stops preempting, and gets every task done', async () => {
    const task = fc.record({
      cpu: fc.integer({ min: 1, max: 4 }),
      memory: fc.constantFrom('1GiB', '3GiB'),
      priority: fc.nat(1),
      tenant: fc.constantFrom('a', 'b', 'constructor'),
    })
    const options = fc.record({
      policy: fc.constantFrom('fair', 'fifo', 'capacity'),
      preempt: fc.boolean(),
      reserveAfter: fc.constantFrom(0, 1e6),
    })
    const property = fc.property(
      options,
      fc.array(task, { maxLength: 30, size: 'max' }),
      (settings, tasks) => {
        const bench = new Bench({ ...settings, tenants: { a: { guaranteed: 0.5 } } })
          .worker('v', 4, 4)
          .worker('w', 5, 8)
        const settle = () => {
          for (let rounds = 0; bench.round().length + bench.stopped.length > 0; rounds++) {
            expect(rounds).toBeLessThan(20)
            for (const [id, { capacity }] of bench.pool.workers) {
              const free = bench.pool
                .allRuns()
                .reduce((left, run) => (run.worker === id ? plus(left, run.needs, -1) : left), capacity)
              expect(Math.min(free.cpu, free.memory)).toBeGreaterThanOrEqual(0)
            }
            for (const id of bench.stopped) bench.end(id, false)
          }
        }
        for (const [i, each] of tasks.entries()) {
          bench.task(`t${i}`, each)
          settle()
        }
        for (const _ of tasks) {
          bench.end(bench.pool.allRuns()[0]?.id ?? '')
          settle()
        }
        expect(bench.pool.tasks.size).toBe(0)
      },
    )
    await fc.assert(property, { numRuns: 300 })
  })
})
