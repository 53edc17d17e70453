import { describe, expect, test } from 'vitest'
import { type Althing, type OpenOptions, open } from '../../../blocks/althing.ts'
import { effort } from '../../../../test/levels/level.ts'
import type { Lock } from '../../../blocks/locks/lock-types.ts'
import type { SimulatedProcess } from '../../../testing/world/simulated-process.ts'
import { prefixRange } from '../../base/bytes.ts'
import { putJson } from '../../block/key-operations.ts'
import { eventually, keysUnder, simulate, sleep, type TestBed } from '../../block/test-bed.test-support.ts'
import type { World } from '../../contracts/world.ts'
import { holdersPrefix, marksPrefix, processesPrefix, sealOf } from './holder-records.ts'

const waitLine = /its locks and work wait until its leases expire/

interface Setup extends OpenOptions {
  readonly host?: string
  readonly url?: string
}

/** Starts processes that all want the same work, and notes when each gets it. */
class Fleet {
  readonly got: Record<string, number> = {}
  readonly waits: unknown[] = []
  readonly #bed: TestBed

  constructor(bed: TestBed) {
    this.#bed = bed
  }

  spawn(name: string, setup: Setup, main: (althing: Althing) => Promise<void>): SimulatedProcess {
    const { host = name, url = 'althing://node:7400', ...options } = setup
    const log: World['logger']['log'] = (_, text, fields) =>
      void (waitLine.test(text) && this.waits.push(fields))
    const start = async (world: World): Promise<void> => {
      const althing = await open(url, {
        world: { ...world, logger: { log } },
        ...options,
      })
      await main(althing)
    }
    return this.#bed.simulation.process(name, start, { host })
  }

  worker(name: string, setup: Setup = {}): SimulatedProcess {
    const busy = (what: string) => () => {
      this.got[`${name} ${what}`] = this.#bed.simulation.nowMs
      return new Promise<never>(() => {})
    }
    return this.spawn(name, setup, async (althing) => {
      const queue = althing.queues.open('mails')
      queue.process(busy('job'))
      await queue.add(1, { id: 'one' })
      await althing.workflows.open('order', (run) => run.step('pay', busy('step'))).start(1, { id: 'one' })
      await althing.cron.schedule({ name: 'sync', every: '1s', run: busy('cron') })
      void althing.elections.campaign('boss', { ttl: '1m' }).then(() => void busy('leadership')())
      await althing.locks.with('import', { waitTimeout: '1h' }, busy('lock'))
    })
  }

  /** The work that a process has got since that time. */
  of(name: string, sinceMs = 0): string[] {
    const own = Object.entries(this.got).filter(
      ([key, atMs]) => key.startsWith(`${name} `) && atMs >= sinceMs,
    )
    return own.map(([key]) => key.slice(name.length + 1)).sort()
  }
}

const all = ['cron', 'job', 'leadership', 'lock', 'step']

interface Pair {
  readonly fleet: Fleet
  readonly holder: SimulatedProcess
  readonly bed: TestBed
  readonly wait: (ms: number) => Promise<void>
}

/** `holder` has all the work, and `other` waits for it. */
function withPair(first: Setup, second: Setup, body: (pair: Pair) => Promise<void>): Promise<void> {
  return simulate(async ({ world }, bed) => {
    const fleet = new Fleet(bed)
    const holder = fleet.worker('holder', first)
    await sleep(world, 5_000)
    fleet.worker('other', second)
    await sleep(world, 5_000)
    expect([fleet.of('holder'), fleet.of('other')]).toEqual([all, []])
    await body({ fleet, holder, bed, wait: (ms) => sleep(world, ms) })
  })
}

