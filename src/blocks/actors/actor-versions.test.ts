import { expect, test } from 'vitest'
import { putJson } from '../../core/block/key-operations.ts'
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
      expect([await actors.call('a', 'echo', input), input.length]).toEqual([['object', new Date(0)], 1])
      await expect(actors.call('a', 'echo', ['x'.repeat(2 ** 24)])).rejects.toMatchObject({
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
      ['JSON', (self) => self.map('x').set('k', new Error('a'))],
      ['integer', (self) => self.list('x').at(0.5)],
      ['20000 keys', (self) => self.list('x').push(...idsOf(20_000))],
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

test('collections, timers, effects and dead letters open in their first stored format', async () => {
  const stored = {
    kind: { partitions: 1, prefix: '/actors/counters/' },
    'live/schema': { version: 2, parts: ['count', 'notes'] },
    'ids/0/a': true,
    'data/0/a\tlist\tx\t': [35, 37],
    'data/0/a\tlist\tx\t0000000000z': 'first',
    'data/0/a\tlist\tx\t00000000010': 'second',
    'data/0/a\tmap\ty\tkey': 'value',
    'data/0/newer\tversion': 2,
    'timers/0/a': { due: '00000000001.t', timers: [{ name: 't', method: 'add', input: 1, atMs: 1 }] },
    'due/0/00000000001.t': { id: 'a' },
    'outbox/0/o': { id: 'b', type: 'send', target: 'counters', input: { id: 'a', method: 'add', input: 10 } },
    'dead/0/a\td': {
      actor: 'a',
      type: 'tell',
      target: 'add',
      input: '100',
      error: '',
      attempts: 1,
      atMs: 1,
      tray: 'mail',
    },
    'data/0/a\tdead\td': { id: 'a', method: 'add', input: 100, from: 'b' },
  }
  await simulate(async (app) => {
    await app.store.txn({
      then: Object.entries(stored).map(([key, value]) => putJson(`/althing/actors/counters/${key}`, value)),
    })
    const { counters, inside } = await hostScripted(app, { partitions: 1 })
    await counters.replayDeadLetter('a@d')
    await sleep(app.world, 1_000)
    const read = async (self: Counter) => [
      self.state.count,
      await self.list('x').slice(),
      await self.map('y').get('key'),
    ]
    expect(await inside('a', read)).toEqual([111, ['first', 'second'], 'value'])
    await expect(counters.call('newer', 'get')).rejects.toMatchObject({ code: 'conflict' })
  })
})
