import { expect, test } from 'vitest'
import { type App, keysUnder, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { ActorService } from './actor-service.ts'
import { type Counter, hostScripted, idsOf, untilShared } from './actors.test-support.ts'

const older = (app: App) =>
  new ActorService(app).open('users', {
    partitions: 8,
    state: { name: '' },
    methods: { get: (self) => self.state, rename: (self, name: string) => self.set('name', name) },
  })

const newer = (app: App, migrations: number[] = []) =>
  new ActorService(app).open('users', {
    state: { names: [] as string[] },
    version: 2,
    migrate(stored, from) {
      migrations.push(from)
      if (stored['name'] === 'broken') throw new Error('cannot migrate')
      return { names: String(stored['name']).split(' ') }
    },
    methods: {
      get: (self) => self.state,
      add: (self, name: string) => self.set('names', [...self.state.names, name]),
    },
  })

test('stored state is migrated once, and older code never runs on it', async () => {
  await simulate(async (app) => {
    const migrations: number[] = []
    const [before, after] = [older(app), newer(app, migrations)]
    let host = await before.host()
    await before.call('a', 'rename', 'Ada Lovelace')
    await before.call('b', 'rename', 'broken')
    for (const name of ['x', 'y']) {
      await host.close()
      host = await after.host()
      await after.call('new', 'add', name)
      expect(await after.call('a', 'get')).toEqual({ names: ['Ada', 'Lovelace'] })
    }
    expect(migrations).toEqual([1])
    await expect(after.call('b', 'get')).rejects.toThrow('cannot migrate')
    expect(await after.list()).toEqual(['a', 'b', 'new'])
    await after.destroy('b')
    expect(await keysUnder(app.store, '/actors/')).toEqual([
      '/actors/users/names/a',
      '/actors/users/names/new',
    ])
    await host.close()
    await before.host()
    await expect(before.call('a', 'get')).rejects.toMatchObject({ code: 'conflict' })
    await after.host()
    expect(await before.call('a', 'get')).toEqual({ names: ['Ada', 'Lovelace'] })
  })
})

test('in a rolling deploy, a new method moves its actor to a host that has it', async () => {
  await simulate(async (app) => {
    const users = newer(app)
    const [old, first] = [await older(app).host(), await users.host()]
    await untilShared(app, [old, first], [4, 4])
    const ids = idsOf(40)
    await Promise.all(
      ids.map((id, index) => (index < 3 ? users.call(id, 'add', id) : users.tell(id, 'add', id))),
    )
    await sleep(app.world, 5_000)
    expect(await Promise.all(ids.map((id) => users.call(id, 'get')))).toEqual(
      ids.map((id) => ({ names: [id] })),
    )
    await old.close()
    await untilShared(app, [first, await newer(app).host()], [4, 4])
  })
})

test('with copyValues, a local call gives what a remote one gives', async () => {
  await simulate(async (app) => {
    const open = (copyValues: boolean) =>
      new ActorService(app).open('echo', {
        state: {},
        copyValues,
        methods: {
          echo: (_, input: unknown[]) => [typeof input.pop(), new Date(0)],
          fail: () => Promise.reject(new RangeError('no')),
        },
      })
    const [local, remote] = [open(true), open(false)]
    await local.host()
    for (const actors of [local, remote]) {
      const input = [new Date(0)]
      expect([await actors.call('a', 'echo', input), input.length]).toEqual([
        ['string', new Date(0).toJSON()],
        1,
      ])
      await expect(actors.call('a', 'echo', ['x'.repeat(2 ** 20)])).rejects.toMatchObject({
        code: 'too-large',
      })
      await expect(actors.call('a', 'fail')).rejects.not.toBeInstanceOf(RangeError)
    }
  })
})

test('mistakes in a method name their cause, and store nothing', async () => {
  await simulate(async (app) => {
    const { counters, inside } = await hostScripted(app, { readOnly: ['add'] })
    const mistakes: [string, (self: Counter) => unknown][] = [
      ['name', (self) => self.list('a\tb')],
      ['undefined', (self) => self.list('x').push(undefined)],
      ['JSON', (self) => self.map('x').set('k', new Map())],
      ['integer', (self) => self.list('x').at(0.5)],
      ['126 keys', (self) => self.list('x').push(...idsOf(126))],
      ['schedule', (self) => self.timers.set('get', {})],
      ['method', (self) => self.timers.set('nothing', { after: 1 })],
      ['valid Date', (self) => self.timers.set('get', { at: new Date(Number.NaN) })],
      [
        '1001 timers',
        (self) => idsOf(1_001).map((name) => self.timers.set(name, { method: 'get', after: '1h' })),
      ],
      ['targets', (self) => self.addJob({ name: 'mail', add: async () => {} }, 1)],
      ['destroy', (self) => [self.destroy(), self.set('count', 1)]],
    ]
    for (const [text, mistake] of mistakes) await expect(inside('a', mistake)).rejects.toThrow(text)
    await expect(counters.call('a', 'add', 1)).rejects.toThrow('readOnly')
    expect(await counters.list()).toEqual([])
  })
})
