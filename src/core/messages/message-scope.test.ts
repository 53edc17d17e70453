import { expect, test } from 'vitest'
import { type App, withBed } from '../block/test-bed.test-support.ts'
import { type CallScope, currentScope, withinScope } from '../block/call-scope.ts'
import { BusService } from '../../blocks/bus/bus.ts'
import { QueueService } from '../../blocks/queues/queue-service.ts'

const trace = { traceId: 'a'.repeat(32), spanId: 'b'.repeat(16), flags: 1 }
const openBus = ({ store, world, accept }: App) => new BusService({ store, world, accept })
const openQueues = ({ store, world, accept }: App) => new QueueService({ store, world, accept })

function leftMs({ world }: App, scope = currentScope()): number {
  return (scope?.deadlineMs ?? Number.POSITIVE_INFINITY) - world.clock.monotonicMs()
}

function scopeOf({ world }: App, leftMs: number): CallScope {
  return { deadlineMs: world.clock.monotonicMs() + leftMs, retriesLeft: 2, trace }
}

test('a request over the bus carries its time, its retries and its trace', async () => {
  await withBed(async (app) => {
    await using bus = openBus(app)
    const seen: unknown[] = []
    await bus.reply('price', ({ data, ...message }) => {
      expect(message).not.toHaveProperty('timeoutMs')
      seen.push([data, Math.round(leftMs(app) / 1_000), currentScope()?.retriesLeft, currentScope()?.trace])
    })
    await bus.request('price', 'alone', { timeout: '7s' })
    await withinScope(scopeOf(app, 3_000), () => bus.request('price', 'within', { timeout: '7s' }))
    expect(seen).toEqual([
      ['alone', 7, Number.POSITIVE_INFINITY, undefined],
      ['within', 3, 2, trace],
    ])
  })
})

test('a request over the bus takes no longer than the scope that it is made in', async () => {
  await withBed(async (app) => {
    await using bus = openBus(app)
    await bus.reply('slow', () => new Promise(() => {}))
    const asked = withinScope(scopeOf(app, 50), () => bus.request('slow', 1, { timeout: '1h' }))
    await expect(asked).rejects.toMatchObject({ code: 'timeout' })
  })
})

test('who handles a message keeps to its ttl, not to the time of who has sent it', async () => {
  await withBed(async (app) => {
    await using bus = openBus(app)
    const seen: unknown[] = []
    const both = new Promise<void>((resolve) => {
      void bus
        .subscribe('news', ({ data }) => {
          seen.push([data, Math.round(leftMs(app) / 1_000), currentScope()?.trace])
          if (seen.length === 2) resolve()
        })
        .then(async () => {
          await withinScope(scopeOf(app, 3_000), () => bus.publish('news', 'plain'))
          await bus.publish('news', 'short', { ttl: '20s' })
        })
    })
    await both
    expect(seen).toEqual([
      ['plain', Number.POSITIVE_INFINITY, trace],
      ['short', 20, undefined],
    ])
  })
})

test('calls of a job keep to its time limit and its ttl, and it outlives the request that added it', async () => {
  await withBed(async (app) => {
    await using queues = openQueues(app)
    const limited = queues.open<string>('limited')
    const free = queues.open<string>('free')
    await withinScope(scopeOf(app, 1), async () => {
      free.process(() => [currentScope()?.deadlineMs === Number.POSITIVE_INFINITY, currentScope()?.trace])
    })
    limited.process(
      (job) => {
        const before = Math.round(leftMs(app) / 1_000)
        job.extend('40s')
        return [before, Math.round(leftMs(app) / 1_000), currentScope()?.signal === job.signal]
      },
      { timeout: '30s' },
    )
    const added = await withinScope(scopeOf(app, 1_000), () => free.add('x'))
    expect(await added.result()).toEqual([true, trace])
    expect(await (await limited.add('x')).result()).toEqual([30, 40, true])
    expect(await (await limited.add('x', { ttl: '20s' })).result()).toEqual([20, 20, true])
    const alone = await free.add('x')
    // The scope in which the worker was started is not that of its jobs.
    expect(await alone.result()).toEqual([false, null])
  })
})
