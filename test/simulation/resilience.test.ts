import { expect, test } from 'vitest'
import { clientOn } from '../../src/blocks/althing.ts'
import { type App, simulate, sleep } from '../../src/core/block/test-bed.test-support.ts'
import { checkLimitOvershoot } from '../../src/blocks/resilience/sim/limit-overshoot.ts'
import { BreakerKeys, isOpenIn } from '../../src/blocks/resilience/cluster/breaker-agreement.ts'
import { ResilienceService } from '../../src/blocks/resilience/resilience-service.ts'
import { chunkLifeShare } from '../../src/blocks/resilience/cluster/shared-limit.ts'

const machines = 8
const perMachine = 25
const limit = { calls: 200, every: '1s', shared: true, aloneShare: 0 } as const
const breaker = { failures: 3, openFor: '1s', maxOpenFor: '8s', shared: true } as const

test('two hundred instances: limits hold and breakers do not oscillate, while machines die and clocks drift and jump', () =>
  simulate(async (app, bed) => {
    const { simulation } = bed
    const passedMs: number[] = []
    const failedMs: number[] = []
    let isUp = true
    const call = (): void => {
      passedMs.push(simulation.nowMs)
      if (isUp) return
      failedMs.push(simulation.nowMs)
      throw new Error('down')
    }
    const machine = async ({ world, store }: App): Promise<void> => {
      const { parts } = clientOn({ store, world }, 'althing', {})
      const run = async (): Promise<void> => {
        const policy = new ResilienceService({ store, world: parts.world, keeper: parts.keeper }).policy(
          'orders',
          { breaker, limit },
        )
        for (;;) {
          void policy.run(call).catch(() => {})
          await sleep(world, world.random.integer(300, 700))
        }
      }
      await Promise.all(Array.from({ length: perMachine }, run))
    }
    const processes = Array.from({ length: machines }, (_, number) => bed.spawn(`machine${number}`, machine))
    const opened: number[] = []
    const closed: number[] = []
    const watch = async (): Promise<void> => {
      const keys = new BreakerKeys('orders')
      for (let isOpen = false; ; await sleep(app.world, 50)) {
        const { kvs } = await app.store.range({ key: keys.decision })
        if (isOpenIn(kvs[0]) === isOpen) continue
        isOpen = !isOpen
        ;(isOpen ? opened : closed).push(simulation.nowMs)
      }
    }
    void watch()
    for (const [number, { clock }] of processes.entries()) clock.setRate(1 + (number - machines / 2) / 100)
    await sleep(app.world, 4_000)
    processes[0]?.crash()
    processes[1]?.clock.stepWall(-3_600_000)
    processes[2]?.clock.stepWall(86_400_000)
    await sleep(app.world, 4_000)

    const downMs = simulation.nowMs
    isUp = false
    await sleep(app.world, 8_000)
    processes[3]?.crash()
    const upMs = simulation.nowMs
    isUp = true
    await sleep(app.world, 10_000)
    expect([opened.length, closed.length]).toEqual([1, 1])
    const [openMs = 0] = opened
    expect(openMs - downMs).toBeLessThan(4_000)
    // After 1 s, 2 s and 4 s, and again 8 s later at most, one tries for all.
    expect(failedMs.filter((atMs) => atMs > openMs + 500).length).toBeLessThanOrEqual(4)
    expect((closed[0] ?? 0) - upMs).toBeLessThan(8_000 * 1.2)

    // The breaker stays open for longer each time when the dependency fails again soon.
    for (let flips = 0; flips < 6; flips++) {
      isUp = !isUp
      await sleep(app.world, 2_000)
    }
    const openForMs = closed.slice(1).map((atMs, index) => atMs - (opened[index + 1] ?? 0))
    for (const [index, ms] of openForMs.entries()) expect(ms).toBeGreaterThan(0.75 * 1_000 * 2 ** index)
    expect(opened.length).toBeLessThanOrEqual(4)

    const bounds = { calls: 200, everyMs: 1_000, overshootMs: chunkLifeShare * 1_000, drift: 0.1 }
    expect(checkLimitOvershoot('orders', passedMs, bounds)).toBeUndefined()
    expect(passedMs.filter((atMs) => atMs > 2_000 && atMs < downMs).length).toBeGreaterThan(1_000)
  }))
