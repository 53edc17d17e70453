import { describe, expect, test } from 'vitest'
import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import type { Log, NativeTransactions } from '../../core/contracts/log.ts'
import type { Store, TxnRequest } from '../../core/contracts/store.ts'
import {
  type App,
  eventually,
  failureOf,
  keysUnder,
  overriding,
  sleep,
} from '../../core/block/test-bed.test-support.ts'
import { TypedStore } from '../../core/store/typed-store.ts'
import {
  collect,
  dataOf,
  fill,
  never,
  numbers,
  serviceWith,
  take,
  withTopics,
} from './topic-bed.test-support.ts'
import { storeIdKey, writersPrefix } from './topic-keys.ts'
import { TopicService } from './topic-service.ts'
import type { TopicTransaction } from './transaction-draft.ts'
import { openLocalStore } from '../open-stores.ts'

const noAnswer = () => new AlthingError('timeout', 'no answer', { outcome: 'unknown' })
const valueOf = async ({ store }: App, key: string) => (await new TypedStore(store).get(key))?.value

async function add(tx: TopicTransaction, key: string, by: number): Promise<void> {
  tx.put(key, ((await tx.get<number>(key)) ?? 0) + by)
}

/** The first decision of a transaction goes to `decide`, in place of the store. */
function deciding(app: App, decide: (request: TxnRequest) => ReturnType<Store['txn']>): TopicService {
  let isFirst = true
  const txn: Store['txn'] = (request, call) => {
    if (!isFirst || request.then?.[0]?.key.endsWith('/decision') !== true) return app.store.txn(request, call)
    isFirst = false
    return decide(request)
  }
  return new TopicService({ ...app, store: overriding(app.store, { txn }) })
}

describe('a transaction', () => {
  test('commits its messages and keys together, or none of them', () =>
    withTopics(async (topics, app) => {
      const [a, b] = [topics.open<string>('a'), topics.open<string>('b')]
      const large = numbers(0, 3).map((n) => `${n}`.padEnd(600_000))
      const result = await topics.transaction(async (tx) => {
        for (const text of large) tx.publish(a, text)
        tx.publish(b, 'one')
        tx.put('größe', 1)
        return await tx.get('größe')
      })
      const failing = topics.transaction((tx) => {
        tx.publish(b, 'two')
        tx.delete('größe')
        throw new Error('no ink')
      })
      await expect(failing).rejects.toThrow('no ink')
      expect([result, await valueOf(app, 'größe'), await dataOf(b)]).toEqual([1, 1, ['one']])
      expect((await dataOf(a)).map(Number)).toEqual([0, 1, 2])
    }))

  test('runs again when a key that it read has changed, and only its last run publishes', () =>
    withTopics(async (topics, app) => {
      const totals = topics.open<number>('totals')
      const count = async (tx: TopicTransaction) => {
        await add(tx, 'total', 1)
        tx.publish(totals, (await tx.get<number>('total')) as number)
      }
      await Promise.all(numbers(0, 20).map(() => topics.transaction(count)))
      expect(await dataOf(totals)).toEqual(numbers(1, 21))
      const outrun = topics.transaction(async (tx) =>
        new TypedStore(app.store).put('total', await tx.get('total')),
      )
      await expect(outrun).rejects.toMatchObject({ code: 'conflict', outcome: 'none' })
      expect((await keysUnder(app.store, writersPrefix)).length).toBeLessThanOrEqual(1 + 2 * 16)
      await topics.close()
      expect(await keysUnder(app.store, writersPrefix)).toEqual([storeIdKey])
    }))

  test('refuses too many keys, a foreign topic, and work after its end', () =>
    withTopics(async (topics, app) => {
      const putting = (count: number) =>
        topics.transaction((tx) => numbers(0, count).forEach((n) => tx.put(`${n}`, n)))
      await putting(125)
      await expect(putting(126)).rejects.toMatchObject({ code: 'too-large' })
      const foreign = topics.transaction((tx) => tx.publish(new TopicService(app).open('a'), 1))
      await expect(foreign).rejects.toMatchObject({ code: 'invalid-argument' })
      const kept = await topics.transaction((tx) => tx)
      expect(() => kept.put('late', 1)).toThrow('after its function returned')
    }))

  test.each([true, false])('whose commit is not answered learns whether it arrived (%s)', (hasArrived) =>
    withTopics(async (_, app) => {
      let late: TxnRequest = {}
      const topics = deciding(app, async (request) => {
        if (hasArrived) await app.store.txn(request)
        else late = request
        throw noAnswer()
      })
      const out = topics.open('out')
      const failure = await failureOf(topics.transaction((tx) => (tx.publish(out, 1), tx.put('key', 1))))
      await app.store.txn(late)
      await topics.transaction((tx) => tx.publish(out, 2))
      expect([failure, await valueOf(app, 'key'), await dataOf(out)]).toMatchObject(
        hasArrived ? [undefined, 1, [1, 2]] : [{ code: 'timeout', outcome: 'none' }, undefined, [2]],
      )
    }),
  )

  test.each([true, false])('of a dead writer is ended by its readers (decided: %s)', (isDecided) =>
    withTopics(async (topics, { world }, bed) => {
      const out = topics.open('out')
      let isStuck = false
      const writer = bed.spawn('writer', async (app) => {
        const dying = deciding(app, async (request) => {
          if (isDecided) await app.store.txn(request)
          isStuck = true
          return await never
        })
        await dying.transaction((tx) => tx.publish(dying.open('out'), 'in doubt'))
      })
      await eventually(world, () => expect(isStuck).toBe(true))
      await out.publish('later')
      const seen = collect(out.read())
      await sleep(world, 30_000)
      expect(seen).toHaveLength(isDecided ? 2 : 0)
      writer.crash()
      expect(await dataOf(out)).toEqual(isDecided ? ['in doubt', 'later'] : ['later'])
    }),
  )

  test('is not aborted by a reader on another store, which cannot see its writer', () =>
    withTopics(async (topics, app) => {
      const slow = deciding(app, async (request) => {
        await sleep(app.world, 3_000)
        return await app.store.txn(request)
      })
      const store = await openLocalStore({ world: app.world })
      const stranger = new TopicService({
        world: app.world,
        store,
        openLog: app.store.openLog?.bind(app.store),
      })
      const seen = collect(stranger.open('out').read())
      await slow.transaction((tx) => tx.publish(slow.open('out'), 'committed'))
      expect(await dataOf(topics.open('out'))).toEqual(['committed'])
      await eventually(app.world, () => expect(seen).toHaveLength(1))
    }))

  test('whose markers failed is finished by the sweep, before its decision goes', () =>
    withTopics(async (topics, app) => {
      const failing = serviceWith(app, () => ({ endTransaction: () => Promise.reject(noAnswer()) }))
      for (const n of [1, 2]) await failing.transaction((tx) => tx.publish(failing.open('out'), n))
      await sleep(app.world, 1_000)
      await topics.transaction((tx) => tx.put('key', 1))
      await eventually(app.world, async () =>
        expect(await keysUnder(app.store, writersPrefix)).toHaveLength(3),
      )
      expect(await dataOf(topics.open('out'))).toEqual([1, 2])
    }))
})

