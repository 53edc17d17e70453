// The same keys and values go through every block that carries them.
import { type Althing, jsonCodec, open, textCodec } from 'althing'
import { BloomFilter } from 'althing/cache'
import { createKeyHash, HashRing, Rendezvous } from 'althing/traffic'
import * as fc from 'fast-check'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { ActorService } from '../../src/blocks/actors/actor-service.ts'
import { keyOfArguments } from '../../src/blocks/cache/key-of-arguments.ts'
import type { TaskContext } from '../../src/blocks/compute/workers/perform.ts'
import { fromRabbit, toRabbit } from '../../src/interop/rabbitmq/rabbit-message.ts'
import { createChordHash } from '../../src/protocols/chord/identifiers.ts'
import { StoreChanges } from '../../src/blocks/workflows/storage/store-changes.ts'

let althing: Althing
let count = 0
const fresh = () => `n${count++}`
const put = (key: string) => [{ op: 'put', key, value: jsonCodec.encode(1) }] as const
const echo = (value: unknown) => value

beforeAll(async () => {
  althing = await open('memory:', { accept: ['durable'] })
  await althing.compute.work({
    tasks: { echo, put: (key: string, task: TaskContext) => task.atEnd(put(key)) },
  })
})
afterAll(() => althing.close())

async function first<Item>(items: AsyncIterable<Item>): Promise<Item | undefined> {
  for await (const item of items) return item
  return undefined
}

