// Two actor types tell each other numbered messages, while their partitions move and every kind of process fails.
import { expect } from 'vitest'
import {
  type App,
  eventually,
  keysUnder,
  overriding,
  simulate,
  sleep,
  type TestBed,
} from '../../../core/block/test-bed.test-support.ts'
import { AlthingError, isAlthingError } from '../../../core/contracts/errors.ts'
import type { Store } from '../../../core/contracts/store.ts'
import type { SimulatedProcess } from '../../../testing/world/simulated-process.ts'
import { readLayout } from '../actor-listing.ts'
import { ActorService } from '../actor-service.ts'
import type { ActorContext } from '../actor-types.ts'
import { idsOf } from '../actors.test-support.ts'
import { type HomedApp, startHomes } from './homes.test-support.ts'
import { partitionKeys } from './partition-keys.ts'

export interface Size {
  readonly hosts: number
  readonly homes: number
  readonly partitions: number
  readonly callers: number
  readonly seconds: number
}

type Counts = Readonly<Record<string, number>>
const state = {
  length: 0,
  alarms: 0,
  sent: {} as Counts,
  heard: {} as Counts,
  disorder: [] as readonly string[],
}
type Self = ActorContext<typeof state>
const types = ['left', 'right'] as const
type Type = (typeof types)[number]

interface Change {
  readonly number: number
  readonly waitMs: number
  readonly to: readonly [Type, string]
}

function openLedgers(app: HomedApp, partitions: number) {
  const service = new ActorService(app)
  const handles = new Map<Type, never>()
  const open = (type: Type) =>
    service.open(type, {
      state,
      partitions: type === 'left' ? partitions : 4,
      keepKeysFor: '1h',
      backoff: 50,
      attempts: 100,
      methods: {
        async change(self: Self, { number, waitMs, to }: Change) {
          if (waitMs > 0) await sleep(app.world, waitMs)
          const sequence = (self.state.sent[to.join()] ?? 0) + 1
          self.set('sent', { ...self.state.sent, [to.join()]: sequence })
          self.send(handles.get(to[0]) as never, to[1], 'hear', {
            from: `${type},${self.id}`,
            sequence,
          } as never)
          if (number % 5 === 0) self.timers.set(String(number), { after: 300, method: 'alarm' })
          self.list('log').push(number)
          self.set('length', self.state.length + 1)
          return self.state.length
        },
        hear(self: Self, { from, sequence }: { from: string; sequence: number }) {
          const { heard, disorder } = self.state
          if (sequence !== (heard[from] ?? 0) + 1)
            self.set('disorder', [...disorder, `${from}: ${sequence} after ${heard[from]}`])
          self.set('heard', { ...heard, [from]: sequence })
        },
        alarm: (self: Self) => self.set('alarms', self.state.alarms + 1),
        read: async (self: Self) => ({ ...self.state, log: await self.list<number>('log').slice() }),
      },
    })
  const ledgers = { left: open('left'), right: open('right') }
  for (const type of types) handles.set(type, ledgers[type] as never)
  return ledgers
}

type Ledgers = ReturnType<typeof openLedgers>

/** An `AlthingError` is a fault's doing. */
function tolerate(error: unknown): undefined {
  if (!isAlthingError(error) || error.code === 'internal' || error.code === 'invalid-argument') throw error
  return undefined
}

class Run {
  readonly counts = { changes: 0, moved: 0, faults: 0 }
  readonly #app: App
  readonly #bed: TestBed
  readonly #size: Size
  readonly #random: ReturnType<TestBed['simulation']['random']>
  readonly #names: string[]
  readonly #homes: ReturnType<typeof startHomes>
  readonly #actors: (readonly [Type, string])[]
  /** Each actor's acknowledged changes, at their positions. */
  readonly #acknowledged = new Map<string, number[]>()
  readonly #refused = new Set<number>()
  #number = 0
  #isOver = false