describe('a transaction of a consumer', () => {
  test('has its effect once, although members crash', () =>
    withTopics(async (topics, app, bed) => {
      const orders = topics.open<number>('orders', { partitions: 3 })
      await fill(orders, 0, 90, 3)
      const work = async (member: App) => {
        const own = new TopicService(member)
        const consumer = own.open<number>('orders').consume('billing', { ttl: '2s' })
        for await (const message of consumer) {
          const billing = consumer.transaction(message, async (tx) => {
            await sleep(member.world, 50)
            await add(tx, 'total', message.data)
            tx.publish(own.open('invoices'), message.data)
          })
          await failureOf(billing)
        }
      }
      bed.spawn('steady', work)
      for (const n of numbers(0, 6)) {
        const member = bed.spawn(`member-${n}`, work)
        await sleep(app.world, 500 + n * 37)
        member.crash()
      }
      await eventually(app.world, async () => expect((await orders.lag('billing')).total).toBe(0))
      expect((await dataOf(topics.open<number>('invoices'))).toSorted((a, b) => a - b)).toEqual(
        numbers(0, 90),
      )
      expect(await valueOf(app, 'total')).toBe((89 * 90) / 2)
    }))

  test('that fails brings its message again, unless the message is committed; none runs twice', () =>
    withTopics(async (topics, app) => {
      const orders = topics.open<number>('orders')
      await fill(orders, 0, 3)
      const consumer = orders.consume('billing')
      const seen: number[] = []
      for await (const message of consumer) {
        seen.push(message.data)
        const isFailing = seen.length === 1 || message.data === 1
        const run = (tx: TopicTransaction) =>
          isFailing ? Promise.reject(new Error('no ink')) : add(tx, 'runs', 1)
        await failureOf(consumer.transaction(message, run))
        if (message.data === 1) await consumer.commit(message)
        if (message.data < 2) continue
        await expect(consumer.transaction(message, run)).rejects.toMatchObject({ code: 'conflict' })
        break
      }
      expect([seen, await valueOf(app, 'runs')]).toEqual([[0, 0, 1, 2], 2])
    }))

  test('does not pass an earlier one of its partition that failed', () =>
    withTopics(async (topics) => {
      const orders = topics.open<number>('orders')
      await fill(orders, 0, 3)
      const consumer = orders.consume('billing')
      for await (const { messages } of consumer.batches()) {
        const ends = messages.map((message) =>
          failureOf(
            consumer.transaction(message, () =>
              message.data === 1 ? Promise.reject(noAnswer()) : undefined,
            ),
          ),
        )
        expect(await Promise.all(ends)).toMatchObject([undefined, { code: 'timeout' }, { code: 'conflict' }])
        break
      }
      expect((await orders.lag('billing')).total).toBe(2)
    }))

  test('changes nothing when its partition is taken while it commits', () =>
    withTopics(async (_, app) => {
      const topics = deciding(app, async (request) => {
        await app.store.txn({
          then: [{ op: 'delete', key: '/althing/topics/orders/groups/billing/owners/0' }],
        })
        return await app.store.txn(request)
      })
      const [orders, out] = [topics.open<number>('orders'), topics.open('out')]
      await fill(orders, 0, 1)
      const consumer = orders.consume('billing')
      for await (const message of consumer) {
        const late = consumer.transaction(message, (tx) => (tx.publish(out, 1), tx.put('key', 1)))
        await expect(late).rejects.toMatchObject({ code: 'stale-token', outcome: 'none' })
        break
      }
      expect([await dataOf(out), await valueOf(app, 'key')]).toEqual([[], undefined])
    }))
})

