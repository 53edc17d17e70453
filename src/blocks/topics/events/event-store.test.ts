import { describe, expect, expectTypeOf, test } from 'vitest'
import { z } from 'zod'
import { AlthingError } from '../../../core/contracts/errors.ts'
import {
  eventually,
  keysUnder,
  overriding,
  simulate,
  sleep,
} from '../../../core/block/test-bed.test-support.ts'
import { all, changedLog, topicsOf } from '../changed-log.test-support.ts'
import { putJson, recordIn } from '../../../core/block/key-operations.ts'
import { topicPrefix } from '../topic-keys.ts'
import type { Fold } from './event-store.ts'
import type { ProjectionOptions } from './projection.ts'

const types = { paid: { schema: z.object({ amount: z.number() }) }, noted: {} }
type Types = typeof types

const paid = (...amounts: number[]) => amounts.map((amount) => ({ type: 'paid' as const, data: { amount } }))
const amounts: Fold<Types, number[]> = {
  initial: () => [],
  apply: (state, event) => (event.type === 'paid' ? [...state, event.data.amount] : state),
}
const upTo = (count: number): number[] => Array.from({ length: count }, (_, i) => i + 1)
const lostAnswer = new AlthingError('timeout', 'no answer', { outcome: 'unknown' })

/** Each stream's sum, and that of all. */
const sums = (factor = 1): ProjectionOptions<Types> => ({
  version: factor,
  async apply(event, state) {
    if (event.type !== 'paid') return
    for (const key of [event.stream, 'total'])
      state.put(key, ((await state.get<number>(key)) ?? 0) + factor * event.data.amount)
  },
})

