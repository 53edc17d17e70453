import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { eventually, keysUnder, overriding, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { refusal } from '../../core/contracts/errors.ts'
import type { Store } from '../../core/contracts/store.ts'
import {
  type Counter,
  type Counters,
  hostScripted,
  idsOf,
  openCounters,
  spawnHost,
} from './actors.test-support.ts'
import { startHomes } from './homes/homes.test-support.ts'

const notes = idsOf(150)
const hooks = {
  partitions: 2,
  async run(self: Counter, input: string) {
    const [list, map] = [self.list('list'), self.map('map')]
    if (input === 'read') return [self.state.count, await list.slice(), (await map.entries()).length]
    if (input === 'seed') return map.set('old', 1)
    map.clear()
    for (const note of notes) {
      list.push(note)
      map.set(note, 1)
      self.tell('b', 'note', note)
    }
    return self.set('count', self.state.count + 1)
  },
}

async function expectImportedOnce(counters: Counters): Promise<void> {
  expect(await counters.call('b', 'notes')).toEqual(notes)
  expect(await counters.call('a', 'run', 'read')).toEqual([1, notes, notes.length])
}

/** Runs `before` ahead of each transaction that writes a redo log or applies a step of one. */
function beforeSteps(store: Store, before: () => unknown): Store {
  return overriding(store, {
    async txn(request, options) {
      if (request.then?.some(({ op, key }) => op !== 'range' && key.includes('\tredo\t'))) await before()
      return await store.txn(request, options)
    },
  })
}

test.each([1, 2, 4].flatMap((stored) => [false, true].map((moves) => ({ stored, moves }))))(
  'a large call is finished without its caller after a kill: %j',
  ({ stored, moves }) =>
    simulate(async (app, bed) => {
      const { connect } = startHomes(bed, moves ? ['x', 'y'] : [])
      let left = stored
      const kill = () => left-- === 0 && new Promise(() => bed.process('first').crash())
      const first = await spawnHost(bed, 'first', {
        hooks,
        change: (given) => connect(given, (store) => beforeSteps(store, kill)),
      })
      const counters = openCounters(connect(app), hooks)
      if (moves) await counters.setHomes(['x'])
      await counters.call('a', 'run', 'seed')
      void first.counters.call('a', 'run', 'import', { key: 'once' })
      await sleep(app.world, 4_000)
      expect(left).toBe(-1)
      if (moves) await counters.setHomes(['main', 'y'])
      await counters.host()
      await eventually(app.world, () => expectImportedOnce(counters))
      await counters.call('a', 'run', 'import', { key: 'once' })
      await expectImportedOnce(counters)
    }),
)

test.each([
  [0, 'none'],
  [4, 'unknown'],
])('a store that fills up after %i transactions of a large call reports the outcome %s', (stored, outcome) =>
  simulate(async (app) => {
    let left = stored
    const store = beforeSteps(app.store, () => left-- > 0 || Promise.reject(refusal('no-space', 'full')))
    const counters = openCounters({ ...app, store }, hooks)
    await counters.host()
    const call = () => counters.call('a', 'run', 'import', { key: 'once' })
    await expect(call()).rejects.toMatchObject({ code: 'no-space', outcome })
    left = Infinity
    await call()
    await eventually(app.world, () => expectImportedOnce(counters))
  }),
)

test.each([1_500, 2_500, 3_500, 4_500, 5_500])(
  'a read of %i ms beside a large call does not see half of it',
  (readMs) =>
    simulate(async (app) => {
      const slow = beforeSteps(app.store, () => sleep(app.world, 1_000))
      const txn: Store['txn'] = async (request, options) => {
        if (request.then?.[0]?.key.includes('\tmap\t')) await sleep(app.world, readMs)
        return await slow.txn(request, options)
      }
      const counters = openCounters(
        { ...app, store: overriding(slow, { txn }) },
        { ...hooks, readOnly: ['run'] },
      )
      await counters.host()
      const read = counters.call('a', 'run', 'read')
      await sleep(app.world, 100)
      await counters.tell('a', 'run', 'import')
      expect(await read).toEqual([0, [], notes.length])
    }),
)

test('an actor can broadcast as it destroys itself, and leaves no data', () =>
  simulate(async (app) => {
    const { counters, inside } = await hostScripted(app)
    await inside('a', (self) => self.list('list').push(...notes, 'x'.repeat(2 ** 20 - 2)))
    await inside('a', (self) => {
      for (const note of notes) self.tell('b', 'note', note)
      self.destroy()
    })
    await eventually(app.world, async () => expect(await counters.call('b', 'notes')).toEqual(notes))
    expect(await keysUnder(app.store, '/althing/actors/counters/data/')).toEqual([])
  }))

test('a half applied redo log opens in its first stored format', () =>
  simulate(async (app) => {
    const sample = readFileSync(new URL('testdata/redo-log.json', import.meta.url), 'utf8')
    for (const [key, value] of Object.entries<string>(JSON.parse(sample)))
      await app.store.txn({ then: [{ op: 'put', key, value: Buffer.from(value, 'base64') }] })
    const counters = openCounters(app, hooks)
    await counters.host()
    await eventually(app.world, () => expectImportedOnce(counters))
  }))
