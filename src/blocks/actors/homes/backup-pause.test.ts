import { expect, test } from 'vitest'
import type { KeyValue, Store } from '../../../core/contracts/store.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import { generationMs } from '../../../core/block/pairing.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import type { World } from '../../../core/contracts/world.ts'
import { Migration } from '../../../programs/migration/migration.ts'
import { Simulation } from '../../../testing/world/simulation.ts'
import { readWholeRange } from '../../../core/block/range-pages.ts'
import { LeaseKeeper } from '../../../core/leases/lease-keeper.ts'
import { open } from '../../althing.ts'
import { ActorService } from '../actor-service.ts'
import { plugin } from '../server/home-tools.ts'
import { adoptHomes } from './adopt-homes.ts'
import { whilePaused } from './backup-pause.ts'

const ids = Array.from({ length: 8 }, (_, i) => `account-${i}`)
const names = ['a', 'b', 'main']

async function simulate(seed: number, body: (world: World) => Promise<void>): Promise<void> {
  const simulation = new Simulation({ seed })
  let isDone = false
  simulation.process('app', (world) => body(world).then(() => void (isDone = true)))
  await simulation.runUntil(() => isDone, { limitMs: 600_000 })
}

/** Accounts over two homes pay each other, and pay fees to a type that is not spread. The total is always 0. */
async function openBank(world: World, saved = new Map<string, readonly KeyValue[]>()) {
  const stores = new Map<string, Store>()
  for (const name of names) {
    const { raw } = await open('memory:', { world })
    for (const { key, value, lease } of saved.get(name) ?? [])
      if (lease === 0) await raw.txn({ then: [{ op: 'put', key, value }] })
    stores.set(name, raw)
  }
  const store = stores.get('main') as Store
  const access = { world, store, openHome: async (name: string) => stores.get(name) as Store }
  const service = new ActorService({ ...access, keeper: new LeaseKeeper(store, world) })
  const fees = service.open('fees', {
    state: { balance: 0 },
    partitions: 1,
    methods: {
      get: (self) => self.state.balance,
      credit: (self) => self.set('balance', self.state.balance + 1),
    },
  })
  const accounts = service.open('accounts', {
    state: { balance: 0 },
    partitions: 4,
    methods: {
      get: (self) => self.state.balance,
      credit: (self) => self.set('balance', self.state.balance + 1),
      pay(self, to: string) {
        self.set('balance', self.state.balance - 2)
        self.tell(to, 'credit')
        self.send(fees, 'all', 'credit')
      },
    },
  })
  await Promise.all([fees.host(), accounts.host()])
  if (saved.size === 0) await accounts.setHomes(['a', 'b'])
  const total = async (): Promise<number> => {
    await pause(world, 10_000)
    const balances = await Promise.all([
      fees.call('all', 'get'),
      ...ids.map((id) => accounts.call(id, 'get')),
    ])
    return balances.reduce((sum, each) => sum + each)
  }
  const snapshot = async (name: string) =>
    (await readWholeRange(await access.openHome(name), { key: '/', end: '0' })).kvs
  return { access, service, accounts, total, snapshot }
}

test.each([1, 2, 3])(
  'snapshots from one pause restore every tell once, while calls go on (seed %i)',
  (seed) =>
    simulate(seed, async (world) => {
      const { access, accounts, total, snapshot } = await openBank(world)
      const pick = () => ids[Math.floor(world.random.float() * ids.length)] as string
      const saveUnderLoad = async (saved: Map<string, readonly KeyValue[]>) => {
        for (const name of names) {
          for (let i = 0; i < 20; i++) await accounts.call(pick(), 'pay', pick()).then(() => pause(world, 10))
          saved.set(name, await snapshot(name))
        }
      }
      const [unpaused, paused] = [new Map(), new Map()]
      await saveUnderLoad(unpaused)
      await whilePaused(access, () => saveUnderLoad(paused))
      expect(await total()).toBe(0)
      expect(await (await openBank(world, paused)).total()).toBe(0)
      expect(await (await openBank(world, unpaused)).total()).not.toBe(0)
    }),
)

