import { describe, expect, test } from 'vitest'
import type { Store, TxnRequest } from '../../core/contracts/store.ts'
import { type App, eventually, overriding, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { QueueService } from './queue-service.ts'

const rate = { max: 1, per: '10s' } as const

/** The first write to a key of this kind reaches the store late. */
function lateOnce({ store, world }: App, kind: string, delayMs: number, afterwards = () => {}): Store {
  let isFirst = true
  const writes = ({ then = [] }: TxnRequest) =>
    then.some(({ op, key }) => op === 'put' && key.includes(`/${kind}/`))
  return overriding(store, {
    // So the queue runs on the transactions of this client.
    openJobs: undefined,
    txn: async (request, options) => {
      if (!isFirst || !writes(request)) return await store.txn(request, options)
      isFirst = false
      await sleep(world, delayMs)
      const reply = await store.txn(request, options)
      afterwards()
      return reply
    },
  })
}

describe.each([
  ['a queue', { rate }],
  ['a key', { perKey: { rate } }],
])('the rate of %s', (_, limits) => {
  async function work(app: App, store: Store, jobs: number, starts: number[]) {
    const queues = new QueueService({ ...app, store, ttl: '1s' })
    const queue = queues.open('mail', limits)
    for (let data = 0; data < jobs; data++) await queue.add(data, { key: 'a' })
    queue.process(() => void starts.push(app.world.clock.monotonicMs()), { concurrency: 2 })
    return queues
  }

  async function expectGap({ world }: App, starts: number[]) {
    await eventually(world, () => expect(starts).toHaveLength(2), 60_000)
    const [first = 0, second = 0] = starts
    expect(second - first).toBeGreaterThan(9_900)
    expect(second - first).toBeLessThan(13_000)
  }

  const loseReply = () => {
    throw new Error('the connection broke')
  }

  test.each([
    ['takes most of the window', 8_000, undefined],
    ['takes longer than the window', 12_000, undefined],
    ['is slow and its reply is lost', 8_000, loseReply],
  ])('holds when the write of a start %s', async (_, delayMs, afterwards) => {
    await simulate(async (app) => {
      const starts: number[] = []
      await work(app, lateOnce(app, 'held', delayMs, afterwards), 2, starts)
      await expectGap(app, starts)
    })
  })

  test('holds when the next worker is slow to register', async () => {
    await simulate(async (app) => {
      const starts: number[] = []
      const first = await work(app, app.store, 2, starts)
      await sleep(app.world, 5_000)
      await first.close()
      await work(app, lateOnce(app, 'members', 500), 0, starts)
      await expectGap(app, starts)
    })
  })
})
