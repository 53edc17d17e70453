// These run on every engine. What needs exact times or a store that misbehaves is in `actor-faults.test.ts`.
import { describe, expect, test } from 'vitest'
import { limitsOf } from '../../core/contracts/store.ts'
import { eventually, keysUnder, sleep, withBed } from '../../core/block/test-bed.test-support.ts'
import { ActorService } from './actor-service.ts'
import { idsOf, openCounters, spawnHost, storedCount, untilShared } from './actors.test-support.ts'

const patient = { timeout: 60_000 }

describe('actors', () => {
  test('run one method at a time, and answer once the change is stored', async () => {
    await withBed(async (app) => {
      await using counters = openCounters(app, {
        async run(self) {
          const before = self.state.count
          await sleep(app.world, 1)
          self.set('count', before + 1)
          return before
        },
      })
      await counters.host()
      const seen = await Promise.all(idsOf(20).map(() => counters.call('a', 'run')))
      expect(new Set(seen).size).toBe(20)
      expect(await storedCount(app.store, 'a')).toBe(20)
    })
  })

  test('fill several transactions at once', async () => {
    await withBed(async (app) => {
      await using counters = openCounters(app, { partitions: 256 })
      const first = await counters.host()
      const ids = idsOf(300)
      const addToAll = () => Promise.all(ids.map((id) => counters.call(id, 'add', 1, patient)))
      await Promise.all([addToAll(), addToAll()])
      await first.close()
      await counters.host()
      expect(new Set(await addToAll())).toEqual(new Set([3]))
    })
  })

  test('keep ids apart whatever their text, and wake with what was stored', async () => {
    await withBed(async (app) => {
      const ids = ['a', 'a/b', 'A', 'größe 😀', '"\\', '__proto__', 'x'.repeat(256)]
      await using counters = openCounters(app)
      const first = await counters.host()
      await Promise.all(ids.map((id, index) => counters.call(id, 'add', index + 1, { key: id })))
      await first.close()
      await counters.host()
      const again = await Promise.all(ids.map((id) => counters.call(id, 'add', 100, { key: id })))
      expect(again).toEqual(ids.map((_, index) => index + 1))
      expect(await Promise.all(ids.map((id) => counters.call(id, 'get')))).toEqual(again)
    })
  })

  test('a method that throws changes nothing, and its error reaches another process', async () => {
    await withBed(async (app, bed) => {
      await spawnHost(bed, 'host', {
        hooks: {
          run(self) {
            self.set('count', 99)
            self.tell('b', 'add', 1)
            throw Object.assign(new RangeError('too poor'), { code: 'E_POOR', lacking: 3 })
          },
        },
      })
      await using counters = openCounters(app)
      await expect(counters.call('a', 'run')).rejects.toMatchObject({
        name: 'RangeError',
        message: 'too poor',
        code: 'E_POOR',
        lacking: 3,
      })
      expect(await keysUnder(app.store, '/althing/actors/counters/mail/')).toEqual([])
      expect([await counters.call('a', 'get'), await counters.call('b', 'get')]).toEqual([0, 0])
    })
  })

  test('a call that is too large fails alone', async () => {
    await withBed(async (app) => {
      const { valueBytesMax } = limitsOf(app.store.capabilities)
      await using counters = openCounters(app)
      await counters.host()
      const ends = await Promise.allSettled([
        counters.call('a', 'note', 'x'.repeat(valueBytesMax)),
        counters.call('a', 'pass', { to: 'b', notes: idsOf(20_001) }),
        counters.call('a', 'note', 'small'),
      ])
      const refused = { reason: { code: 'too-large', outcome: 'none' } }
      expect(ends).toMatchObject([refused, refused, { status: 'fulfilled' }])
      expect(await counters.call('a', 'notes')).toEqual(['small'])
    })
  })

  test('hosts join and leave under load, and no call fails or counts twice', async () => {
    await withBed(async (app, bed) => {
      await using counters = openCounters(app)
      const first = await spawnHost(bed, 'first', { host: { ttl: '10s' } })
      let isOver = false
      const loads = idsOf(8).map(async (id) => {
        for (let count = 1; !isOver; count++) {
          expect(await counters.call(id, 'add', 1, patient)).toBe(count)
          await sleep(app.world, 50)
        }
      })
      const second = await spawnHost(bed, 'second', { host: { ttl: '10s' } })
      await untilShared(app, [first.host, second.host], [4, 4])
      await first.host.close()
      await untilShared(app, [first.host, second.host], [0, 8])
      isOver = true
      await Promise.all(loads)
      expect(await new ActorService(app).overview()).toMatchObject([
        { name: 'counters', unowned: 0, hosts: [{ address: second.host.address, partitions: 8 }] },
      ])
    })
  })

  test('a keyed call has its effect once, although its host dies', async () => {
    await withBed(async (app, bed) => {
      await using counters = openCounters(app)
      await spawnHost(bed, 'first')
      expect(await counters.call('a', 'add', 5, { key: 'k' })).toBe(5)
      expect(await counters.call('a', 'add', 1)).toBe(6)
      bed.process('first').crash()
      await counters.host()
      expect(await counters.call('a', 'add', 5, { key: 'k', ...patient })).toBe(5)
      expect(await counters.call('b', 'add', 2, { key: 'k', ...patient })).toBe(2)
      expect(await counters.call('a', 'get')).toBe(6)
    })
  })

  test('tells arrive once and in order, although their host dies', async () => {
    await withBed(async (app, bed) => {
      await using counters = openCounters(app)
      const notes = idsOf(150)
      const wake = ({ id }: { id: string }) => (id === 'b' ? new Promise<never>(() => {}) : undefined)
      await spawnHost(bed, 'first', { hooks: { wake } })
      await counters.call('a', 'pass', { to: 'b', notes: notes.slice(0, 100) })
      bed.process('first').crash()
      await counters.host()
      await counters.call('a', 'pass', { to: 'b', notes: notes.slice(100) }, patient)
      await eventually(app.world, async () =>
        expect(await keysUnder(app.store, '/althing/actors/counters/mail/')).toEqual([]),
      )
      expect(await counters.call('b', 'notes')).toEqual(notes)
    })
  })

  test('a name keeps its partitions', async () => {
    await withBed(async (app) => {
      await using first = openCounters(app)
      await first.host()
      await using other = openCounters(app, { partitions: 9 })
      await expect(other.call('a', 'get')).rejects.toMatchObject({ code: 'conflict', outcome: 'none' })
      await expect(other.host()).rejects.toMatchObject({ code: 'conflict' })
    })
  })
})