test('a move waits for a backup, and doctor finds a home that was restored from before the move', () =>
  simulate(1, async (world) => {
    const { access, service, accounts, snapshot } = await openBank(world)
    const saved = new Map([['a', await snapshot('a')]])
    let moving: Promise<void> | undefined
    await whilePaused(access, async () => {
      moving = accounts.setHomes(['a'])
      await pause(world, 30_000)
      expect((await service.overview())[0]?.homes).toMatchObject([{ partitions: 2 }, { partitions: 2 }])
    })
    await moving
    expect(await plugin.findings(access)).toMatchObject([{ severity: 'ok' }])
    await expect(openBank(world, saved.set('main', await snapshot('main')))).rejects.toThrow('adopt-homes')
    // The older stored form.
    for (const [name, kvs] of saved)
      saved.set(
        name,
        kvs.filter(({ key }) => !key.includes('/home/pair/')),
      )
    const mixed = await openBank(world, saved)
    await expect(adoptHomes(mixed.access, 'accounts', false)).rejects.toThrow('--force')
    expect(await plugin.findings(mixed.access)).toMatchObject([
      { severity: 'problem', message: expect.stringContaining('about 2 partitions') },
    ])
  }))

test('a backup fails if its pause ends early, and the overview counts the waiting tells', () =>
  simulate(1, async (world) => {
    const { access, service, accounts, total } = await openBank(world)
    const backup = whilePaused(access, async () => {
      for (const id of ids) await accounts.call(id, 'pay', id)
      await pause(world, 5_000)
      expect((await service.overview())[0]).toMatchObject({ tells: ids.length, effects: 0 })
      const home = await access.openHome('b')
      const { kvs } = await home.range({ key: '/althing/actors/accounts/home/paused' })
      await home.revokeLease(kvs[0]?.lease as number)
    })
    await expect(backup).rejects.toThrow("tells to the home 'b' resumed")
    expect(await total()).toBe(0)
  }))

test.each(['a backup', 'an old snapshot'])(
  'a main store from %s is refused the live homes until it adopts them',
  (source) =>
    simulate(1, async (world) => {
      const live = await openBank(world)
      const saved = new Map<string, readonly KeyValue[]>()
      const save = async () => void saved.set('main', await live.snapshot('main'))
      await (source === 'a backup'
        ? whilePaused(live.access, save)
        : save().then(() => pause(world, 150_000)))
      const { raw: store } = await open('memory:', { world })
      for (const { key, value, lease } of saved.get('main') ?? [])
        if (lease === 0) await store.txn({ then: [{ op: 'put', key, value }] })
      const copy = { ...live.access, store }
      const isRefused = async (access: typeof copy) =>
        JSON.stringify(await plugin.findings(access)).includes('althing actors adopt-homes accounts')
      expect([await isRefused(copy), await isRefused(live.access), await live.total()]).toEqual([
        true,
        false,
        0,
      ])
      await adoptHomes(copy, 'accounts', false)
      await pause(world, 30_000)
      expect([await isRefused(copy), await isRefused(live.access)]).toEqual([false, true])
      await expect(live.total()).rejects.toThrow()
    }),
)

test.each([
  ['goes on', 'problem'],
  ['has stopped', 'ok'],
])('if the original %s, the homes of a migrated store are rated %s', (original, severity) =>
  simulate(1, async (world) => {
    const { access, service } = await openBank(world)
    const { raw: store } = await open('memory:', { world })
    if (original === 'has stopped') await service.close()
    await pause(world, 20_000)
    await (await Migration.begin({ from: access.store, to: store, world })).cutOver()
    await pause(world, 1.25 * generationMs)
    expect(await plugin.findings({ ...access, store })).toMatchObject([{ severity }, { severity }])
    expect(await plugin.findings(access)).toMatchObject([{ severity: 'ok' }, { severity: 'ok' }])
  }),
)

test('a missing database is a problem, and a missing URL only a warning', () =>
  simulate(1, async (world) => {
    const { access } = await openBank(world)
    const dropped = () => Promise.reject(refusal('not-found', 'the database does not exist'))
    for (const [openHome, severity] of [
      [dropped, 'problem'],
      [undefined, 'warning'],
    ] as const)
      expect(await plugin.findings({ ...access, openHome })).toMatchObject([{ severity }, { severity }])
  }))

test('host() rejects a wrong home that answers slowly, and does not wait for a silent one', () =>
  simulate(1, async (world) => {
    const { access } = await openBank(world)
    const hostWith = (delayMs: number) => {
      const openHome = () => pause(world, delayMs).then(() => access.openHome('a'))
      const service = new ActorService({ ...access, openHome, keeper: new LeaseKeeper(access.store, world) })
      return service.open('accounts', { state: {}, partitions: 4, methods: { get: () => 0 } }).host()
    }
    await expect(hostWith(1_500)).rejects.toThrow("the URL of the home 'b'")
    const startMs = world.clock.monotonicMs()
    await hostWith(3_600_000)
    expect(world.clock.monotonicMs() - startMs).toBeLessThan(8_000)
  }))