describe('values', () => {
  type Carry = (value: unknown) => Promise<unknown>
  const carriers: Record<string, () => Carry | Promise<Carry>> = {
    store: () => async (value) => {
      await althing.store.put('value', value)
      return (await althing.store.get('value'))?.value
    },
    atomic: () => async (value) => {
      const atomic = althing.atomics.value('value')
      await atomic.set(value)
      return await atomic.get()
    },
    'cache, set': () => {
      const cache = althing.caches.open('set')
      return (value) => cache.set('value', value).then(() => cache.get('value'))
    },
    'cache, loaded': () => {
      const cache = althing.caches.open('loaded')
      return (value) => cache.getOrLoad(fresh(), () => value)
    },
    queue: () => {
      const queue = althing.queues.open('echo')
      queue.process(({ data, progress }) => progress(data).then(() => data))
      return async (value) => (await queue.add(value)).result()
    },
    bus: async () => {
      await althing.bus.reply('echo', ({ data }) => data)
      return (value) => althing.bus.request('echo', value)
    },
    topic: () => async (value) => {
      const topic = althing.topics.open(fresh(), { partitions: 1 })
      await topic.publish(value)
      return (await first(topic.read({ until: 'end' })))?.data
    },
    events: () => {
      const events = althing.topics.events('events', { types: { seen: {} }, partitions: 1 })
      return async (data) => {
        const stream = fresh()
        await events.append(stream, [{ type: 'seen', data }], { expectedVersion: 0 })
        return (await first(events.read(stream)))?.data
      }
    },
    'actor of another host': async () => {
      const { raw: store, world } = althing
      const caller = new ActorService({ store, world })
      onTestFinished(() => caller.close())
      const openOn = (service: ActorService) =>
        service.open('echo', {
          state: { last: null as unknown },
          methods: {
            echo(self, value: unknown) {
              self.set('last', value)
              return self.state.last
            },
          },
        })
      await openOn(althing.actors).host({ listen: '127.0.0.1:0' })
      const actors = openOn(caller)
      return (value) => actors.call('a', 'echo', value)
    },
    saga: () => {
      const saga = althing.workflows.open('echo', (own, value: unknown) => own.step('echo', () => value))
      return (value) => saga.run(value)
    },
    task: () => (value) => althing.compute.run('echo', value),
    RabbitMQ: () => async (data) => {
      const sent = toRabbit({ id: 'a', header: { atMs: 0 }, data }, 0)
      return fromRabbit({ ...sent, fields: { exchange: '', routingKey: '' } }, 0, fresh).data
    },
  }

  type Pair = readonly [sent: unknown, arrives: unknown]
  const same = (value: unknown): Pair => [value, value]
  /** RabbitMQ's other readers take plain JSON. */
  const pairs = (keepsTypes: boolean) =>
    fc.letrec<{ pair: Pair }>((tie) => ({
      pair: fc.oneof(
        { maxDepth: 3 },
        fc.string({ unit: 'binary' }).map(same),
        fc.double({ noNaN: true, noDefaultInfinity: true }).map((n) => same(n + 0)),
        fc.bigInt(2n ** 53n, 2n ** 64n).map(same),
        fc.date({ noInvalidDate: true }).map((date): Pair => [date, keepsTypes ? date : date.toISOString()]),
        fc
          .array(tie('pair'), { maxLength: 4 })
          .map((all): Pair => [all.map(([a]) => a), all.map(([, b]) => b)]),
        fc.tuple(fc.string(), tie('pair')).map(([name, [a, b]]): Pair => [{ [name]: a }, { [name]: b }]),
      ),
    })).pair
  const edges: Pair[] = [
    same([1e18, 10n ** 18n, -(2n ** 63n), 2 ** 60, '\0', '1000000000000000000\t', null]),
    [
      { price: { toJSON: () => '9.99' }, gone: undefined, list: [undefined] },
      { price: '9.99', list: [null] },
    ],
  ]

  test.each(Object.entries(carriers))('%s: exact, as JSON gives it, or refused', async (name, start) => {
    const carry = await start()
    const keepsTypes = name !== 'RabbitMQ'
    await fc.assert(
      fc.property(pairs(keepsTypes), async ([sent, arrives]) => {
        expect(await carry({ field: sent })).toEqual({ field: arrives })
      }),
      { seed: 7, numRuns: 20, examples: edges.map((edge) => [edge]) },
    )
    const typed = [new Map([[1, 2]]), new Set([1]), 5n]
    for (const field of keepsTypes ? typed : []) expect(await carry({ field })).toEqual({ field })
    const lossy = [Number.NaN, Infinity, new Error('no'), Promise.resolve(), 2n ** 1024n]
    for (const field of [...lossy, ...(keepsTypes ? [] : typed)])
      await expect(carry({ field })).rejects.toMatchObject({
        code: 'invalid-argument',
        message: expect.stringContaining('.field is'),
      })
  })

  test("a 64-bit number in another program's message keeps its digits", async () => {
    await althing.topics.open('foreign', { codec: textCodec }).publish('{"id": 9007199254740993}')
    const message = await first(althing.topics.open('foreign').read({ until: 'end' }))
    expect(message?.data).toEqual({ id: 9007199254740993n })
  })

  test('a result that JSON cannot hold fails its job, which does not run again', async () => {
    const queue = althing.queues.open('responses')
    const handler = vi.fn(() => ({ pending: Promise.resolve() }))
    queue.process(handler)
    await expect((await queue.add(1)).result()).rejects.toThrow('result.pending is "a Promise"')
    expect(handler).toHaveBeenCalledOnce()
  })

  test('a checkpoint resumes with the state that was saved', async () => {
    const state = { sum: Number.NaN, min: Infinity, seen: new Set(['a']), cents: new Map([['a', 5n]]) }
    await (await althing.compute.checkpoint('import')).save(state)
    expect((await althing.compute.checkpoint('import')).state).toEqual(state)
  })

  test('a snapshot never turns a Date of the state into text', async () => {
    const events = althing.topics.events('dated', { types: { seen: {} }, partitions: 1 })
    await events.append('a', [{ type: 'seen', data: 1 }], { expectedVersion: 0 })
    const fold = { initial: () => new Date(0), apply: () => new Date(1), snapshot: { name: 'a', every: 1 } }
    await events.load('a', fold)
    expect((await events.load('a', fold)).state).toEqual(new Date(1))
  })
})

