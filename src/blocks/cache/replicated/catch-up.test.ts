import { expect, test } from 'vitest'
import { type Bed, simulate, sleep } from '../../../core/block/test-bed.test-support.ts'
import type { Logger } from '../../../core/contracts/world.ts'
import { openDatagramTransport } from '../../membership/membership-transport.ts'
import { Membership } from '../../membership/membership.ts'
import { openReplicatedCache, type ReplicatedCache } from './replicated-cache.ts'

const secret = 'sixteen bytes or more'

function join(bed: Bed, id: string, known: readonly string[], advertise?: string) {
  const warnings: string[] = []
  const logger: Logger = {
    log: (level, message, fields) =>
      void (level === 'warn' && warnings.push(message + JSON.stringify(fields))),
  }
  return new Promise<{ cache: ReplicatedCache<number>; warnings: string[] }>((resolve) => {
    bed.spawn(id, async ({ world }) => {
      const transport = await openDatagramTransport(world, { listen: `${id}:7946`, secret })
      const members = new Membership({ world, transport }, { id })
      await members.join(known.map((other) => `${other}:7946`))
      const options = { name: 'counts', secret, advertise, compareEvery: '1h' } as const
      resolve({
        cache: await openReplicatedCache<number>({ world: { ...world, logger }, members }, options),
        warnings,
      })
    })
  })
}

test('a rolling deploy loses no update, and waits for no timeout', () =>
  simulate(async ({ world }, bed) => {
    const add = (to: ReplicatedCache<number>, key: string): void => to.set(key, (to.get(key) ?? 0) + 1)
    let old = await join(bed, 'm0', [])
    const startMs = world.clock.monotonicMs()
    for (let i = 1; i <= 5; i++) {
      const fresh = await join(bed, `m${i}`, [`m${i - 1}`])
      add(fresh.cache, 'after opening')
      add(old.cache, 'before closing')
      await old.cache.close()
      old = fresh
    }
    expect([old.cache.get('after opening'), old.cache.get('before closing')]).toEqual([5, 5])
    expect(world.clock.monotonicMs() - startMs).toBeLessThan(2_000)
  }))

test('silently dropped connections are replaced within seconds', () =>
  simulate(async ({ world }, bed) => {
    const [a, b] = [await join(bed, 'a', []), await join(bed, 'b', ['a'])]
    await sleep(world, 3_000)
    expect(bed.simulation.network.breakConnections('a', 'b', 2_000_000)).toBe(2)
    a.cache.set('k', 1)
    await sleep(world, 8_000)
    expect([b.cache.get('k'), a.warnings, b.warnings]).toEqual([1, [], []])
  }))

test('it opens beside an unreachable member, and names the option to set', () =>
  simulate(async ({ world }, bed) => {
    await join(bed, 'a', [], 'a:1')
    const { warnings } = await join(bed, 'b', ['a'])
    await sleep(world, 60_000)
    expect(warnings).toEqual([
      expect.stringContaining('opened before it had received'),
      expect.stringMatching(/a:1.*'advertise'/),
    ])
  }))

test('a closing member finishes its handover to a slow member that it has not dialled', () =>
  simulate(async ({ world }, bed) => {
    const [a, b] = [await join(bed, 'a', []), await join(bed, 'b', ['a'], 'b:1')]
    await sleep(world, 100)
    for (let i = 0; i < 1_000; i++) a.cache.set(`k${i}`, i)
    bed.process('b').pause()
    world.timers.after(1_500, () => bed.process('b').resume())
    await a.cache.close()
    expect(b.cache.stats.entries).toBe(1_000)
    await sleep(world, 60_000)
    expect(b.warnings).toEqual([])
  }))
