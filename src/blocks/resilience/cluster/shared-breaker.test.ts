import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { expect, test } from 'vitest'
import type { World } from '../../../core/contracts/world.ts'
import {
  type App,
  type Bed,
  eventually,
  simulate,
  sleep,
  withBed,
} from '../../../core/block/test-bed.test-support.ts'
import type { BreakerRules } from '../circuit-breaker.ts'
import type { Policy } from '../policy.ts'
import { type BreakerEvent, breakersChannel, ResilienceService } from '../resilience-service.ts'

const breaker = { failures: 5, openFor: '2s', shared: true } as const

interface Instance {
  readonly policy: Policy
  readonly world: World
  readonly reached: () => number
  /** The fault is on its side. */
  isBroken: boolean
}

interface Dependency {
  isUp: boolean
  /** When calls arrived. */
  readonly calls: number[]
}

/** Programs that call one dependency, each `everyMs`; 0: never. */
async function instances(
  app: App,
  bed: Bed,
  dependency: Dependency,
  everyMs: readonly number[],
  rules: BreakerRules = breaker,
): Promise<readonly Instance[]> {
  const all: Instance[] = []
  for (const [index, ms] of everyMs.entries())
    bed.spawn(`instance${index}`, async ({ world, store, accept }) => {
      const service = new ResilienceService({ world, store, accept, program: `shop${index}` })
      let reached = 0
      const policy = service.policy('orders', { breaker: rules })
      const instance: Instance = { policy, world, reached: () => reached, isBroken: false }
      all[index] = instance
      while (ms > 0) {
        void policy
          .run(() => {
            if (instance.isBroken) throw new Error('my own fault')
            dependency.calls.push(world.clock.monotonicMs())
            if (!dependency.isUp) throw new Error('down')
            reached += 1
          })
          .catch(() => {})
        await sleep(world, ms)
      }
    })
  await eventually(app.world, () => expect(all.filter(Boolean)).toHaveLength(everyMs.length))
  return all
}

const states = (all: readonly Instance[]): readonly string[] => all.map(({ policy }) => policy.view.state)

test('opens for all once several see failure, also for those that have not called yet, and closes for all after one trial', () =>
  withBed(async (app, bed) => {
    const dependency: Dependency = { isUp: true, calls: [] }
    const all = await instances(app, bed, dependency, [20, 20, 20, 500, 0])
    await sleep(app.world, 3_000)
    dependency.isUp = false
    await eventually(app.world, () => expect(states(all)).toEqual(['open', 'open', 'open', 'open', 'open']))
    await sleep(app.world, 200)
    dependency.calls.length = 0
    await sleep(app.world, 10_000)
    // One trial at a time over all, after 2 s, 4 s, 8 s.
    expect(dependency.calls.length).toBeGreaterThan(0)
    expect(dependency.calls.length).toBeLessThanOrEqual(4)
    dependency.isUp = true
    await eventually(app.world, () => expect(states(all)).toEqual(Array(5).fill('closed')))
  }))

test('an instance that fails alone keeps it to itself, and says that the fault is on its side', () =>
  withBed(async (app, bed) => {
    const events: BreakerEvent[] = []
    const hear = (event: unknown): void => void events.push(event as BreakerEvent)
    subscribe(breakersChannel, hear)
    const dependency: Dependency = { isUp: true, calls: [] }
    const all = await instances(app, bed, dependency, [20, 20, 20])
    const [broken] = all as [Instance]
    await sleep(app.world, 2_000)
    broken.isBroken = true
    for (let i = 0; i < 40; i++) {
      await sleep(app.world, 500)
      expect(states(all.slice(1))).toEqual(['closed', 'closed'])
    }
    expect(broken.policy.view.state).not.toBe('closed')
    expect(events.some(({ isAlone }) => isAlone)).toBe(true)
    broken.isBroken = false
    await eventually(app.world, () => expect(broken.policy.view.state).toBe('closed'))
    expect(events.at(-1)).toMatchObject({ policy: 'orders', state: 'closed', by: 'instance', isAlone: false })
    unsubscribe(breakersChannel, hear)
  }))

test('without the store each instance protects itself, and is back by itself', () =>
  simulate(async (app, bed) => {
    const dependency: Dependency = { isUp: true, calls: [] }
    const all = await instances(app, bed, dependency, [20, 20])
    await sleep(app.world, 2_000)
    dependency.isUp = false
    await eventually(app.world, () => expect(states(all)).toEqual(['open', 'open']))
    const heal = bed.isolate('node')
    await sleep(app.world, 10_000)
    dependency.isUp = true
    await eventually(app.world, () => expect(states(all)).toEqual(['closed', 'closed']))
    heal()
    await sleep(app.world, 20_000)
    expect(states(all)).toEqual(['closed', 'closed'])
  }))

test('stays open for longer each time when the dependency fails again soon', () =>
  withBed(async (app, bed) => {
    const dependency: Dependency = { isUp: true, calls: [] }
    const all = await instances(app, bed, dependency, [20, 20, 20])
    const untilAll = (state: string): Promise<void> =>
      eventually(app.world, () => expect(states(all)).toEqual(Array(3).fill(state)))
    await sleep(app.world, 2_000)
    const openForMs: number[] = []
    for (let relapses = 0; relapses < 3; relapses++) {
      dependency.isUp = false
      await untilAll('open')
      const openedMs = app.world.clock.monotonicMs()
      dependency.isUp = true
      await untilAll('closed')
      openForMs.push(app.world.clock.monotonicMs() - openedMs)
    }
    // 2 s, 4 s and 8 s, each a fifth more or less, and 2 s in which calls come back.
    expect(openForMs[1]).toBeGreaterThan(3_200 + 2_000)
    expect(openForMs[2]).toBeGreaterThan(6_400 + 2_000)
  }))

test('an instance that has never got through is no witness', () =>
  withBed(async (app, bed) => {
    const dependency: Dependency = { isUp: false, calls: [] }
    const all = await instances(app, bed, dependency, [20, 20, 0])
    await eventually(app.world, () => expect(states(all)).toEqual(['open', 'open', 'closed']))
    await sleep(app.world, 10_000)
    expect(states(all)[2]).toBe('closed')
  }))

test('a trial that takes longer than the pause closes the breaker for all', () =>
  withBed(async (app, bed) => {
    const all = await instances(app, bed, { isUp: true, calls: [] }, [0, 0])
    const callFor = async (seconds: number, work: (world: World) => unknown): Promise<void> => {
      for (let calls = 0; calls < 10 * seconds; calls++) {
        for (const { policy, world } of all) policy.run(() => work(world)).catch(() => {})
        await sleep(app.world, 100)
      }
    }
    await callFor(2, () => 'order')
    await callFor(1, () => Promise.reject(new Error('down')))
    expect(states(all)).toEqual(['open', 'open'])
    await callFor(15, (world) => sleep(world, 5_000))
    expect(states(all)).toEqual(['closed', 'closed'])
  }))