describe('a stream', () => {
  test('takes one of the appends that expect a version, and tells the others its own', () =>
    simulate(async (app) => {
      const events = topicsOf(app).events('bank', { types, partitions: 3 })
      const tries = upTo(8).map((n) => events.append('ann', paid(n, n), { expectedVersion: 0 }))
      const ends = await Promise.allSettled(tries)
      const won = ends.findIndex(({ status }) => status === 'fulfilled') + 1
      const conflict = { code: 'conflict', outcome: 'none', details: { expected: 0, actual: 2 } }
      expect(ends.filter(({ status }) => status === 'rejected')).toMatchObject(
        Array(7).fill({ reason: conflict }),
      )
      expect(await events.load('ann', amounts)).toEqual({ state: [won, won], version: 2 })
      expect(await events.load('nobody', amounts)).toEqual({ state: [], version: 0 })
      await expect(events.append('ann', paid(1), { expectedVersion: 5 })).rejects.toThrow(
        'at version 2, not 5',
      )
    }))

  test.each([false, true])(
    'stores a repeated id once at any expected version (head of an older release: %s)',
    (isOld) =>
      simulate(async (app) => {
        const events = topicsOf(app).events('bank', { types })
        const append = (id: number, expectedVersion: number) =>
          events.append('ann', paid(id), { id: `payment-${id}`, expectedVersion })
        await append(1, 0)
        if (isOld) {
          const key = `${topicPrefix('bank')}events/heads/ann`
          const { ids: _, ...head } = recordIn<{ ids: unknown }>((await app.store.range({ key })).kvs[0]!)
          await app.store.txn({ then: [putJson(key, head)] })
        }
        for (let n = 2; n <= 100; n++) await append(n, n - 1)
        expect([await append(1, 100), await append(100, 100), await append(7, 50)]).toEqual([1, 100, 7])
        expect((await events.load('ann', amounts)).state).toEqual(upTo(100))
      }),
  )

  // KurrentDB#2274, KurrentDB#1949
  test('stores an append once that is repeated after its answer was lost, however much came between', () =>
    simulate(async (app) => {
      const other = topicsOf(app).events('bank', { types })
      await other.append('ann', paid(1), { expectedVersion: 0 })
      const store = overriding(app.store, {
        txn: async (request, call) => {
          const reply = await app.store.txn(request, call)
          if (request.then?.some(({ op, key }) => op === 'put' && key.includes('/pending/'))) throw lostAnswer
          return reply
        },
      })
      const events = topicsOf({ ...app, store }).events('bank', { types })
      const append = (id: string) => events.append('ann', paid(2, 3), { expectedVersion: 1, id })
      await expect(append('mine')).rejects.toMatchObject({ outcome: 'unknown' })
      expect(await append('mine')).toBe(3)
      for (let n = 4; n <= 40; n++) await other.append('ann', paid(n), { expectedVersion: n - 1 })
      expect(await append('mine')).toBe(3)
      expect(await events.execute('ann', amounts, () => paid(99), { id: 'mine' })).toBe(3)
      await expect(append('another')).rejects.toMatchObject({ code: 'conflict' })
      expect((await events.load('ann', amounts)).state).toEqual(upTo(40))
    }))

  test('is read from any version without reading other streams, and leaves only its head in the store', () =>
    simulate(async (app) => {
      let reads = 0
      const openLog = changedLog(app, (log) => ({ read: (...call) => (reads++, log.read(...call)) }))
      const events = topicsOf({ ...app, openLog }).events('bank', { types })
      for (let n = 0; n < 80; n += 2)
        await Promise.all(
          ['ann', 'ann/b', 'ä%'].map((name) =>
            events.append(name, paid(n + 1, n + 2), { expectedVersion: n }),
          ),
        )
      for (const after of [0, 1, 31, 32, 33, 64, 79, 80, 81]) {
        reads = 0
        const read = await all(events.read('ann', { after }))
        expect(read.map(({ data }) => data)).toEqual(
          upTo(80)
            .slice(after)
            .map((amount) => ({ amount })),
        )
        expect(read.map(({ version }) => version)).toEqual(upTo(80).slice(after))
        expect(reads).toBeLessThanOrEqual(Math.ceil(read.length / 2) + 2)
      }
      expect(await keysUnder(app.store, '/althing/topics/bank/')).toHaveLength(3)
    }))

  test('gives old events in the form of today, and refuses those of a newer program', () =>
    simulate(async (app) => {
      const old = topicsOf(app).events('bank', { types })
      await old.append('ann', paid(7), { expectedVersion: 0 })
      const schema = z.object({ cents: z.number() })
      const from = { 1: ({ amount }: { amount: number }) => ({ cents: amount * 100 }) }
      const cents = [{ type: 'paid', data: { cents: 5 } }] as const
      const careless = topicsOf(app).events('bank', { types: { paid: { schema } } })
      await expect(careless.append('ann', cents, { expectedVersion: 1 })).rejects.toThrow('as version 2')
      const today = topicsOf(app).events('bank', { types: { paid: { version: 2, schema, from }, shut: {} } })
      await today.append('ann', cents, { expectedVersion: 1 })
      await today.append('bob', [{ type: 'shut', data: null }], { expectedVersion: 0 })
      const read = await all(today.read('ann'))
      expect(read.map(({ data }) => data)).toEqual([{ cents: 700 }, { cents: 5 }])
      if (read[0]?.type === 'paid') expectTypeOf(read[0].data).toEqualTypeOf<{ cents: number }>()
      for (const stream of ['ann', 'bob'])
        await expect(old.load(stream, amounts)).rejects.toMatchObject({ code: 'incompatible-peer' })
    }))

  test('is folded from its snapshot, unless that is of another version of the fold', () =>
    simulate(async (app) => {
      const events = topicsOf(app).events('bank', { types })
      const load = async (version: number): Promise<[sum: number, folded: number]> => {
        let folded = 0
        const { state } = await events.load('ann', {
          initial: () => 0,
          apply: (sum) => (folded++, sum + version),
          snapshot: { name: 'sum', version, every: 5 },
        })
        return [state, folded]
      }
      await events.append('ann', paid(...upTo(5)), { expectedVersion: 0 })
      expect(await load(1)).toEqual([5, 5])
      await events.append('ann', paid(6, 7), { expectedVersion: 5 })
      expect(await load(1)).toEqual([7, 2])
      expect(await load(2)).toEqual([14, 7])
      expect(await load(1)).toEqual([7, 7])
      expect(await load(2)).toEqual([14, 0])
    }))

  test('gets no snapshot of a state that JSON would change', () =>
    simulate(async (app) => {
      const events = topicsOf(app).events('bank', { types })
      await events.append('ann', paid(1), { expectedVersion: 0 })
      const fold: Fold<Types, Set<number>> = {
        initial: () => new Set(),
        apply: (seen, { version }) => seen.add(version),
        snapshot: { name: 'seen', every: 1 },
      }
      for (const _ of upTo(2)) expect((await events.load('ann', fold)).state).toEqual(new Set([1]))
    }))

  test('decides each command on all events before it', () =>
    simulate(async (app) => {
      const events = topicsOf(app).events('bank', { types })
      const decide = ({ length }: number[]) => {
        if (length === 6) throw new Error('sold out')
        return paid(length + 1)
      }
      const ends = await Promise.allSettled(upTo(9).map(() => events.execute('show', amounts, decide)))
      const refused = ends.filter(({ status }) => status === 'rejected')
      expect(refused).toMatchObject(Array(3).fill({ reason: { message: 'sold out' } }))
      expect(await events.execute('show', amounts, () => [])).toBe(6)
      expect((await events.load('show', amounts)).state).toEqual(upTo(6))
    }))

  test('refuses bad input, and topics that forget, before anything changes', () =>
    simulate(async (app) => {
      const topics = topicsOf(app)
      const events = topics.events('bank', { types })
      const first = { expectedVersion: 0 }
      const bad: [field: string, call: () => unknown][] = [
        ['types', () => topics.events('bank', { types: {} })],
        ['retention', () => topics.events('bank', { types, retention: {} } as never)],
        ['stream', () => events.append('', paid(1), first)],
        ['events', () => events.append('ann', [], first)],
        ['type', () => events.append('ann', [{ type: 'toString', data: 1 }] as never, first)],
        ['amount', () => events.append('ann', paid(1, 'two' as never), first)],
        ['expectedVersion', () => events.append('ann', paid(1), {} as never)],
        ['fold', () => events.load('ann', {} as never)],
        ['snapshot.every', () => events.load('ann', { ...amounts, snapshot: { name: 'a', every: 0 } })],
        ['apply', () => events.projection('sums', {} as never)],
      ]
      for (const [field, call] of bad)
        await expect(async () => call()).rejects.toMatchObject({
          code: 'invalid-argument',
          details: { field },
        })
      const huge = [{ type: 'noted' as const, data: 'x'.repeat(600_000) }]
      await expect(events.append('ann', huge, first)).rejects.toMatchObject({ code: 'too-large' })
      await topics.open('short', { retention: { time: '1d' } }).describe()
      await expect(topics.events('short', { types }).append('ann', paid(1), first)).rejects.toThrow(
        'deletes old',
      )
      expect(await keysUnder(app.store, '/althing/topics/')).toEqual([])
    }))

  // marten#715
  test('whose first events were trimmed is an error for loads and projections', () =>
    simulate(async (app) => {
      const topics = topicsOf(app)
      const events = topics.events('bank', { types })
      for (const n of upTo(2)) await events.append('ann', paid(n), { expectedVersion: n - 1 })
      await (await app.store.openLog?.())?.trim({ topic: 'bank', partition: 0 }, 1)
      await expect(events.load('ann', amounts)).rejects.toMatchObject({ code: 'compacted' })
      const runner = events.projection('sums', sums()).start()
      await eventually(app.world, () => expect(runner.failure).toMatchObject({ code: 'corrupt' }))
    }))
})

