import { describe, expect, test } from 'vitest'
import { AlthingError } from '../../core/contracts/errors.ts'
import { LeaseKeeper } from '../../core/leases/lease-keeper.ts'
import {
  type App,
  eventually,
  keysUnder,
  overriding,
  settle,
  simulate,
  sleep,
  withBed,
} from '../../core/block/test-bed.test-support.ts'
import { BusService } from './bus.ts'
import { busPrefix } from './bus-keys.ts'
import type { Message } from './bus-message.ts'

const open = (app: App): BusService => new BusService({ ...app, program: 'test' })
const never = (): Promise<never> => new Promise(() => {})

describe('the bus', () => {
  test('gives each message to all whose pattern fits, in every process, once and in order', async () => {
    await withBed(async (app, bed) => {
      await using bus = open(app)
      const seen: Record<string, unknown[]> = { here: [], eu: [], there: [] }
      await bus.subscribe('orders.>', ({ data }) => seen['here']?.push(data))
      await bus.subscribe<number>('orders.eu.*', ({ data }) => seen['eu']?.push(data))
      let isThere = false
      bed.spawn('other', async (other) => {
        await open(other).subscribe('*.us.placed', ({ data }) => seen['there']?.push(data))
        isThere = true
      })
      await eventually(app.world, () => expect(isThere).toBe(true))
      for (let i = 0; i < 6; i++) await bus.publish(`orders.${i % 2 === 0 ? 'eu' : 'us'}.placed`, i)
      await bus.publish('users.eu.placed', 'not for any of them')
      await bus.publish('orders.us.placed', 'last')
      await eventually(app.world, () => {
        expect(seen).toEqual({ here: [0, 1, 2, 3, 4, 5, 'last'], eu: [0, 2, 4], there: [1, 3, 5, 'last'] })
      })
    })
  })

  test('tells what the sender has said of a message, and gives each subscriber data of its own', async () => {
    await withBed(async (app) => {
      await using bus = open(app)
      const seen: Message<{ list: number[] }>[] = []
      const take = (message: Message<{ list: number[] }>): void => {
        message.data.list.push(2)
        seen.push(message)
      }
      await bus.subscribe('a', take)
      await bus.subscribe('a', take)
      const said = { type: 'a.done', version: 2, source: 'test', correlationId: 'c', headers: { x: 1 } }
      await bus.publish('a', { list: [1] }, said)
      await eventually(app.world, () => expect(seen).toHaveLength(2))
      for (const message of seen)
        expect(message).toMatchObject({ ...said, subject: 'a', data: { list: [1, 2] } })
    })
  })

  test('a subscriber that keeps up gets a whole burst, in order', async () => {
    await withBed(async (app) => {
      await using bus = open(app)
      const burst = Array.from({ length: 50 }, (_, i) => i)
      const seen: number[] = []
      await bus.subscribe<number>('n', async ({ data }) => seen.push(data), { maxMessages: 5 })
      await Promise.all(burst.map((i) => bus.publish('n', i)))
      await eventually(app.world, () => expect(seen).toEqual(burst))
    })
  })

  test('a slow or failing subscriber loses its own messages only, and knows how many', async () => {
    await withBed(async (app) => {
      await using bus = open(app)
      const seen: number[] = []
      const slow = await bus.subscribe('n', never, { maxMessages: 10 })
      const failing = await bus.subscribe('n', () => {
        throw new Error('no')
      })
      await bus.subscribe<number>('n', ({ data }) => seen.push(data))
      for (let i = 0; i < 30; i++) await bus.publish('n', i)
      await eventually(app.world, () => expect(seen).toEqual(Array.from({ length: 30 }, (_, i) => i)))
      await eventually(app.world, () => expect([slow.dropped, failing.failed]).toEqual([19, 30]))
      expect(failing.dropped).toBe(0)
    })
  })

  test('what waits goes by priority, and not after its time', async () => {
    await simulate(async (app) => {
      await using bus = open(app)
      const seen: unknown[] = []
      await bus.subscribe('n', async ({ data }) => {
        seen.push(data)
        await sleep(app.world, 1_000)
      })
      await bus.publish('n', 'first')
      await bus.publish('n', 'low', { priority: -1 })
      await bus.publish('n', 'late', { ttl: '100ms' })
      await bus.publish('n', 'normal')
      await bus.publish('n', 'high', { priority: 1 })
      await eventually(app.world, () => expect(seen).toEqual(['first', 'high', 'normal', 'low']))
    })
  })

  test('a subscription that was closed gets nothing more; one that drains handles what has come', async () => {
    await simulate(async (app) => {
      await using bus = open(app)
      const seen: unknown[] = []
      const take = async ({ data }: Message): Promise<void> => {
        await sleep(app.world, 100)
        seen.push(data)
      }
      const closed = await bus.subscribe('closed', take)
      const drained = await bus.subscribe('drained', take)
      for (const subject of ['closed', 'drained'])
        for (let i = 0; i < 3; i++) await bus.publish(subject, `${subject} ${i}`)
      await sleep(app.world, 50)
      await Promise.all([closed.close(), drained.drain()])
      await bus.publish('drained', 'too late')
      await sleep(app.world, 1_000)
      expect(seen.toSorted()).toEqual(['closed 0', 'drained 0', 'drained 1', 'drained 2'])
    })
  })

  test('where the store has to carry them, messages that come together share a write, and keep their order', async () => {
    await simulate(async (app) => {
      let writes = 0
      const store = overriding(app.store, {
        broadcast: undefined,
        txn: (request, options) => {
          writes++
          return app.store.txn(request, options)
        },
      })
      await using bus = open({ ...app, store })
      const seen: unknown[] = []
      await bus.subscribe('n', ({ data }) => seen.push(data))
      const sent = Array.from({ length: 300 }, (_, i) => ({ i, text: 'x'.repeat(10_000) }))
      const given = new AbortController()
      const lost = bus.publish('n', 'given up', { signal: given.signal })
      given.abort()
      await expect(lost).rejects.toMatchObject({ code: 'aborted', outcome: 'none' })
      await Promise.all(sent.map((data) => bus.publish('n', data)))
      await eventually(app.world, () => expect(seen).toEqual(sent))
      expect(writes).toBeLessThan(10)
    })
  })

  test('leaves nothing in the store', async () => {
    await withBed(async (app) => {
      const keeper = new LeaseKeeper(app.store, app.world)
      const bus = new BusService({ ...app, keeper })
      await bus.subscribe('a', () => undefined)
      await bus.reply('b', () => 1)
      await bus.publish('a', 1)
      expect(await bus.request('b', 1)).toBe(1)
      let state = 'waiting'
      await bus.reply('late', async () => {
        state = 'begun'
        await sleep(app.world, 500)
        state = 'ended'
      })
      const asked = bus.request('late', 1).catch(({ code }: AlthingError) => code)
      await eventually(app.world, () => expect(state).toBe('begun'))
      await bus.close()
      expect(await asked).toBe('closed')
      await eventually(app.world, () => expect(state).toBe('ended'))
      await settle(app.world)
      expect(await keysUnder(app.store, busPrefix)).toEqual([])
      await expect(bus.publish('a', 1)).rejects.toMatchObject({ code: 'closed' })
      await keeper.close()
    })
  })

  test('refuses bad input before anything is sent', async () => {
    await simulate(async (app) => {
      await using bus = open(app)
      const circle: unknown[] = []
      circle.push(circle)
      for (const refused of [
        () => bus.publish('a.*', 1),
        () => bus.publish('a', circle),
        () => bus.publish('a', 1, { priority: 0.5 }),
        () => bus.subscribe('a..b', () => 1),
        () => bus.subscribe('a', () => 1, { concurrency: 0 }),
        () => bus.request('>', 1),
        () => bus.reply('', () => 1),
      ])
        await expect(refused()).rejects.toMatchObject({ code: 'invalid-argument' })
      await expect(bus.publish('a', 'x'.repeat(2 ** 20))).rejects.toMatchObject({ code: 'too-large' })
    })
  })
})

