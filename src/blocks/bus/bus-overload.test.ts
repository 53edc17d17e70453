import { expect, test } from 'vitest'
import { effort } from '../../../test/levels/level.ts'
import { simulate, type TestBed } from '../../core/block/test-bed.test-support.ts'
import { expectLevelGoodput, offerSpike, successShare } from '../../testing/world/load-spike.test-support.ts'
import { BusService, type SubscribeOptions } from './bus.ts'

function spawnReplier(bed: TestBed, options: SubscribeOptions, handlerMs: number): Promise<unknown> {
  return new Promise((resolve) => {
    const replier = bed.spawn('replier', async (app) =>
      resolve(await new BusService(app).reply('work', () => replier.compute(handlerMs), options)),
    )
  })
}

test.each([1, 1_000].slice(0, effort(1, 2)))(
  'a replier of concurrency %i keeps its goodput through a spike',
  (concurrency) =>
    simulate(async (app, bed) => {
      await spawnReplier(bed, { concurrency }, 20)
      const offer = (calm: number, spike: number, bus = new BusService(app)) =>
        offerSpike(app.world, { calm, spike }, () => bus.request('work', 1, { timeout: '2s' }))
      const [greedy, modest] = await Promise.all([offer(20, 150), offer(4, 4)])
      expectLevelGoodput([...greedy, ...modest], 50)
      expect(successShare(modest)).toBe(1)
    }),
)

test('a burst beyond messagesMax succeeds while the concurrency has room', () =>
  simulate(async (app, bed) => {
    await spawnReplier(bed, { concurrency: 100, messagesMax: 10 }, 4)
    const bus = new BusService(app)
    expect(await Promise.all(Array.from({ length: 100 }, () => bus.request('work', 1)))).toHaveLength(100)
  }))
