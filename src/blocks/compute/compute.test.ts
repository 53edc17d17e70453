// These run on every engine. What depends on exact times is in `compute-timing.test.ts`.
import { describe, expect, test } from 'vitest'
import { putJson } from '../../core/block/key-operations.ts'
import { aborted, eventually, failureOf, keysUnder, withBed } from '../../core/block/test-bed.test-support.ts'
import { ComputeService } from './compute-service.ts'
import type { TaskContext } from './workers/perform.ts'

const tasks = {
  double: (value: number) => value * 2,
  hold: (_: unknown, { signal }: TaskContext) => aborted(signal),
  fail: (message: string) => Promise.reject(new Error(message)),
}

describe('tasks', () => {
  test('run once for each id, and their results expire', async () => {
    await withBed(async (app) => {
      await using compute = new ComputeService(app)
      const task = await compute.of<typeof tasks>().submit('double', 21, { id: 'a/b: ü' })
      expect((await compute.submit('double', 1, { id: task.id })).isNew).toBe(false)
      await compute.submit('double', 1, { id: 'brief', keepFor: '1s' })
      await compute.work({ tasks })
      expect(await task.result()).toBe(42)
      expect(await compute.run('double', 2, { id: task.id })).toBe(42)
      await eventually(app.world, async () =>
        expect(await failureOf(compute.result('brief'))).toMatchObject({ code: 'not-found' }),
      )
      expect(await compute.why(task.id)).toMatchObject({ state: 'completed' })
    })
  })

  test('fail for good after their attempts, and take their gang with them', async () => {
    await withBed(async (app) => {
      await using compute = new ComputeService(app)
      const member = (isBad: boolean, context: TaskContext) =>
        isBad ? tasks.fail('no disk') : tasks.hold(0, context)
      await compute.work({ tasks: { member } })
      const [bad, good] = await compute.gang('member', [true, false], { attempts: 2 })
      await expect(bad?.result()).rejects.toMatchObject({
        code: 'failed',
        message: expect.stringContaining('no disk'),
        details: { attempts: 2 },
      })
      await expect(good?.result()).rejects.toMatchObject({ details: { reason: 'gang' } })
      await eventually(app.world, async () =>
        expect(await keysUnder(app.store, '/althing/compute/live/runs/')).toEqual([]),
      )
    })
  })

  test('resume from their checkpoint when worker and scheduler die', async () => {
    await withBed(async (app, bed) => {
      await using compute = new ComputeService(app)
      const tokens: number[] = []
      const count = async (_: unknown, context: TaskContext) => {
        context.atEnd([putJson(`/done/${context.worker.split('-')[0]}`, 1)])
        if (context.worker.startsWith('second'))
          return [context.checkpoint.state, context.fence.token > Math.max(...tokens)]
        await context.checkpoint.save({ line: 7 })
        tokens.push(context.fence.token)
        return await aborted(context.signal)
      }
      const first = bed.spawn(
        'first',
        async (other) =>
          void (await new ComputeService(other).work({ tasks: { count }, name: 'first', ttl: '2s' })),
      )
      const task = await compute.submit('count', null, { attempts: 100 })
      await eventually(app.world, () => expect(tokens).not.toEqual([]))
      first.crash()
      await compute.work({ tasks: { count }, name: 'second' })
      expect(await task.result()).toEqual([{ line: 7 }, true])
      expect(await keysUnder(app.store, '/done/')).toEqual(['/done/second'])
    })
  })

  test('say why they wait, and start when a cancelled one has made room', async () => {
    await withBed(async (app) => {
      await using compute = new ComputeService(app)
      expect((await compute.dryRun('double')).summary).toBe('There are no workers.')
      await compute.work({ tasks, cpu: 2, memory: '1GiB' })
      const held = await compute.submit('hold', null, { memory: '768MiB' })
      await eventually(app.world, async () => expect((await compute.why(held.id)).state).toBe('running'))
      const waiting = await compute.submit('double', 1, { memory: '512MiB' })
      expect(await compute.why(waiting.id)).toMatchObject({
        summary: 'It waits for room: too little memory on 1 worker.',
        obstacles: [{ short: [{ resource: 'memory', needed: 2 ** 29, free: 2 ** 28 }] }],
      })
      const dry = [
        compute.dryRun('double', { priority: 1 }),
        compute.dryRun('double', { cpu: 3 }),
        compute.dryRun('dubble'),
        compute.dryRun('double', { labels: { gpu: 'yes' } }),
      ]
      expect((await Promise.all(dry)).map(({ reason }) => reason)).toEqual([
        'starting',
        'too-large',
        'no-worker',
        'no-worker',
      ])
      expect((await compute.status()).tenants).toEqual([
        { name: 'default', share: 0.75, running: 1, waiting: 1 },
      ])
      expect([await held.cancel(), await held.cancel(), await waiting.result()]).toEqual([true, false, 2])
      await expect(held.result()).rejects.toMatchObject({ code: 'aborted' })
    })
  })

  test('a named checkpoint is saved only by who opened it last', async () => {
    await withBed(async (app) => {
      await using compute = new ComputeService(app)
      const first = await compute.checkpoint<number>('import')
      await first.save(1)
      const second = await compute.checkpoint<number>('import')
      await expect(first.save(2)).rejects.toMatchObject({ code: 'stale-token' })
      expect(second.state).toBe(1)
      await second.clear()
      expect((await compute.checkpoint('import')).state).toBeUndefined()
    })
  })
})
