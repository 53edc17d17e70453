// Collections, timers and lifecycle, on every engine.
import { describe, expect, test } from 'vitest'
import { eventually, failureOf, keysUnder, withBed } from '../../core/block/test-bed.test-support.ts'
import { SeededRandom } from '../../testing/world/seeded-random.ts'
import { effort } from '../../../test/levels/level.ts'
import { ActorService } from './actor-service.ts'
import { type Counter, hostScripted, idsOf, openCounters } from './actors.test-support.ts'

interface Model {
  list: number[]
  readonly map: Map<string, number>
}

const mapKeys = ['a', 'a/b', 'ab', 'b', 'ba', 'é', '李']

async function randomStep(random: SeededRandom, self: Counter, model: Model): Promise<void> {
  const [list, map] = [self.list<number>('x'), self.map<number>('x')]
  const [key, value, from, to] = [
    random.pick(mapKeys),
    random.integer(0, 999),
    random.integer(-6, 6),
    random.integer(-6, 9),
  ]
  const write = () => [
    list.push(value, from),
    model.list.push(value, from),
    map.set(key, value),
    model.map.set(key, value),
  ]
  await random.pick<() => unknown>([
    write,
    write,
    write,
    () => [list.keepLast(to + 6), model.list.splice(0, model.list.length - to - 6)],
    () => [map.delete(key), model.map.delete(key)],
    () => value < 300 && [map.clear(), model.map.clear(), list.clear(), model.list.splice(0)],
    async () =>
      expect(await Promise.all([list.slice(from, to), list.at(from), list.length(), map.get(key)])).toEqual([
        model.list.slice(from, to),
        model.list.at(from),
        model.list.length,
        model.map.get(key),
      ]),
    async () => {
      const range = {
        prefix: random.pick(['', '', 'a']),
        after: random.pick(['', key]),
        before: random.pick(['龍', 'ba']),
        limit: 1 + (value % 3),
        reverse: from < 0,
      }
      const keys = mapKeys.filter(
        (each) =>
          model.map.has(each) && each.startsWith(range.prefix) && each > range.after && each < range.before,
      )
      if (range.reverse) keys.reverse()
      expect(await map.entries(range)).toEqual(
        keys.slice(0, range.limit).map((each) => [each, model.map.get(each)]),
      )
    },
  ])()
}