describe('proof of death', () => {
  test.each(['althing://node:7400', 'file:./data'])('a restart on %s gets all its work back at once', (url) =>
    simulate(async ({ world }, bed) => {
      const fleet = new Fleet(bed)
      const process = fleet.worker('one', { url })
      await sleep(world, 5_000)
      // A folder needs no sign, and so also covers a reboot.
      process.restart(url.startsWith('file:') ? 'power' : 'kill')
      const restartMs = bed.simulation.nowMs
      await sleep(world, 3_000)
      expect(fleet.of('one', restartMs)).toEqual(all)
    }),
  )

  test('a survivor on the same machine takes over at once', () =>
    withPair({ host: 'a' }, { host: 'a' }, async ({ fleet, holder, wait }) => {
      holder.crash('kill')
      await wait(3_000)
      expect([fleet.of('other'), fleet.waits]).toEqual([all, []])
    }))

  test('the first tryAcquire after a restart succeeds, and a clean close leaves no key', () =>
    simulate(async ({ world, store }, bed) => {
      const results: boolean[] = []
      const process = new Fleet(bed).spawn('script', {}, async (althing) => {
        const tries = [althing.locks.tryAcquire('import'), althing.semaphores.tryAcquire('api', { limit: 1 })]
        for (const each of tries) results.push((await each) !== null)
        await sleep(althing.world, 3_000)
        await althing.close()
      })
      await sleep(world, 2_500)
      process.restart('kill')
      await sleep(world, 5_000)
      expect([results, await keysUnder(store, holdersPrefix)]).toEqual([[true, true, true, true], []])
    }))

  test('a stopped process keeps its work, also from its own machine', () =>
    withPair({ host: 'a' }, { host: 'a' }, async ({ fleet, holder, wait }) => {
      holder.pause()
      await wait(15_000)
      expect(fleet.of('other')).toEqual([])
    }))

  test('on another machine the lease decides, and one line says for how long', () =>
    withPair({}, {}, async ({ fleet, holder, wait }) => {
      fleet.worker('third')
      holder.crash('kill')
      await wait(15_000)
      expect(fleet.of('other')).toEqual([])
      await wait(27_000)
      const moved = () => [...fleet.of('other'), ...fleet.of('third')].sort()
      expect(moved()).toEqual(['cron', 'job', 'lock', 'step'])
      await wait(20_000)
      expect(moved()).toEqual(all)
      expect(fleet.waits).toMatchObject([{ waitMs: expect.toSatisfy((ms) => ms > 20_000 && ms < 45_000) }])
    }))

  test('a process that is killed as its work begins passes that work on at once', () =>
    simulate(async ({ world }, bed) => {
      const fleet = new Fleet(bed)
      const attempts: number[] = []
      const process = fleet.spawn('worker', {}, async (althing) => {
        const queue = althing.queues.open('mails', { backoff: { first: 1, max: 1 } })
        queue.process((job) => {
          if (attempts.push(job.attempt) < 3) bed.simulation.after(0, () => process.restart('kill'))
          return new Promise(() => {})
        })
        await queue.add(1, { id: 'one' })
      })
      await sleep(world, 10_000)
      expect(attempts).toEqual([1, 2, 3])
    }))

  test("a mark that the dead process did not write ends nobody's lease", () =>
    simulate(async ({ world, store }, bed) => {
      const process = new Fleet(bed).worker('one')
      await sleep(world, 5_000)
      const { lease } = await store.grantLease({ ttlMs: 60_000 })
      const [entry] = (await store.range(prefixRange(processesPrefix))).kvs
      const key = marksPrefix(entry?.key.slice(processesPrefix.length) ?? '') + lease
      await store.txn({ then: [putJson(key, { seal: sealOf('', lease) }, lease)] })
      process.restart('kill')
      await sleep(world, 3_000)
      expect(await keysUnder(store, key.slice(0, key.lastIndexOf('/')))).toEqual([key])
    }))
})

test.each([
  { cutMs: 30_000, moved: [] },
  { cutMs: 45_000, moved: ['cron', 'job', 'step'] },
])('a worker that is cut off for $cutMs ms loses $moved', ({ cutMs, moved }) =>
  withPair({}, {}, async ({ fleet, bed, wait }) => {
    const heal = bed.isolate('holder')
    await wait(cutMs)
    heal()
    await wait(12_000)
    expect(fleet.of('other').filter((work) => ['cron', 'job', 'step'].includes(work))).toEqual(moved)
  }),
)

test.each(effort([1], [1, 2, 3, 4, 5, 6]))(
  'two holders never act at once, and no living holder loses its lock (seed %i)',
  (seed) =>
    simulate(async ({ world }, bed) => {
      const fleet = new Fleet(bed)
      const held = new Map<string, Lock>()
      const seen = { overlaps: 0, losses: 0, turns: 0 }
      const contend = (name: string) => async (althing: Althing) => {
        for (;;) {
          const lock = await althing.locks
            .acquire('one', { ttl: '2m', waitTimeout: '1h' })
            .catch(() => undefined)
          if (lock === undefined) continue
          seen.turns++
          seen.overlaps += [...held.values()].filter((each) => each.isHeld).length
          held.set(name, lock)
          await sleep(althing.world, 3_000)
          seen.losses += Number(!lock.isHeld)
          held.delete(name)
          await lock.release().catch(() => {})
        }
      }
      const processes = ['a1', 'a2', 'b1', 'b2'].map((name) =>
        fleet.spawn(name, { host: name.slice(0, 1) }, contend(name)),
      )
      await sleep(world, 3_000)
      for (let round = 0; round < effort(6, 18); round++) {
        await sleep(world, world.random.integer(0, 3_000))
        await eventually(world, () => expect(held.size).toBe(1), 150_000)
        const victim = processes.find(({ name }) => held.has(name)) as SimulatedProcess
        if (round % 3 === 0) {
          const { turns } = seen
          await sleep(world, 200)
          held.delete(victim.name)
          victim.restart('kill')
          await eventually(world, () => expect(seen.turns).toBeGreaterThan(turns), 10_000)
          continue
        }
        const heal = round % 3 === 1 ? bed.isolate(victim.host) : undefined
        if (heal === undefined) victim.pause()
        await sleep(world, world.random.integer(1_000, 12_000))
        heal?.()
        victim.resume()
      }
      expect(seen).toMatchObject({ overlaps: 0, losses: 0 })
    }, seed),
)
