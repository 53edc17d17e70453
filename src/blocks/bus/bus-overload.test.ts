import { expect, test } from 'vitest'
import { effort } from '../../../test/levels/level.ts'
import { failed, offer } from '../../core/admission/open-load.test-support.ts'
import { placeOf } from '../../core/admission/places.ts'
import { simulate, type TestBed } from '../../core/block/test-bed.test-support.ts'
import { pause } from '../../core/contracts/waiting.ts'
import { expectLevelGoodput, offerSpike, successShare } from '../../testing/world/load-spike.test-support.ts'
import { BusService, type SubscribeOptions } from './bus.ts'
import type { BusMessage } from './bus-message.ts'
import { Inbox } from './inbox.ts'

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
      const spike = (calm: number, peak: number, bus = new BusService(app)) =>
        offerSpike(app.world, { calm, spike: peak }, () => bus.request('work', 1, { timeout: '2s' }))
      const [greedy, modest] = await Promise.all([spike(20, 150), spike(4, 4)])
      expectLevelGoodput([...greedy, ...modest], 50)
      expect(successShare(modest)).toBe(1)
    }),
)

test('a burst beyond maxMessages succeeds while the concurrency has room', () =>
  simulate(async (app, bed) => {
    await spawnReplier(bed, { concurrency: 100, maxMessages: 10 }, 4)
    const bus = new BusService(app)
    expect(await Promise.all(Array.from({ length: 100 }, () => bus.request('work', 1)))).toHaveLength(100)
  }))

test('large requests that fill the inbox with late ones are shed', () =>
  simulate(async ({ world }) => {
    // The inbox holds three seconds of them.
    const body = new Uint8Array(450_000)
    const answers = new Map<BusMessage, (value: unknown) => void>()
    const inbox = new Inbox({
      ...{ world, pattern: 'work', concurrency: 1, maxMessages: 1_000, place: placeOf(world.clock, 'bus') },
      handle: (message) => pause(world, 20).then(answers.get(message)),
    })
    const calls = await offer(world, [[500, 7_000]], () => {
      const message = { header: { timeoutMs: 2_000 }, body } as unknown as BusMessage
      return new Promise((resolve, reject) => {
        answers.set(message, resolve)
        world.timers.after(2_000, () => reject(new Error('late')))
        inbox.offer(message, reject)
      })
    })
    const steady = calls.filter(({ atMs }) => atMs >= 4_000)
    expect(steady.length - failed(steady).length).toBeGreaterThan(0.85 * 150)
    expect(steady.filter(({ tookMs }) => tookMs > 250)).toEqual([])
  }))