describe('keys', () => {
  const inJob = (how: 'txn' | 'atEnd') => async (key: string) => {
    const queue = althing.queues.open(fresh())
    const worker = queue.process(async (job) => void (await job[how]({ then: put(key) })))
    await (await queue.add(1)).result()
    await worker.close()
  }
  const writers: Record<string, (key: string) => Promise<unknown>> = {
    store: (key) => althing.store.put(key, 1),
    'lock.txn': (key) => althing.locks.with('a', (lock) => lock.txn({ then: put(key) })),
    'lock.txn with a byte string': (key) =>
      althing.locks.with('a', (lock) => lock.txn({ then: put(Buffer.from(key).toString('latin1')) })),
    'lock.guard': (key) => althing.locks.with('a', (lock) => althing.raw.txn(lock.guard(put(key)))),
    'multi-lock': async (key) => {
      await using both = await althing.locks.acquireAll(['a', 'b'])
      await both.txn({ then: put(key) })
    },
    'job.txn': inJob('txn'),
    'job.atEnd': inJob('atEnd'),
    'task.atEnd': (key) => althing.compute.run('put', key),
    'topic transaction': (key) => althing.topics.transaction((tx) => tx.put(key, 1)),
    participant: (key) => {
      const changes = new StoreChanges(althing.raw)
      changes.add({ then: put(key) })
      return althing.raw.txn(changes.request)
    },
  }

  test.each(Object.entries(writers))('%s writes the key that the store reads', (_, write) =>
    fc.assert(
      fc.property(fc.string({ unit: 'grapheme' }), async (name) => {
        const prefix = `${fresh()}/`
        await write(prefix + name)
        expect((await althing.store.list(prefix)).items).toMatchObject([{ key: prefix + name, value: 1 }])
      }),
      { seed: 7, numRuns: 10, examples: [['josé'], ['Größe'], ['日本'], ['💩']] },
    ),
  )

  test('binary keys and range ends keep their bytes', () =>
    althing.locks.with('a', async (lock) => {
      await lock.txn({ then: [...put('bytes/\x01\xe9'), ...put('bytes/é日')] })
      expect((await althing.raw.range({ key: 'bytes/\x01\xe9' })).count).toBe(1)
      const then = ['bytes/', 'bytes/é'].map((key) => ({ op: 'range', key, end: `${key}\xff` }) as const)
      expect((await lock.txn({ then })).replies).toMatchObject([{ count: 2 }, { count: 1 }])
    }))

  test('a key that is not UTF-8 is listed, read and deleted beside its twin', async () => {
    const { store, raw } = althing
    await raw.txn({ then: put('old/josé') })
    await store.put('old/josé', 2)
    const wrong = 'old/jos\udce9'
    expect((await store.list('old/')).items.map(({ key }) => key)).toEqual(['old/josé', wrong])
    expect((await store.get(wrong))?.value).toBe(1)
    await expect(store.put(wrong, 3)).rejects.toMatchObject({ code: 'invalid-argument' })
    expect(await store.delete(wrong)).toBe(true)
    expect((await store.list('old/')).items).toMatchObject([{ value: 2 }])
  })

  test('a numeric id goes where its text goes', async () => {
    const [hash, chord] = [await createKeyHash(), await createChordHash()]
    const rings = [new HashRing(hash), new Rendezvous(hash)]
    for (const ring of rings) for (const member of 'abc') ring.add(member)
    await fc.assert(
      fc.property(fc.oneof(fc.nat(), fc.bigInt()), (given) => {
        const [id, text] = [given as never, String(given)]
        for (const ring of rings) expect(ring.owner(id)).toBe(ring.owner(text))
        expect(chord(id)).toBe(chord(text))
        const filter = new BloomFilter({ keys: 100 })
        filter.add(id)
        expect([id, text, 0.5 as never].map((key) => filter.mayHave(key))).toEqual([true, true, false])
      }),
      { seed: 7 },
    )
  })

  test('a cached function tells Infinity, -Infinity, NaN and null apart', () => {
    expect(new Set([Infinity, -Infinity, Number.NaN, null].map((each) => keyOfArguments(each))).size).toBe(4)
  })
})
