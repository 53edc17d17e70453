import { expect, test } from 'vitest'
import { seedsUpTo } from '../../../../test/levels/level.ts'
import type { World } from '../../../core/contracts/world.ts'
import { Membership } from '../../membership/membership.ts'
import { openDatagramTransport } from '../../membership/membership-transport.ts'
import { networkFaults, processFaults } from '../../../testing/world/fault-classes.ts'
import { FaultInjector } from '../../../testing/world/fault-injector.ts'
import { drawFaultPlan } from '../../../testing/world/fault-plan.ts'
import { Simulation } from '../../../testing/world/simulation.ts'
import { minorityOf } from '../../../testing/world/survivability.ts'
import { openReplicatedCache, type ReplicatedCache } from './replicated-cache.ts'

const names = ['m1', 'm2', 'm3', 'm4', 'm5']
const secret = 'a secret of sixteen bytes or more'

/** Members on machines of their own that write the same few keys, each value a list to which it adds. */
class Bed {
  readonly simulation: Simulation
  readonly caches = new Map<string, ReplicatedCache<string[]>>()
  isWriting = true
  writes = 0

  constructor(seed: number) {
    this.simulation = new Simulation({ seed })
    for (const name of names) this.simulation.process(name, (world) => this.#main(name, world))
  }

  /** What each member has of a key. */
  seen(key: string): (string | undefined)[] {
    return names.map((name) => this.caches.get(name)?.get(key)?.join())
  }

  async #main(name: string, world: World): Promise<void> {
    this.caches.delete(name)
    const transport = await openDatagramTransport(world, { listen: `${name}:7946`, secret })
    const members = new Membership({ world, transport }, { id: name })
    const cache = await openReplicatedCache<string[]>(
      { world, members },
      {
        name: 'lists',
        listen: `${name}:7947`,
        secret,
        resolve: (newer, older) => [...new Set([...newer, ...older])].toSorted(),
      },
    )
    this.caches.set(name, cache)
    const write = (): void => {
      if (!this.isWriting) return
      const key = `key-${world.random.integer(1, 3)}`
      this.writes += 1
      cache.set(key, [...(cache.get(key) ?? []), `${name}-${this.writes}`].slice(-5))
      world.timers.after(world.random.integer(1, 400), write)
    }
    write()
    const others = names.map((other) => `${other}:7946`)
    await members.join(others, { timeout: '60s' }).catch(() => {})
  }
}

test.each(seedsUpTo(2, 6))('members agree after all faults have healed: seed %i', async (seed) => {
  const bed = new Bed(seed)
  const { simulation } = bed
  const injector = new FaultInjector(simulation, {
    processes: simulation.processes,
    plan: drawFaultPlan(simulation.random('plan'), [...networkFaults, ...processFaults]),
    rule: minorityOf(simulation.processes),
  })
  injector.start()
  await simulation.runUntil(20_000)
  injector.heal()
  await simulation.runUntil(simulation.nowMs + 3_000)
  bed.isWriting = false
  const isAgreed = (): boolean =>
    bed.caches.size === names.length &&
    [1, 2, 3].every((n) => {
      const [first, ...others] = bed.seen(`key-${n}`)
      return first !== undefined && others.every((other) => other === first)
    })
  await simulation.runUntil(isAgreed, { limitMs: 300_000 })
  expect(bed.writes).toBeGreaterThan(100)
  // And it stays so.
  await simulation.runUntil(simulation.nowMs + 10_000)
  expect(isAgreed()).toBe(true)
})

test('both sides of a partition go on, and keep what each has written', async () => {
  const bed = new Bed(7)
  const { simulation } = bed
  const isWhole = (): boolean =>
    bed.caches.size === names.length && [...bed.caches.values()].every(({ stats }) => stats.members === 4)
  await simulation.runUntil(isWhole, { limitMs: 60_000 })
  bed.isWriting = false
  await simulation.runUntil(simulation.nowMs + 2_000)
  const heal = simulation.network.partition(['m1', 'm2'], ['m3', 'm4', 'm5'])
  const [left, right] = [bed.caches.get('m1'), bed.caches.get('m5')]
  left?.set('cart', ['apple'])
  right?.set('cart', ['pear'])
  await simulation.runUntil(simulation.nowMs + 60_000)
  expect(bed.seen('cart')).toEqual(['apple', 'apple', 'pear', 'pear', 'pear'])
  heal()
  await simulation.runUntil(() => bed.seen('cart').every((each) => each === 'apple,pear'), {
    limitMs: 300_000,
  })
})
