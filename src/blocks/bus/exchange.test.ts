import { describe, expect, test } from 'vitest'
import {
  type App,
  eventually,
  failureOf,
  keysUnder,
  overriding,
  withBed,
} from '../../core/block/test-bed.test-support.ts'
import { QueueService } from '../queues/queue-service.ts'
import { BusService } from './bus.ts'
import { busPrefix } from './bus-keys.ts'
import type { ExchangeKind, HeaderRule } from './routes.ts'

const open = (app: App): BusService => new BusService(app)

/** The data in the queues, in the order of their names. */
async function inQueues(app: App, ...names: readonly string[]): Promise<unknown[]> {
  const found = []
  for (const name of names) {
    const { kvs } = await app.store.range({
      key: `/althing/queues/${name}/inbox/`,
      end: `/althing/queues/${name}/inbox0`,
    })
    found.push(kvs.map(({ value }) => JSON.parse(Buffer.from(value).toString().split('\n')[1] as string)))
  }
  return found
}

describe('an exchange', () => {
  test.each<{ kind: ExchangeKind; rules: [string | undefined, string | undefined]; expected: unknown[] }>([
    { kind: 'direct', rules: ['a.b', 'a.c'], expected: [[1], []] },
    { kind: 'topic', rules: ['a.*', '>'], expected: [[1], [1, 2]] },
    {
      kind: 'fanout',
      rules: [undefined, undefined],
      expected: [
        [1, 2],
        [1, 2],
      ],
    },
  ])(
    'of kind $kind puts each message into the queues that are bound to it',
    async ({ kind, rules, expected }) => {
      await withBed(async (app) => {
        await using bus = open(app)
        const exchange = bus.exchange('x', { kind })
        expect(await exchange.bind('q1', rules[0])).toBe(true)
        expect(await exchange.bind('q1', rules[0])).toBe(false)
        await exchange.bind('q2', rules[1])
        await exchange.publish('a.b', 1)
        await exchange.publish('d', 2)
        expect(await inQueues(app, 'q1', 'q2')).toEqual(expected)
      })
    },
  )

  test('chooses by headers: all of them, or any', async () => {
    await withBed(async (app) => {
      await using bus = open(app)
      const exchange = bus.exchange('x', { kind: 'headers' })
      const headers = { format: 'pdf', pages: 2 }
      await exchange.bind('all', { all: headers })
      await exchange.bind('any', { any: headers })
      await exchange.publish('a', 1, { headers: { ...headers, more: true } })
      await exchange.publish('a', 2, { headers: { format: 'pdf', pages: 3 } })
      expect(await exchange.publish('a', 3, { headers: { pages: '2' } })).toEqual({ status: 'unroutable' })
      expect(await inQueues(app, 'all', 'any')).toEqual([[1], [1, 2]])
      for (const rule of ['a', undefined, {}, { all: {} }, { all: headers, any: headers }, { none: headers }])
        await expect(exchange.bind('q', rule as HeaderRule)).rejects.toMatchObject({
          code: 'invalid-argument',
        })
    })
  })

  test('goes by the bindings of the moment, whoever has changed them, and says when there is none', async () => {
    await withBed(async (app) => {
      await using bus = open(app)
      await using other = open(app)
      const [here, there] = [bus.exchange('x'), other.exchange('x')]
      expect(await here.publish('a', 0)).toEqual({ status: 'unroutable' })
      await there.bind('q1', 'a')
      expect(await here.publish('a', 1)).toMatchObject({ status: 'added', jobs: [{ queue: 'q1' }] })
      await there.bind('q2', 'a')
      await there.unbind('q1', 'a')
      expect(await here.publish('a', 2)).toMatchObject({ status: 'added', jobs: [{ queue: 'q2' }] })
      expect(await there.unbind('q2', 'a')).toBe(true)
      expect(await there.unbind('q2', 'a')).toBe(false)
      expect(await here.publish('a', 3)).toEqual({ status: 'unroutable' })
      expect(await inQueues(app, 'q1', 'q2')).toEqual([[1], [2]])
      expect(await keysUnder(app.store, busPrefix)).toEqual([])
    })
  })

  test('adds a message to all queues or to none', async () => {
    await withBed(async (app) => {
      await using bus = open(app)
      const exchange = bus.exchange('x', { kind: 'fanout' })
      for (const queue of ['q1', 'q2']) await exchange.bind(queue)
      expect(await exchange.publish('a', 1, { id: 'one' })).toMatchObject({ status: 'added' })
      expect(await exchange.publish('a', 1, { id: 'one' })).toEqual({ status: 'duplicate' })
      await exchange.bind('q3')
      expect(await exchange.publish('a', 1, { id: 'one' })).toEqual({ status: 'duplicate' })
      expect(await inQueues(app, 'q1', 'q2', 'q3')).toEqual([[1], [1], []])
      let writes = 0
      const counting = overriding(app.store, {
        txn: (request, options) => {
          if (request.then?.some(({ op }) => op !== 'range')) writes++
          return app.store.txn(request, options)
        },
      })
      await using counted = open({ ...app, store: counting })
      await counted.exchange('x', { kind: 'fanout' }).publish('a', 2)
      expect(writes).toBe(1)
    })
  })

  test('is of one kind, and its jobs are done as any others, with the subject in their header', async () => {
    await withBed(async (app) => {
      await using bus = open(app)
      await using queues = new QueueService(app)
      await bus.exchange('x').bind('mails', 'orders.*.placed')
      expect(bus.exchange('x')).toBe(bus.exchange('x', { kind: 'topic' }))
      const wrong = bus.exchange('x', { kind: 'direct' })
      await expect(wrong.publish('orders.eu.placed', 1)).rejects.toMatchObject({ code: 'conflict' })
      await expect(wrong.bind('mails', 'a')).rejects.toMatchObject({ code: 'conflict' })
      const seen: unknown[] = []
      queues.open('mails').process(({ data, header }) => seen.push([data, header.subject]))
      await bus.exchange('x').publish('orders.eu.placed', { to: 'ada' })
      await eventually(app.world, () => expect(seen).toEqual([[{ to: 'ada' }, 'orders.eu.placed']]))
    })
  })
})

test('a headers exchange refuses null as a rule', () =>
  withBed(async (app) => {
    const binding = new BusService(app).exchange('some', { kind: 'headers' }).bind('q', null as never)
    expect(await failureOf(binding)).toMatchObject({
      code: 'invalid-argument',
      message: expect.stringContaining('rule'),
    })
  }))

test('an exchange refuses a SQL transaction, which it cannot join', () =>
  withBed(async (app) => {
    const orders = open(app).exchange('orders', { kind: 'fanout' })
    await orders.bind('mails')
    const failure = await failureOf(orders.publish('placed', 1, { transaction: {} } as object))
    expect(failure).toMatchObject({ code: 'invalid-argument', details: { field: 'transaction' } })
    expect(await inQueues(app, 'mails')).toEqual([[]])
  }))
