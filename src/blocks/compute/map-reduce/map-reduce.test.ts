import { describe, expect, test } from 'vitest'
import {
  type App,
  keysUnder,
  simulate,
  sleep,
  type TestBed,
} from '../../../core/block/test-bed.test-support.ts'
import { ComputeService } from '../compute-service.ts'
import { compareKeys, type Key, type MapReduceJob } from './job-definition.ts'

// oxlint-disable-next-line no-explicit-any -- jobs of every shape
type Job = MapReduceJob<any, any, any, any>

const numbers = (length: number) => Array.from({ length }, (_, i) => i)
const sum = (values: readonly number[]) => values.reduce((a, b) => a + b, 0)

function fail(message: string): never {
  throw new Error(message)
}

/** Three workers on machines of their own. */
async function poolOf(app: App, bed: TestBed, tasks: Record<string, Job>) {
  const worlds: App['world'][] = []
  for (const name of ['a', 'b', 'c'])
    bed.spawn(name, async (other) => {
      worlds.push(other.world)
      await new ComputeService(other).work({ tasks, name, cpu: 2, ttl: '1s' })
    })
  await sleep(app.world, 2_000)
  const files = async () => (await Promise.all(worlds.map(({ disk }) => disk.list('shelf')))).flat()
  return { compute: new ComputeService(app), files, worlds }
}