  constructor(app: App, bed: TestBed, size: Size) {
    this.#app = app
    this.#bed = bed
    this.#size = size
    this.#random = bed.simulation.random('run')
    this.#names = Array.from({ length: size.homes - 1 }, (_, index) => `home${index}`)
    this.#homes = startHomes(bed, this.#names)
    this.#actors = types.flatMap((type) =>
      idsOf(type === 'left' ? size.partitions : 3).map((id) => [type, id] as const),
    )
  }

  async run(): Promise<void> {
    const { world } = this.#app
    const { hosts: hostCount, callers, partitions, seconds } = this.#size
    const hosts = Array.from({ length: hostCount }, (_, index) =>
      this.#spawn(`host${index}`, (own, app) => this.#host(own, app, index)),
    )
    const movers = [...types, 'left' as const].map((type, index) =>
      this.#spawn(`mover${index}`, (own, app) => this.#move(own, app, type)),
    )
    const app = this.#homes.connect(this.#app)
    const ledgers = openLedgers(app, partitions)
    const calling = Promise.all(Array.from({ length: callers }, () => this.#call(ledgers)))
    for (const endMs = world.clock.monotonicMs() + seconds * 1_000; world.clock.monotonicMs() < endMs;)
      await this.#strike([
        hosts,
        hosts,
        movers,
        movers,
        this.#homes.servers,
        [this.#bed.process('node'), ...hosts],
      ])
    this.#isOver = true
    for (const mover of movers) mover.crash()
    await calling
    // The hosts alone must bring back whatever a mover has left behind.
    await eventually(world, () => this.#check(ledgers).finally(() => sleep(world, 1_000)), 60_000)
    for (const host of hosts) host.crash()
    for (const type of types)
      await ledgers[type].setHomes(['main', ...this.#names].slice(-(type === 'left' ? partitions : 2)))
    for (const type of types) await ledgers[type].host()
    await this.#check(ledgers)
    await this.#checkFences(app)
  }

  #spawn(name: string, main: (ledgers: Ledgers, app: App) => Promise<void>): SimulatedProcess {
    return this.#bed.spawn(name, (app) =>
      main(
        openLedgers(
          this.#homes.connect(app, (store) => this.#unreliable(app, store)),
          this.#size.partitions,
        ),
        app,
      ),
    )
  }

  /** Some transactions time out, and are applied anyway, perhaps much later. */
  #unreliable({ world }: App, store: Store): Store {
    const txn: Store['txn'] = async (request, options) => {
      if (this.#isOver || !this.#random.chance(0.02)) return await store.txn(request, options)
      void sleep(world, this.#random.pick([0, 0, 30, 300, 3_000])).then(() =>
        store.txn(request).catch(tolerate),
      )
      await sleep(world, 5)
      throw new AlthingError('timeout', 'the reply was lost', { outcome: 'unknown' })
    }
    return overriding(store, { txn })
  }

  async #host(ledgers: Ledgers, { world }: App, index: number): Promise<void> {
    const keep = async (type: Type): Promise<void> => {
      for (;;) {
        const host = await ledgers[type]
          .host({ ttl: '2s', idle: this.#random.pick([200, 60_000]) })
          .catch(tolerate)
        await sleep(world, host === undefined ? 200 : this.#random.exponential(3_000 * this.#size.hosts))
        if (this.#isOver && host !== undefined) return
        await host?.close()
      }
    }
    await Promise.all(types.slice(0, index < 3 ? 2 : 1).map(keep))
  }

  async #move(ledgers: Ledgers, { world }: App, type: Type): Promise<void> {
    for (let meanMs = type === 'left' ? 3_000 : 6_000; ; meanMs = 1_000) {
      await sleep(world, this.#random.exponential(meanMs))
      const all = ['main', ...this.#names].slice(0, type === 'left' ? undefined : 4)
      const wanted = all.filter(() => !this.#random.chance(1.5 / all.length))
      let before = 0
      const onProgress = ({ moved }: { moved: number }): void => {
        this.counts.moved += moved - before
        before = moved
      }
      if (wanted.length > 0) await ledgers[type].setHomes(wanted, { onProgress }).catch(tolerate)
    }
  }

  async #strike(groups: readonly (readonly SimulatedProcess[])[]): Promise<void> {
    const { world } = this.#app
    const { network } = this.#bed.simulation
    await sleep(world, this.#random.exponential(700))
    const victim = this.#random.pick(this.#random.pick(groups))
    const others = this.#random.pick([['node'], this.#names, [this.#random.pick(this.#names)]])
    const outage = () => sleep(world, this.#random.pick([50, 50, 500, 3_000, 6_000]))
    const faults = [
      () => (victim.crash(this.#random.pick(['power', 'kill'] as const)), () => victim.start()),
      () => (victim.pause(), () => victim.resume()),
      () =>
        network.partition(
          [victim.name],
          others.filter((name) => name !== victim.name),
        ),
    ]
    const heal = this.#random.pick(faults)()
    this.counts.faults++
    await outage()
    heal()
  }

  async #call(ledgers: Ledgers): Promise<void> {
    const { world } = this.#app
    const random = this.#random
    while (!this.#isOver) {
      const [type, id] = random.pick(this.#actors)
      const known = this.#acknowledged.get(`${type},${id}`) ?? []
      const before = known.length
      this.#acknowledged.set(`${type},${id}`, known)
      const change = {
        number: ++this.#number,
        waitMs: random.pick([0, 0, 0, 0, 0, 0, 30, 600]),
        to: random.pick(this.#actors),
      }
      const key = random.chance(0.3) ? `key${change.number}` : undefined
      for (let left = key === undefined ? 1 : 2; left > 0; left--) {
        const length = await ledgers[type]
          .call(id, 'change', change, { key, timeout: random.pick([1_000, 8_000]) })
          .catch((error: unknown) => {
            if (isAlthingError(error) && error.outcome === 'none' && key === undefined)
              this.#refused.add(change.number)
            return tolerate(error)
          })
        if (length === undefined) continue
        expect(length, 'a call sees all acknowledged changes').toBeGreaterThan(before)
        expect(known[length - 1] ?? change.number, 'no change is overwritten').toBe(change.number)
        known[length - 1] = change.number
        this.counts.changes++
      }
      await sleep(world, random.exponential(150))
    }
  }

  async #check(ledgers: Ledgers): Promise<void> {
    const read = async ([type, id]: readonly [Type, string]) =>
      [[type, id].join(), await ledgers[type].call(id, 'read')] as const
    const all = new Map(await Promise.all(this.#actors.map(read)))
    for (const [name, { length, log, alarms, sent, heard, disorder }] of all) {
      expect(disorder, `tells to ${name} arrive once and in order`).toEqual([])
      expect([log.length, new Set(log).size], `${name} makes each change once`).toEqual([length, length])
      expect(
        log.filter((number) => this.#refused.has(number)),
        'refused calls change nothing',
      ).toEqual([])
      this.#acknowledged
        .get(name)
        ?.forEach((number, at) => expect(log[at], `${name} keeps acknowledged changes`).toBe(number))
      expect(alarms, `the timers of ${name} fire once`).toBe(log.filter((number) => number % 5 === 0).length)
      for (const [to, count] of Object.entries(sent))
        expect(all.get(to)?.heard[name], `tells from ${name} reach ${to}`).toBe(count)
      for (const [from, count] of Object.entries(heard))
        expect(all.get(from)?.sent[name], 'only committed tells arrive').toBe(count)
    }
  }

  async #checkFences(app: HomedApp): Promise<void> {
    const layout = await readLayout(app.store, 'left')
    const { keys, homes } = layout
    for (const name of ['main', ...this.#names]) {
      const own = homes?.of.flatMap((home, partition) => (home === name ? partition : [])) ?? []
      const stored = await keysUnder(await app.openHome(name), keys.root)
      const live = partitionKeys(layout, own)
      expect(stored.filter((key) => key.includes('/fence/'))).toEqual(
        own.map((each) => keys.fence(each)).sort(),
      )
      expect(stored.filter((key) => live.has(key) && /\/(mail|relay|outbox|due|dead)\//.test(key))).toEqual(
        [],
      )
    }
  }
}

export function simulateHomes(seed: number, size: Size): Promise<Run['counts']> {
  return simulate(async (app, bed) => {
    const run = new Run(app, bed, size)
    await run.run()
    return run.counts
  }, seed)
}
