import { expect, test } from 'vitest'
import type { Operation } from '../../core/contracts/store.ts'
import { simulate } from '../../core/block/test-bed.test-support.ts'
import { plainCodec } from '../../core/store/codecs.ts'
import { TypedStore } from '../../core/store/typed-store.ts'
import { warned } from '../topics/topic-bed.test-support.ts'
import { QueueService } from './queue-service.ts'

test.each([
  [{ op: 'put', key: 'total' }, 'must be a Uint8Array'],
  [{ op: 'put', key: 'total', value: null }, 'must be a Uint8Array'],
  [{ op: 'put', key: [1], value: new Uint8Array() }, 'must be a string'],
  [null, 'must be an object'],
])('the malformed write %j fails its job alone, and is logged', (malformed, reason) =>
  simulate(async (app) => {
    const [noting, warnings] = warned(app)
    await using queues = new QueueService(noting)
    const queue = queues.open<boolean>('receipts', { attempts: 1 })
    const [bad, good] = [await queue.add(true), await queue.add(false)]
    queue.process(({ data, atEnd }) => atEnd(data ? [malformed as Operation] : []), { concurrency: 2 })
    await expect(bad.result()).rejects.toThrow(reason)
    await good.result()
    expect(warnings).toEqual([
      'the store rejected the writes passed to atEnd(), so this attempt of the job counts as failed',
    ])
  }),
)

test('a transaction of the typed store is written with the end of its job, if its conditions hold', () =>
  simulate(async (app) => {
    await using queues = new QueueService(app)
    const store = new TypedStore(app.store, plainCodec, app.world.clock)
    const queue = queues.open<number>('receipts', { attempts: 1 })
    queue.process(({ data: cents, atEnd }) => {
      const writes = store.transaction().ifAbsent('receipts/José').thenPut('receipts/José', { cents })
      atEnd(cents === 0 ? writes.elsePut('twice', true) : writes)
    })
    await expect((await queue.add(0)).result()).rejects.toThrow('without an else branch')
    await (await queue.add(7)).result()
    await expect((await queue.add(8)).result()).rejects.toThrow('did not hold')
    expect((await store.list('')).items.filter(({ key }) => !key.startsWith('/althing/'))).toMatchObject([
      { key: 'receipts/José', value: { cents: 7 } },
    ])
  }))