/** The rules of `NativeTransactions` for one partition, on a log that has none. */
function nativeLog(state: {
  epoch: number
  committed?: number
  isDown?: boolean
}): (log: Log) => Partial<Log> {
  return (log) => {
    const writer: NativeTransactions['writer'] = async () => {
      const epoch = ++state.epoch
      return {
        committed: state.committed,
        close: async () => {},
        commit: async (appends, next) => {
          if (epoch !== state.epoch) throw refusal('stale-token', 'fenced')
          if (state.isDown === true && appends.length > 0) throw noAnswer()
          state.committed = next
          for (const { records, ...to } of appends) await log.append(to, { records })
        },
      }
    }
    return { capabilities: { ...log.capabilities, transactions: 'native' }, native: { writer } }
  }
}

describe('on other logs', () => {
  const missing = { code: 'missing-guarantee', outcome: 'none' }

  test('without transactions it changes keys, and refuses to publish', () =>
    withTopics(async (_, app) => {
      const topics = serviceWith(app, (log) => ({
        capabilities: { ...log.capabilities, transactions: 'none' },
      }))
      await topics.transaction((tx) => tx.put('key', 1))
      const publishing = topics.transaction((tx) => (tx.put('key', 2), tx.publish(topics.open('out'), 1)))
      await expect(publishing).rejects.toMatchObject(missing)
      expect(await valueOf(app, 'key')).toBe(1)
    }))

  test("the log's own transactions publish, and refuse keys beside that", () =>
    withTopics(async (_, app) => {
      const topics = serviceWith(app, nativeLog({ epoch: 0 }))
      const out = topics.open('out')
      await topics.transaction((tx) => tx.publish(out, 1))
      await expect(topics.transaction((tx) => (tx.put('key', 2), tx.publish(out, 2)))).rejects.toMatchObject(
        missing,
      )
      expect(await dataOf(out)).toEqual([1])
    }))

  test("the log's own offset counts after a crash, and the store's after a reset", () =>
    withTopics(async (_, app, bed) => {
      const state = { epoch: 0, isDown: false }
      const topics = serviceWith(app, nativeLog(state))
      const orders = topics.open<number>('orders')
      await fill(orders, 0, 5)
      const crashAfter = async (name: string, count: number) => {
        let done = 0
        const member = bed.spawn(name, async (own) => {
          const service = serviceWith(own, nativeLog(state))
          const consumer = service.open('orders').consume('billing', { ttl: '2s', commitEvery: '1h' })
          for await (const message of consumer) {
            await consumer.transaction(message, (tx) => tx.publish(service.open('out'), message.data))
            if (++done === count) await never
          }
        })
        await eventually(app.world, () => expect(done).toBe(count))
        member.crash()
      }
      await crashAfter('first', 2)
      await crashAfter('second', 2)
      await eventually(app.world, async () => void (await orders.resetOffsets('billing', { to: 'start' })))
      state.isDown = true
      const unlucky = orders.consume('billing')
      for await (const message of unlucky) {
        await failureOf(unlucky.transaction(message, (tx) => tx.publish(topics.open('out'), 'lost')))
        break
      }
      state.isDown = false
      expect(await take(orders.consume('billing'), 1)).toEqual([0])
      await crashAfter('third', 1)
      expect(await take(orders.consume('billing'), 1)).toEqual([1])
      expect(await dataOf(topics.open('out'))).toEqual([0, 1, 2, 3, 0])
    }))
})