describe('a request', () => {
  test('is answered by one of those who reply', async () => {
    await withBed(async (app, bed) => {
      await using bus = open(app)
      const served: string[] = []
      let there = 0
      for (const name of ['one', 'two'])
        bed.spawn(name, async (other) => {
          await open(other).reply<number>('square.*', ({ data, subject }) => {
            served.push(name)
            return { subject, result: data * data }
          })
          there++
        })
      await eventually(app.world, () => expect(there).toBe(2))
      const answers: unknown[] = []
      for (let i = 0; i < 8; i++) answers.push(await bus.request('square.it', i))
      expect(answers).toEqual(Array.from({ length: 8 }, (_, i) => ({ subject: 'square.it', result: i * i })))
      expect(served).toHaveLength(8)
      expect(new Set(served)).toEqual(new Set(['one', 'two']))
    })
  })

  test('fails at once where nobody replies, in its time where no answer comes, and with the error of the replier', async () => {
    await withBed(async (app) => {
      await using bus = open(app)
      await expect(bus.request('nobody', 1)).rejects.toMatchObject({ code: 'unavailable', outcome: 'none' })
      await bus.reply('silent', never)
      await expect(bus.request('silent', 1, { timeout: '5s' })).rejects.toMatchObject({
        code: 'timeout',
        outcome: 'unknown',
      })
      await bus.reply('failing', ({ data }) => {
        if (data === 1) throw new AlthingError('not-found', 'no such order', { details: { id: 7 } })
        throw new Error('it broke')
      })
      await expect(bus.request('failing', 1)).rejects.toMatchObject({ code: 'not-found', details: { id: 7 } })
      await expect(bus.request('failing', 2)).rejects.toMatchObject({ code: 'failed', message: 'it broke' })
      await bus.reply('large', () => 'x'.repeat(2 ** 20))
      await expect(bus.request('large', 1)).rejects.toMatchObject({ code: 'too-large' })
    })
  })

  test('goes to another replier when the first one drains, and is refused by one that has too many', async () => {
    await withBed(async (app) => {
      await using bus = open(app)
      await using other = open(app)
      const first = await other.reply('a', () => 'first')
      await bus.reply('a', () => 'second')
      await bus.request('a', 1)
      await bus.request('a', 1)
      const leaving = first.drain()
      const answers = await Promise.all(Array.from({ length: 20 }, () => bus.request('a', 1)))
      await leaving
      expect(answers).toContain('second')
      expect(await bus.request('a', 1)).toBe('second')
      await bus.reply('full', never, { maxMessages: 1 })
      const asked = Array.from({ length: 5 }, () =>
        bus.request('full', 1, { timeout: '8s' }).catch((error: AlthingError) => error.code),
      )
      expect((await Promise.all(asked)).toSorted()).toEqual([
        'overloaded',
        'overloaded',
        'overloaded',
        'timeout',
        'timeout',
      ])
    })
  })
})