describe('map-reduce', () => {
  test('gives the same result with a combiner and with compression, and moves fewer bytes', () =>
    simulate(async (app, bed) => {
      const plain: Job = {
        map: (n, emit, { params }) => emit(n % params, n),
        reduce: (_, values, emit) => emit(sum(values)),
      }
      const { compute } = await poolOf(app, bed, { plain, combined: { ...plain, combine: (a, b) => a + b } })
      const moved = []
      for (const [name, compress] of [
        ['plain', false],
        ['plain', true],
        ['combined', false],
      ] as const) {
        const set = await compute.mapReduce(name, {
          input: numbers(30_000),
          params: 3,
          compress,
          splitSize: 1,
          partitions: 2,
        })
        expect(await set.toArray()).toEqual([
          [0, 149_985_000],
          [1, 149_995_000],
          [2, 150_005_000],
        ])
        moved.push(set.stages[0]?.bytes ?? 0)
      }
      const [all = 0, compressed, combined] = moved
      expect(compressed).toBeLessThan(all / 2)
      expect(combined).toBeLessThan(all / 100)
    }))

  const reused = new Set<number>()
  test.each<[string, Job, unknown]>([
    ['NaN', { map: (n, emit) => emit(0, n === 3 ? Number.NaN : n), combine: (a, b) => a + b }, Number.NaN],
    ['Infinity', { map: (n, emit) => emit(0, n < 3 ? Infinity : n), combine: Math.min }, 3],
    ['params', { map: (n, emit, { params }) => emit(0, Math.min(n, params.cap)), combine: Math.max }, 4],
    [
      'an unused NaN',
      {
        map: (_, emit) => emit(0, { rate: Number.NaN }),
        reduce: (_, all, emit) => emit(all.length),
      },
      4,
    ],
    [
      'a Set that map reuses',
      {
        map(n, emit) {
          emit(0, reused.add(n))
          reused.clear()
        },
        combine: (a, b) => new Set(Array.from(a).concat(Array.from(b))),
      },
      new Set([1, 2, 3, 4]),
    ],
    [
      'a typed array',
      {
        map: (n, emit) => emit(0, Float64Array.of(n, 1)),
        combine(a, b) {
          for (let i = 0; i < a.length; i++) a[i] += b[i]
          return a
        },
      },
      Float64Array.of(10, 4),
    ],
  ])('gives the result of a plain loop with %s, also through a second job', (_, job, result) =>
    simulate(async (app, bed) => {
      const { compute } = await poolOf(app, bed, {
        job,
        copy: { map: ([key, value], emit) => emit(key, value) },
      })
      const input = await compute.mapReduce('job', { inputs: [[1, 2], [3], [4]], params: { cap: Infinity } })
      expect(await (await compute.mapReduce('copy', { input })).toArray()).toEqual([[0, result]])
    }),
  )

  test('sorts more than fits in memory, and keeps equal keys in their order', () =>
    simulate(async (app, bed) => {
      const keyOf = (n: number) => (n * 7_919) % 1_000
      const { compute } = await poolOf(app, bed, { sort: { map: (n, emit) => emit(keyOf(n), n) } })
      async function* input() {
        yield* numbers(80_000)
      }
      const set = await compute.mapReduce('sort', { input: input(), memory: '1MiB' })
      const expected = numbers(80_000).sort((a, b) => keyOf(a) - keyOf(b))
      expect((await set.toArray()).map(([, n]) => n).join()).toBe(expected.join())
    }))

  test('takes any text as a key, tells it from a number, and takes no input at all', () =>
    simulate(async (app, bed) => {
      const { compute } = await poolOf(app, bed, {
        count: { map: (key, emit) => emit(key, 1), combine: (a, b) => a + b },
      })
      const sorted = [-1, 2, 10, '', '\t\n', '10', '2', '__proto__', '\ud800']
      const set = await compute.mapReduce('count', {
        inputs: [sorted.toReversed(), new Set(sorted)],
        partitions: 4,
      })
      expect(await set.toArray()).toEqual(sorted.map((key) => [key, 2]))
      const unsorted: [Key, unknown][] = []
      for await (const batch of set.batches({ sorted: false })) unsorted.push(...batch)
      expect(unsorted.sort(([a], [b]) => compareKeys(a, b))).toEqual(sorted.map((key) => [key, 2]))
      expect(await (await compute.mapReduce('count', { input: [] })).toArray()).toEqual([])
    }))

  test('splits a skewed key of a join among reduce tasks', () =>
    simulate(async (app, bed) => {
      let largest = 0
      const join: Job = {
        map: (n, emit, { input }) => (input === 0 ? emit(n, `user ${n}`) : emit(n < 8 ? n : 0, n)),
        partition: (key, partitions) => key % partitions,
        reduce(_, [user, ...orders], emit) {
          largest = Math.max(largest, orders.length)
          for (const order of orders) emit(`${user}: ${order}`)
        },
        splitInput: 1,
      }
      const { compute } = await poolOf(app, bed, { join })
      const set = await compute.mapReduce('join', {
        inputs: [numbers(8), numbers(80_000)],
        splitSize: 1,
        partitions: 4,
      })
      const rows = (await set.toArray()).map(([, row]) => String(row))
      expect(rows.sort().join()).toBe(
        numbers(80_000)
          .map((n) => `user ${n < 8 ? n : 0}: ${n}`)
          .sort()
          .join(),
      )
      expect(largest).toBeLessThan(40_000)
    }))

  test('streams the values of a key that is larger than memory, and may leave them early', () =>
    simulate(async (app, bed) => {
      const job: Job = {
        map: (n, emit) => emit(n % 100 === 0 ? n % 300 : 'huge', n),
        async reduceStream(key, values, emit) {
          let [count, last] = [0, -1]
          for await (const n of values) {
            if (n > last) count++
            last = n
            if (key === 100) break
          }
          emit([count, last])
        },
      }
      const { compute } = await poolOf(app, bed, { job })
      const set = await compute.mapReduce('job', { input: numbers(60_000), memory: '1MiB' })
      expect(await set.toArray()).toEqual([
        [0, [200, 59_700]],
        [100, [1, 100]],
        [200, [200, 59_900]],
        ['huge', [59_400, 59_999]],
      ])
    }))

  test('a reduceStream that catches the loss of its values does not shorten the result', () =>
    simulate(async (app, bed) => {
      const job: Job = {
        map: (n, emit) => emit('all', n),
        async reduceStream(_, values, emit) {
          let count = 0
          try {
            for await (const _value of values) count++
          } catch {}
          emit(count)
        },
      }
      const { compute, worlds } = await poolOf(app, bed, { job })
      const damage = async () => {
        for (const { disk } of worlds)
          for (const name of await disk.list('shelf').catch(() => [])) {
            const file = await disk.open(`shelf/${name}`)
            await file.write((await file.size()) - 100, [Buffer.from('damage')])
          }
      }
      let damaged: Promise<void> | undefined
      const set = await compute.mapReduce('job', {
        input: numbers(60_000),
        onProgress: () => void (damaged ??= damage()),
      })
      expect(await set.toArray()).toEqual([['all', 60_000]])
      expect(set.stages[0]?.repeated).toBe(1)
    }))

  test('repeats only the share of a worker that dies, and counts each record once', () =>
    simulate(async (app, bed) => {
      let mapped = 0
      const job: Job = {
        map: (n, emit) => {
          mapped++
          emit(n % 2, n)
        },
        combine: (a, b) => a + b,
      }
      const { compute } = await poolOf(app, bed, { job })
      let reports = 0
      const set = await compute.mapReduce('job', {
        inputs: numbers(30).map((n) => [n]),
        onProgress: ([map]) => {
          reports++
          if ((map?.done ?? 0) >= 15 && bed.process('a').isRunning) bed.process('a').crash()
        },
      })
      // Repeated tasks are progress too: they can take minutes.
      expect(reports).toBe(set.stages.reduce((sum, { tasks, repeated }) => sum + tasks + repeated, 0))
      expect(await set.toArray()).toEqual([
        [0, 210],
        [1, 225],
      ])
      expect(set.stages[0]?.repeated).toBeGreaterThan(0)
      expect(mapped).toBeLessThanOrEqual(40)
    }))

  test('keeps a data set for further jobs, and computes lost partitions from closed ones', () =>
    simulate(async (app, bed) => {
      let parsed = 0
      const load: Job = {
        map: (n, emit) => {
          parsed++
          emit(n, n)
        },
      }
      const { compute } = await poolOf(app, bed, {
        load,
        add: { map: ([key, n], emit, { params }) => emit(key, n + params.by) },
      })
      const options = { cache: true, partitions: 6, params: { by: 0 } }
      let set = await compute.mapReduce('load', { ...options, input: numbers(100) })
      for (options.params.by = 1; options.params.by <= 3; options.params.by++) {
        await using before = set
        set = await compute.mapReduce('add', { ...options, input: before })
      }
      expect(parsed).toBe(100)
      await sleep(app.world, 5_000)
      bed.process('b').crash()
      expect(await set.toArray()).toEqual(numbers(100).map((n) => [n, n + 6]))
      expect(parsed).toBe(200)
      await set.close()
      expect(await keysUnder(app.store, '/althing/compute/live/jobs/')).toEqual([])
    }))

  test('notices damaged data while the result is read, and goes on where it was', () =>
    simulate(async (app, bed) => {
      const { compute, worlds } = await poolOf(app, bed, { copy: { map: (n, emit) => emit(n, 0) } })
      const set = await compute.mapReduce('copy', { input: numbers(60_000) })
      for (const { disk } of worlds)
        for (const name of await disk.list('shelf')) {
          const file = await disk.open(`shelf/${name}`)
          await file.write((await file.size()) - 100, [Buffer.from('damage')])
        }
      expect((await set.toArray()).map(([key]) => key).join()).toBe(numbers(60_000).join())
      expect(set.stages.map(({ repeated }) => repeated)).toEqual([1, 1])
    }))

  test('leaves no tasks or data behind when its caller dies', () =>
    simulate(async (app, bed) => {
      const { compute, files } = await poolOf(app, bed, { copy: { map: (n, emit) => emit(n, 0) } })
      const caller = bed.spawn('caller', async (other) => {
        const own = new ComputeService(other)
        await own.mapReduce('unknown', { input: await own.mapReduce('copy', { input: [1] }) })
      })
      const left = async () => [(await files()).length, (await compute.status()).tasks.length]
      await sleep(app.world, 5_000)
      expect(await left()).toEqual([2, 1])
      caller.crash()
      await sleep(app.world, 35_000)
      expect(await left()).toEqual([0, 0])
    }))

  test.each<[string, Job]>([
    ['key is undefined', { map: (_, emit) => emit(undefined, 1) }],
    ['the result of partition is 7', { map: (n, emit) => emit(n, 1), partition: () => 7 }],
    ['item 1: no map', { map: () => fail('no map') }],
    ['key "a": no reduce', { map: (n, emit) => emit('a', n), reduce: () => fail('no reduce') }],
    ['key 1: no stream', { map: (n, emit) => emit(n, n), reduceStream: async () => fail('no stream') }],
    ['left out of a job that has reduce', { map() {}, reduce() {}, async reduceStream() {} }],
    ['neither async', { map: (async () => {}) as () => void }],
    ['a value cannot be written as JSON', { map: (n, emit) => emit(n, 1n) }],
    ['may have at most', { map: (n, emit) => emit(n, 'x'.repeat(5e6)) }],
  ])('fails with "%s"', (message, job) =>
    simulate(async (app, bed) => {
      const { compute } = await poolOf(app, bed, { job })
      await expect(compute.mapReduce('job', { input: [1], attempts: 1 })).rejects.toThrow(message)
    }),
  )
})
