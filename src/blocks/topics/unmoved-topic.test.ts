import { expect, test } from 'vitest'
import { overriding, simulate } from '../../core/block/test-bed.test-support.ts'
import { type ErrorCode, refusal } from '../../core/contracts/errors.ts'
import type { Store } from '../../core/contracts/store.ts'
import { decorated } from '../../core/base/decorated.ts'
import { openLocalStore } from '../open-stores.ts'
import { storeNotes } from './adapters/store-notes.ts'
import { adoptLog } from './log-owner.ts'
import { TopicService } from './topic-service.ts'
import { assertNothingUnmoved } from './unmoved-topic.ts'

test.for(['missing', 'prepared'])(
  "a %s topic in a separate log is refused while the store's own log has it",
  (kind) =>
    simulate(async ({ store, world }) => {
      const other = await openLocalStore({ world })
      const own = new TopicService({ store, world })
      const early = new TopicService({ store, world, openLog: () => other.openLog() })
      const options = { types: { paid: {} }, partitions: 1 }
      await own.events('events', options).append('a', [{ type: 'paid', data: 1 }], { expectedVersion: 0 })
      for (const name of ['unread', 'unused']) await own.open(name).publish(1)
      await own.open('unread').resetOffsets('g', { to: 'start' })
      if (kind === 'prepared')
        for (const name of ['unread', 'events']) await (await other.openLog()).create({ name, partitions: 1 })

      await expect(early.open('unused').publish(2)).rejects.toThrow(/hides.*althing migrate/)
      await expect(early.open('unread').consume('g')[Symbol.asyncIterator]().next()).rejects.toThrow('hides')
      await expect(
        early.events('events', options).append('b', [{ type: 'paid', data: 1 }], { expectedVersion: 0 }),
      ).rejects.toThrow('hides')
      for (const name of ['unread', 'events', 'unused']) await own.open(name).remove()
      for (const name of ['unread', 'events', 'unused', 'new'])
        expect(await early.open(name).publish(2)).toMatchObject({ offset: 0 })
    }),
)

test("a log on the store's own server is not refused when another process begins the topic", () =>
  simulate(async ({ store, world }) => {
    const log = await store.openLog!()
    const topic = new TopicService({ store, world }).open('orders')
    const findThenWrite = async () => {
      const [found] = await log.topics()
      await topic.publish(1)
      await topic.resetOffsets('g', { to: 'start' })
      return found
    }
    await expect(assertNothingUnmoved({ store, log }, 'orders', findThenWrite, {})).resolves.toBeUndefined()
  }))

test('a process with another log than the one that has the topic is refused', () =>
  simulate(async ({ store, world }) => {
    const [first, second] = [await openLocalStore({ world }), await openLocalStore({ world })]
    const topicsOn = (server: Store, engine: string) =>
      new TopicService({ store, world, openLog: async () => decorated(await server.openLog!(), { engine }) })
    const forgetful = new TopicService({ store, world })
    const wrong = { code: 'conflict', details: { reason: 'wrong-log' } }
    await topicsOn(first, 'redis').open('orders').publish(1)
    await expect(forgetful.open('orders').publish(2)).rejects.toMatchObject(wrong)
    await expect(topicsOn(second, 'nats').open('orders').publish(2)).rejects.toMatchObject(wrong)
    expect(await topicsOn(first, 'redis').open('orders').publish(2)).toMatchObject({ offset: 1 })

    const sample = Buffer.from('{"engine":"kafka","copy":""}')
    await store.txn({ then: [{ op: 'put', key: '/althing/topics/stored/log', value: sample }] })
    await expect(forgetful.open('stored').publish(1)).rejects.toThrow('is in a log on kafka')

    // Other topics are free, as are a removed one and a log that is the store's own server.
    await topicsOn(first, 'redis').open('orders').remove()
    await topicsOn(store, 'redis').open('mails').publish(1)
    for (const name of ['orders', 'mails', 'other']) await forgetful.open(name).publish(1)
  }))

test('a second log of one kind is refused, but no alias, replaced server, clone or adopted log', () =>
  simulate(async ({ store: real, world }) => {
    const [first, second, third] = await Promise.all([1, 2, 3].map(() => openLocalStore({ world })))
    const publish = (server = real, place = '', run = 'original', name = 'orders') => {
      const store = overriding(real, { control: { serverRuns: async () => [run] } })
      const marks = { engine: 'redis', place, notes: (id: string) => storeNotes(server, id) }
      const openLog = async () => decorated(await server.openLog!(), marks)
      return new TopicService({ store, world, openLog }).open(name).publish(1)
    }
    const wrong = { code: 'conflict', details: { reason: 'wrong-log' } }
    await publish(first, 'a')
    await expect(publish(second, 'b')).rejects.toMatchObject(wrong)
    expect(await publish(first, 'alias')).toMatchObject({ offset: 1 })
    await publish(second, 'b', 'clone')
    await expect(publish(second, 'b')).rejects.toThrow('althing topics adopt')
    await publish(third, 'a')
    await publish(third, 'another-alias')
    await adoptLog(real, 'b')
    await publish(second, 'b')
    await expect(publish(third, 'a')).rejects.toMatchObject(wrong)

    const samples = [
      [
        real,
        'stored/log',
        '{"engine":"redis","copy":"","server":"1f","places":["c"],"storeNames":["original"]}',
      ],
      [first, '_writers/logs/@note/identity', '"1f"'],
    ] as const
    for (const [store, key, text] of samples)
      await store?.txn({ then: [{ op: 'put', key: `/althing/topics/${key}`, value: Buffer.from(text) }] })
    await expect(publish(second, 'b', 'original', 'stored')).rejects.toThrow('redis (c)')
    await publish(first, 'a', 'original', 'stored')
  }))

test('a failed lookup does not skip the check', () =>
  simulate(async ({ store }) => {
    const log = await store.openLog!()
    const find = () => Promise.reject(new Error('down'))
    await expect(assertNothingUnmoved({ store, log }, 'orders', find, {})).rejects.toThrow('down')
  }))

test("an outage of the store's own log fails the check, and other failures are logged", () =>
  simulate(async ({ store, world }) => {
    const [log, lines] = [await store.openLog!(), [] as string[]]
    const logger = { log: (level: string, text: string) => void lines.push(`${level}: ${text}`) }
    const check = (code: ErrorCode) => {
      const failing = overriding(store, { openLog: () => Promise.reject(refusal(code, 'no')) })
      return assertNothingUnmoved(
        { store: failing, log, world: { ...world, logger } },
        'a',
        async () => undefined,
        {},
      )
    }
    await expect(check('unavailable')).rejects.toMatchObject({ code: 'unavailable' })
    await check('permission-denied')
    expect(lines).toEqual([expect.stringContaining('warn: could not check')])
  }))