describe('an actor', () => {
  test('has lists and maps that behave like arrays and Maps, and roll back with their call', async () => {
    await withBed(async (app) => {
      const { counters, inside, host } = await hostScripted(app)
      await using _ = counters
      const random = new SeededRandom(1)
      const rollback = new Error('roll back')
      let model: Model = { list: [], map: new Map() }
      const call = async (self: Counter): Promise<void> => {
        const draft = structuredClone(model)
        for (let left = random.integer(1, 8); left > 0; left--) await randomStep(random, self, draft)
        if (random.chance(0.2)) throw rollback
        model = draft
      }
      for (let round = 0; round < 25; round++)
        await Promise.all(
          idsOf(3).map(() => inside('a', call).catch((error: unknown) => expect(error).toBe(rollback))),
        )
      await host.close()
      await counters.host()
      expect(await inside('a', (self) => self.list('x').slice())).toEqual(model.list)
      expect(new Map(await inside('a', (self) => self.map('x').entries()))).toEqual(model.map)
    })
  })

  test('is woken by its timers at the next host, unless they were replaced or cancelled', async () => {
    await withBed(async (app) => {
      const { counters, inside, host } = await hostScripted(app)
      await using _ = counters
      await inside('a', ({ timers }) => {
        for (const input of ['replaced', 'cancelled'])
          timers.set(input, { after: '1h', method: 'note', input })
      })
      await inside('a', ({ timers }) => {
        timers.cancel('cancelled')
        timers.set('replaced', { after: 200, method: 'note', input: 'second' })
        timers.set('note', { at: 0, input: 'first' })
      })
      await host.close()
      await counters.host()
      await eventually(app.world, async () =>
        expect(await counters.call('a', 'notes')).toEqual(['first', 'second']),
      )
      expect(
        (await keysUnder(app.store, '/althing/actors/')).filter((key) => /due|timers/.test(key)),
      ).toEqual([])
    })
  })

  test('is listed by prefix, and leaves no key when it is destroyed', async () => {
    await withBed(async (app) => {
      const { counters, inside, script } = await hostScripted(app, { attempts: 1 })
      await using _ = counters
      await counters.call('eu/李', 'add', 1)
      await inside('eu/a', (self) => self.list('x').push(1))
      await inside('eu/a/b', (self) => self.timers.set('get', { after: '1d' }))
      await counters.call('eu/unwritten', 'get')
      const lasting = async () =>
        (await keysUnder(app.store, '/a')).filter((key) => !/receipts|gates|figures/.test(key))
      const before = await lasting()
      await inside('eu', (self) => {
        self.set('count', 1)
        self.list('x').push(1, 2)
        self.map('y').set('k', 1)
        self.timers.set('get', { every: '1h' })
        self.tell(
          'eu',
          'run',
          script(() => Promise.reject(new Error('no'))),
        )
      })
      await eventually(app.world, async () => expect(await counters.deadLetters()).toHaveLength(1))
      expect(await counters.list({ prefix: 'eu/' })).toEqual(['eu/a', 'eu/a/b', 'eu/李'])
      expect(await counters.list({ after: 'eu', limit: 2 })).toEqual(['eu/a', 'eu/a/b'])
      await counters.destroy('eu')
      expect(await lasting()).toEqual(before)
      expect(await inside('eu', async (self) => [self.state.count, await self.list('x').length()])).toEqual([
        0, 0,
      ])
    })
  })

  test('sends to another type in order, and only if its call commits', async () => {
    await withBed(async (app) => {
      await using counters = openCounters(app)
      await using senders = new ActorService(app).open('senders', {
        state: {},
        methods: {
          send(self, notes: string[]) {
            for (const note of notes) self.send(counters, 'a', 'note', note)
            // @ts-expect-error The method does not exist.
            if (notes.includes('lost')) self.send(counters, 'a', 'nothing')
          },
        },
      })
      await Promise.all([counters.host(), senders.host()])
      expect(await failureOf(senders.call('s', 'send', ['lost']))).toMatchObject({ code: 'invalid-argument' })
      for (const key of ['1', '1', '2']) await senders.tell('s', 'send', [`${key}a`, `${key}b`], { key })
      await eventually(app.world, async () =>
        expect(await counters.call('a', 'notes')).toEqual(['1a', '1b', '2a', '2b']),
      )
    })
  })

  test('finishes its method on a closing host, while the rest of its partition moves on', async () => {
    await withBed(async (app) => {
      const [started, gate] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
      let runs = 0
      const run = async (self: Counter): Promise<number> => {
        self.set('count', ++runs)
        started.resolve()
        await gate.promise
        return runs
      }
      const hooks = { partitions: 1, readOnly: ['get'], run }
      await using first = openCounters(app, hooks)
      await using second = openCounters(app, hooks)
      const [old, heir] = [await first.host(), await second.host()]
      const slow = second.call('a', 'run', '', { key: 'k' })
      await started.promise
      const closed = old.close()
      await eventually(app.world, () => expect(heir.partitions).toBe(1))
      const waiting = [second.call('a', 'run', '', { key: 'k' }), second.call('a', 'add', 10)]
      expect([await second.call('b', 'add', 5), await second.call('a', 'get')]).toEqual([5, 0])
      gate.resolve()
      expect(await Promise.all([slow, ...waiting, closed])).toEqual([1, 1, 11, undefined])
    })
  })
})

test('one call commits more tells, items or entries than a transaction takes', async () => {
  await withBed(async (app) => {
    const { counters, inside, script } = await hostScripted(app, { timeout: '5m' })
    await using _ = counters
    // 10,000 tells would not fit in a NATS message.
    const names = idsOf(effort(300, 9_000))
    await inside('a', (self) => self.list('list').push(...names))
    await inside('a', (self) => names.forEach((name) => self.map('map').set(name, name)))
    expect(await inside('a', (self) => self.list('list').slice())).toEqual(names)
    expect(await inside('a', async (self) => (await self.map('map').entries()).length)).toBe(names.length)
    const heard = new Set<string>()
    const hear = script((self) => heard.add(self.id))
    await inside('a', (self) => names.forEach((name) => self.tell(name, 'run', hear)))
    await eventually(app.world, () => expect(heard.size).toBe(names.length), 100_000)
    await inside('a', (self) => self.list('list').clear())
    await inside('a', (self) => self.map('map').clear())
  })
})