describe('a projection', () => {
  // marten#4952, marten#3059
  test('gets the events of a writer that died before it published them, and once if it was only slow', () =>
    simulate(async (app) => {
      let late: (() => Promise<unknown>) | undefined
      const openLog = changedLog(app, (log) => ({
        append: (to, request) => {
          late = () => log.append(to, request)
          return new Promise(() => {})
        },
      }))
      const topics = topicsOf(app)
      const events = topics.events('bank', { types })
      const projection = events.projection('sums', sums())
      const model = events.readModel('sums')
      projection.start()
      void topicsOf({ ...app, openLog })
        .events('bank', { types })
        .append('ann', paid(1), { expectedVersion: 0 })
      await eventually(app.world, async () => expect(await model.get('ann')).toBe(1))
      await events.append('ann', paid(10), { expectedVersion: 1 })
      await late?.()
      await projection.caughtUp()
      expect(await all(topics.open('bank').read({ until: 'end' }))).toHaveLength(3)
      expect(await model.get('ann')).toBe(11)
      expect((await events.load('ann', amounts)).state).toEqual([1, 10])
    }))

  test('counts each event once while its processes are killed', () =>
    simulate(async (app, bed) => {
      const events = topicsOf(app).events('bank', { types, partitions: 4 })
      const run = (name: string) =>
        bed.spawn(name, async (own) => {
          topicsOf(own)
            .events('bank', { types, partitions: 4 })
            .projection('sums', sums())
            .start({ ttl: '1s' })
        })
      run('steady')
      for (const round of upTo(6)) {
        const victim = run(`victim${round}`)
        await sleep(app.world, 300)
        const append = (n: number) => events.append(`s${n}`, paid(1, 2), { expectedVersion: 2 * (round - 1) })
        await Promise.all(upTo(30).map(append))
        await sleep(app.world, 5 * round)
        victim.crash()
      }
      await events.projection('sums', sums()).caughtUp()
      const { items } = await events.readModel('sums').list()
      expect(items.map(({ value }) => value)).toEqual([...Array(30).fill(18), 540])
    }))

  // marten#577, marten#2597
  test('is rebuilt beside the live version, which is read until the switch', () =>
    simulate(async (app) => {
      const events = topicsOf(app).events('bank', { types, partitions: 2 })
      const model = events.readModel<number>('sums')
      const [first, second] = [events.projection('sums', sums()), events.projection('sums', sums(2))]
      expect(await model.list()).toEqual({ items: [], more: false })
      const running = first.start()
      await first.caughtUp()
      await events.append('ann', paid(1, 2), { expectedVersion: 0 })
      await expect(second.promote({ timeout: 500 })).rejects.toMatchObject({ code: 'timeout' })
      second.start()
      await Promise.all([first.caughtUp(), second.caughtUp()])
      expect([await model.version(), await model.get('ann')]).toEqual([1, 3])
      await expect(first.remove()).rejects.toThrow('is live')
      await second.promote()
      expect(await model.list('', { limit: 1 })).toEqual({ items: [{ key: 'ann', value: 6 }], more: true })
      expect((await model.list('', { from: 'b' })).items).toEqual([{ key: 'total', value: 6 }])
      await expect(first.remove()).rejects.toThrow('is running')
      await running.close()
      await first.remove()
      expect(await keysUnder(app.store, '/althing/topics/bank/events/projections/sums/1/')).toEqual([])
      first.start()
      await first.promote()
      expect(await model.get('ann')).toBe(3)
    }))

  // marten#1845
  test('skips no event whose handler fails or is stopped', () =>
    simulate(async (app) => {
      const events = topicsOf(app).events('bank', { types })
      await events.append('ann', paid(...upTo(50)), { expectedVersion: 0 })
      const outside = new Set<number>()
      let brokenAt = 30
      const projection = events.projection('mail', {
        apply({ version }) {
          if (version === brokenAt) throw new Error('the database is away')
          outside.add(version)
        },
      })
      const runner = projection.start()
      await eventually(app.world, () => expect(String(runner.failure)).toContain('the database is away'))
      await runner.close()
      expect([...outside]).toEqual(upTo(29))
      brokenAt = 0
      projection.start()
      await projection.caughtUp()
      expect([...outside]).toEqual(upTo(50))
    }))

  test('splits its transactions where events change many keys', () =>
    simulate(async (app) => {
      const events = topicsOf(app).events('bank', { types })
      await events.append('ann', paid(...upTo(10)), { expectedVersion: 0 })
      const projection = events.projection('wide', {
        apply: ({ version }, state) => upTo(100).forEach((n) => state.put(`${version}/${n}`, n)),
      })
      projection.start()
      await projection.caughtUp()
      expect((await events.readModel('wide').list()).items).toHaveLength(1_000)
    }))
})
