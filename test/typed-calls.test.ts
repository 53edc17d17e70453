// The compiler checks the types in this file, including each expected error.
import { expect, expectTypeOf, test } from 'vitest'
import { queueSettings } from '../src/blocks/queues/queue-settings.ts'
import type { WorkflowContext, Workflow } from '../src/blocks/transactions/index.ts'
import { type Item, open } from '../src/index.ts'

test('job results are typed', async () => {
  await using althing = await open('memory:')
  const queue = althing.queues.open<string, number>('lengths')
  queue.process((job) => job.data.length)
  const result = await (await queue.add('four')).result()
  expectTypeOf(result).toEqualTypeOf<number>()
  expect(result).toBe(4)
  // @ts-expect-error The result must be a number.
  queue.process((job) => job.data)
  expectTypeOf(althing.queues.open<string>('untyped')).toHaveProperty('result').returns.resolves.toBeUnknown()
})

test('signal names and payloads are typed', async () => {
  await using althing = await open('memory:', { accept: ['durable'] })
  expect(althing.workflows).toBe(althing.transactions)
  type Signals = { approved: { by: string }; nudged: undefined }
  const reviews = althing.workflows.open<null, string, Signals>('review', async (saga) => {
    const { by } = await saga.waitFor('approved')
    // @ts-expect-error There is no such signal.
    if (by === '') await saga.waitFor('aproved')
    return by
  })
  const { id } = await reviews.start(null)
  await reviews.signal(id, 'nudged')
  await reviews.signal(id, 'approved', { by: 'ada' })
  expect(await reviews.result(id)).toBe('ada')
  // @ts-expect-error There is no such signal.
  await reviews.signal(id, 'aproved', { by: 'ada' })
  // @ts-expect-error The payload is missing.
  await reviews.signal(id, 'approved')
  // @ts-expect-error The payload has the wrong type.
  await reviews.signal(id, 'approved', { by: 1 })
  const untyped = althing.workflows.open('untyped', (saga: WorkflowContext, name: string) =>
    saga.waitFor<number>(name),
  )
  expectTypeOf(untyped).toEqualTypeOf<Workflow<string, number>>()
})

test('a read of the store is typed only on request', async () => {
  await using althing = await open('memory:')
  await althing.store.put('count', 1)
  const item = await althing.store.get<number>('count')
  expectTypeOf(item).toEqualTypeOf<Item<number> | undefined>()
  expect(item?.value).toBe(1)
  expectTypeOf(await althing.store.get('count')).toEqualTypeOf<Item<unknown> | undefined>()
})

test('maxJobs limits a queue, and errors name it', async () => {
  await using althing = await open('memory:')
  const queue = althing.queues.open('small', { maxJobs: 1, waitTimeout: 1 })
  await queue.add(1)
  await expect(queue.add(2)).rejects.toMatchObject({ code: 'overloaded' })
  expect(() => althing.queues.open('bad', { maxJobs: 0 })).toThrow('maxJobs is 0')
})

test('max limits backoff and results, and errors name it', () => {
  expect(queueSettings({ backoff: { max: '5s' }, results: { max: 0 } })).toMatchObject({
    backoff: { maxMs: 5_000 },
    results: { most: 0 },
  })
  expect(() => queueSettings({ results: { max: -1 } })).toThrow('results.max is -1')
})
