import { describe, expect, test } from 'vitest'
import { pause } from '../../core/contracts/waiting.ts'
import { interrupt } from '../../core/block/interrupt.ts'
import { putJson } from '../../core/block/key-operations.ts'
import { aborted, type App, keysUnder, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { QueueService } from '../queues/queue-service.ts'
import { ComputeService } from './compute-service.ts'
import { noResources } from './resources.ts'
import type { TaskContext } from './workers/perform.ts'
import { worldMachine } from './workers/world-machine.ts'

const where = ({ worker }: TaskContext) => worker.split('-')[0]

async function poolOf(
  app: App,
  work: (input: never, context: TaskContext) => unknown,
  names = ['a', 'b'],
  cpu = 4,
) {
  const compute = new ComputeService(app)
  const workers = []
  for (const name of names) workers.push(await compute.work({ tasks: { work }, name, cpu }))
  return { compute, workers }
}

describe('a task', () => {
  test('is retried on another worker', () =>
    simulate(async (app) => {
      const { compute } = await poolOf(app, (_, context) =>
        where(context) === 'a' ? Promise.reject(new Error('bad')) : context.attempt,
      )
      expect(await compute.run('work', null, { near: { worker: 'a' } })).toBe(2)
    }))

  test('times out, even if it ignores its signal', () =>
    simulate(async (app) => {
      const { compute } = await poolOf(app, () => new Promise(() => {}))
      await expect(compute.run('work', null, { timeout: '1s' })).rejects.toMatchObject({
        details: { reason: 'timeout', attempts: 3 },
      })
    }))

  test('is cancelled by the signal of run', () =>
    simulate(async (app) => {
      const impatient = new AbortController()
      let stopped: Promise<unknown> | undefined
      const { compute } = await poolOf(app, (_, { signal }) => {
        impatient.abort()
        stopped = aborted(signal)
        return stopped
      })
      await expect(compute.run('work', null, { signal: impatient.signal })).rejects.toMatchObject({
        code: 'aborted',
      })
      expect(String(await stopped)).toContain('cancelled')
    }))

  test('that straggles gets a copy, and only the first result counts', () =>
    simulate(async (app) => {
      const { compute } = await poolOf(app, async (isSlow, context) => {
        await pause(app.world, isSlow && where(context) === 'a' ? 60_000 : 1_000, context.signal)
        if (isSlow) context.atEnd([putJson(`/done/${where(context)}`, 1)])
        return where(context)
      })
      const results = [false, false, false, true].map((isSlow) =>
        compute.run('work', isSlow, { speculate: true, near: { worker: 'a' } }),
      )
      expect(await Promise.all(results)).toEqual(['a', 'a', 'a', 'b'])
      await sleep(app.world, 1_000)
      expect([
        await keysUnder(app.store, '/done/'),
        await keysUnder(app.store, '/althing/compute/live/runs/'),
      ]).toEqual([['/done/b'], []])
    }))

  test.each([
    ['drain', 'a'],
    ['close', 'a'],
    [interrupt, 'b'],
  ] as const)('loses no attempt when its worker is told to %s', (how, expected) =>
    simulate(async (app) => {
      const { compute, workers } = await poolOf(app, (_, context) =>
        pause(app.world, 20_000, context.signal).then(() => where(context)),
      )
      const task = await compute.submit('work', null, { attempts: 1, near: { worker: 'a' } })
      await sleep(app.world, 1_000)
      await workers[0]?.[how]()
      expect(await task.result()).toBe(expected)
    }),
  )

  test('that is preempted may save a checkpoint, and loses no attempt', () =>
    simulate(async (app) => {
      const work = async (isUrgent: boolean, { signal, checkpoint }: TaskContext) => {
        if (!isUrgent && checkpoint.state === undefined) await checkpoint.save(String(await aborted(signal)))
        return [signal.aborted, checkpoint.state]
      }
      const { compute } = await poolOf(app, work, ['a'], 1)
      await compute.configure({ preempt: true })
      const low = await compute.submit('work', false, { attempts: 1 })
      await sleep(app.world, 1_000)
      await compute.run('work', true, { priority: 1, id: 'urgent' })
      expect(await low.result()).toEqual([false, expect.stringContaining('preempted for task urgent')])
    }))

  test.each<[string, (context: TaskContext) => unknown]>([
    ['result cannot be written as JSON', () => 2n ** 1024n],
    ['may have at most', () => 'x'.repeat(600_000)],
    ['the store refused its result', (context) => context.atEnd([putJson('/a', 1), putJson('/a', 2)])],
  ])('fails with "%s"', (message, work) =>
    simulate(async (app) => {
      const { compute } = await poolOf(app, (_, context) => work(context))
      await expect(compute.run('work')).rejects.toThrow(message)
    }),
  )

  test('starts though the fit score throws', () =>
    simulate(async (app) => {
      const compute = new ComputeService(app)
      await compute.work({ tasks: { work: () => 1 }, score: () => JSON.parse('') })
      expect(await compute.run('work')).toBe(1)
    }))

  // oxlint-disable-next-line no-explicit-any -- callers without types
  test.each<[string, (compute: any) => Promise<unknown>]>([
    ['cpu', (compute) => compute.submit('f', 1, { cpu: '2' })],
    ['memory', (compute) => compute.submit('f', 1, { memory: 512 })],
    ['maxMemory', (compute) => compute.submit('f', 1, { maxMemory: '1MiB' })],
    ['labels.gpu', (compute) => compute.submit('f', 1, { labels: { gpu: true } })],
    ['near', (compute) => compute.submit('f', 1, { near: 'a' })],
    ['task', (compute) => compute.submit(() => 1)],
    ['command', (compute) => compute.submit({ command: 'ls -l' })],
    ['inputs', (compute) => compute.gang('f', [])],
    ['tasks', (compute) => compute.work({})],
    ['address', (compute) => compute.work({ commands: ['ls'], address: '0.0.0.0:1' })],
    ['scale.by', (compute) => compute.deploy('s', 'f', { instances: { min: 1, max: 2 } })],
    ['scale.target', (compute) => compute.deploy('s', 'f', { scale: { by: 'cpu', target: 70 } })],
    ['tenants.a.guaranteed', (compute) => compute.configure({ tenants: { a: { guaranteed: 30 } } })],
    ['input', (compute) => compute.mapReduce('f', { input: 'a.txt' })],
    ['partitions', (compute) => compute.mapReduce('f', { input: [], partitions: 0 })],
  ])('a wrong %s is refused before anything is stored', (field, call) =>
    simulate(async (app) => {
      await expect(call(new ComputeService(app))).rejects.toMatchObject({
        code: 'invalid-argument',
        details: { field },
      })
      expect(await keysUnder(app.store, '/althing/compute/')).toEqual([])
    }),
  )
})

describe('a service', () => {
  function instances() {
    const up = new Map<TaskContext, string>()
    const work = async (version: string, context: TaskContext) => {
      if (version === 'broken') throw new Error('cannot start')
      up.set(context, `${version}@${where(context)}`)
      await aborted(context.signal)
      up.delete(context)
    }
    return { up, work, list: () => [...up.values()].sort() }
  }

  test('keeps its instances apart, and moves them when a worker is cut off or drains', () =>
    simulate(async (app, bed) => {
      const { work, list } = instances()
      bed.spawn('other', async (other) => void (await poolOf(other, work, ['c'])))
      const { compute, workers } = await poolOf(app, work)
      await compute.configure({ placement: 'pack' })
      await compute.deploy('web', 'work', { instances: 3, input: 'v1' })
      await sleep(app.world, 2_000)
      expect(list()).toEqual(['v1@a', 'v1@b', 'v1@c'])
      expect((await compute.why('web:0')).state).toBe('running')
      bed.isolate('other')
      await workers[0]?.drain()
      await sleep(app.world, 12_000)
      expect(list()).toEqual(['v1@b', 'v1@b', 'v1@b'])
      await compute.undeploy('web')
      await sleep(app.world, 2_000)
      expect(list()).toEqual([])
    }))

  test('is replaced one instance at a time, so a broken version takes only one', () =>
    simulate(async (app) => {
      const { work, list } = instances()
      const { compute } = await poolOf(app, work, ['a'])
      const after = async (input: string, ms: number) => {
        await compute.deploy('web', 'work', { instances: 3, input })
        await sleep(app.world, ms)
        return list().join().replaceAll('@a', '')
      }
      expect([await after('v1', 10_000), await after('broken', 60_000)]).toEqual(['v1,v1,v1', 'v1,v1'])
      expect((await compute.status()).services).toMatchObject([{ running: 2, wanted: 3, restarts: 8 }])
      expect([await after('v2', 3_000), await after('v2', 20_000)]).toEqual(['v1,v1,v2', 'v2,v2,v2'])
    }))

  test.each(['metric', 'queue', 'cpu'] as const)('scales by %s: up at once, down after the cooldown', (by) =>
    simulate(async (app) => {
      const { up, work } = instances()
      let demand = 0
      const compute = new ComputeService({
        ...app,
        openMachine: async (options) => {
          const machine = worldMachine(app.world, options)
          const uses = () =>
            [...up.keys()].map(({ id }) => [id, { ...noResources, cpu: (1_000 * demand) / up.size }])
          return { ...machine, measure: () => ({ ...machine.measure(), tasks: Object.fromEntries(uses()) }) }
        },
      })
      await compute.work({ tasks: { work }, cpu: 8 })
      const queue = new QueueService(app).open('mail')
      await compute.deploy('web', 'work', {
        instances: { min: 1, max: 5 },
        scale: { by, queue: 'mail', target: 1 } as never,
      })
      const jobs: string[] = []
      const sizes = []
      for (const [level, ms] of [
        [3, 12_000],
        [9, 12_000],
        [0, 50_000],
        [0, 20_000],
      ] as const) {
        if (by === 'cpu') demand = level
        if (by === 'metric') await compute.reportMetric('web', level)
        if (by === 'queue') while (jobs.length < level) jobs.push((await queue.add(0)).id)
        for (const id of jobs.splice(level)) await queue.cancel(id)
        await sleep(app.world, ms)
        sizes.push(up.size)
      }
      expect(sizes).toEqual([3, 5, 5, 1])
    }),
  )
})
