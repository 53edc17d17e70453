// These run on every engine, except those that call `simulate`.
import { describe, expect, test } from 'vitest'
import { simulate, sleep, testInSimulator, withBed } from '../../core/block/test-bed.test-support.ts'
import { ResilienceService } from './resilience-service.ts'

describe('budgets of limits', () => {
  test.each([false, true])('a cost is taken whole, refunded and overdrawn (shared: %s)', (shared) =>
    withBed(async (app) => {
      await using resilience = new ResilienceService(app)
      const rules = { calls: 100, every: '10h', shared, aloneShare: 0 }
      const one = resilience.limit('model', rules)
      const other = shared ? resilience.limit('model', rules) : one
      const first = await one.reserve(70)
      const refused = await other.reserve(40)
      expect([first.waitMs, first.left, refused.waitMs > 0, refused.left]).toEqual([0, 30, true, 30])
      await Promise.all([refused.settle(0), first.settle(20), first.settle(20)])
      const second = await other.reserve(40)
      expect(second).toMatchObject({ waitMs: 0, left: 40 })
      await second.settle(130)
      expect((await one.take()).waitMs).toBeGreaterThan(0)
      expect((await one.reserve(10)).waitMs / 3_600_000).toBeCloseTo(6, 0)
      expect(await one.reserve(100, { key: 'ada' })).toMatchObject({ waitMs: 0 })
      for (const cost of [0, 101, 1.5, Number.NaN])
        await expect(one.reserve(cost)).rejects.toMatchObject({ code: 'invalid-argument' })
    }),
  )

  testInSimulator('exact times', 'competing processes spend the whole budget and no more', () =>
    simulate(async (app, bed) => {
      let spent = 0
      for (const name of ['a', 'b', 'c'])
        bed.spawn(name, async (own) => {
          const rules = { calls: 10_000, every: '10s', shared: true, wait: '1h' }
          const limit = new ResilienceService(own).limit('model', rules)
          const spend = async (): Promise<void> => {
            for (;;) {
              const reservation = await limit.reserve(500)
              const cost = Math.floor(own.world.random.float() * 700)
              await sleep(own.world, 300)
              spent += cost
              await reservation.settle(cost)
            }
          }
          await Promise.all([spend(), spend(), spend()])
        })
      await sleep(app.world, 60_000)
      expect(spent).toBeGreaterThan(65_000)
      expect(spent).toBeLessThanOrEqual(70_000 + 9 * 200)
    }),
  )

  testInSimulator(
    'an outage',
    'a cost that was taken during an outage is not refunded to the shared limit',
    () =>
      simulate(async (app, bed) => {
        const rules = { calls: 100, every: '10h', shared: true, aloneShare: 0.1 }
        const limit = new ResilienceService(app).limit('model', rules)
        await limit.reserve(90)
        const heal = bed.isolate('app')
        const alone = await limit.reserve(10)
        expect([alone.waitMs, (await limit.reserve(1)).waitMs > 0]).toEqual([0, true])
        heal()
        await sleep(app.world, 20_000)
        await alone.settle(0)
        expect((await limit.reserve(11)).waitMs).toBeGreaterThan(0)
        expect((await limit.reserve(10)).waitMs).toBe(0)
      }),
  )
})
