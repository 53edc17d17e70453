import { expect, test } from 'vitest'
import { seedsUpTo } from '../../../test/levels/level.ts'
import { z } from 'zod'
import { type App, eventually, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { reject, retryAfter } from '../../core/retries/retry-errors.ts'
import { dataOf, fill, never, numbers, withTopics } from './topic-bed.test-support.ts'
import { TopicService } from './topic-service.ts'

function logged(app: App): [TopicService, Record<string, unknown>[]] {
  const lines: Record<string, unknown>[] = []
  const logger = {
    log: (_: string, message: string, fields?: object) => void lines.push({ message, ...fields }),
  }
  return [new TopicService({ ...app, world: { ...app.world, logger } }), lines]
}

test('a failing message holds up only its partition, and then becomes a dead letter', () =>
  simulate(async (app) => {
    const [topics, lines] = logged(app)
    const topic = topics.open<number>('t', { partitions: 2 })
    await fill(topic, 0, 6, 2)
    const seen: string[] = []
    topic.process(
      'g',
      ({ data, attempt }) => {
        seen.push(`${data}#${attempt}`)
        if (data === 2) throw Object.assign(new Error('no'), { code: 'E_NO' })
      },
      { attempts: 3, backoff: { first: '10s' } },
    )
    await sleep(app.world, 4_000)
    expect(seen.toSorted()).toEqual(['0#1', '1#1', '2#1', '3#1', '5#1'])
    await sleep(app.world, 40_000)
    expect(seen.slice(5)).toEqual(['2#2', '2#3', '4#1'])
    expect(await topic.deadLetters('g')).toMatchObject([
      { id: '0-1', partition: 0, offset: 1, data: 2, attempts: 3, cause: { code: 'E_NO' } },
    ])
    expect((await topic.lag('g')).total).toBe(0)
    expect(lines).toMatchObject(
      [1, 2, 3].map((attempt) => ({ topic: 't', group: 'g', partition: 0, offset: 1, attempt })),
    )
    expect(lines[2]?.['command']).toBe('althing topics replay t g --id 0-1')
  }))

test('reject, retryAfter, a response and an invalid message follow the common rules', () =>
  withTopics(async (topics, { world }) => {
    await topics
      .open('t')
      .publishMany(['reject', 'later', 'bad request', 7, 'fine'].map((data) => ({ data })))
    const topic = topics.open('t', { schema: z.string() })
    const seen: string[] = []
    topic.process(
      'g',
      ({ data, attempt }) => {
        seen.push(data)
        if (data === 'reject') throw reject('never')
        if (data === 'later' && attempt < 4) throw retryAfter('1s', 'busy', { counts: false })
        return data === 'bad request' ? new Response('', { status: 400 }) : undefined
      },
      { attempts: 2 },
    )
    await sleep(world, 10_000)
    expect(seen).toEqual(['reject', 'later', 'later', 'later', 'later', 'bad request', 'fine'])
    const letters = []
    for await (const { id, data, attempts } of topic.deadLetters('g', { limit: 2 }))
      letters.push([id, data, attempts])
    expect(letters).toEqual([
      ['0-0', 'reject', 1],
      ['0-2', 'bad request', 1],
      ['0-3', undefined, 1],
    ])
  }))

test('a replay reaches only its group, also after a trim, a restart, or when too large to copy', () =>
  withTopics(async (topics, { world }) => {
    const topic = topics.open<string>('t')
    const large = 'x'.repeat(900_000)
    for (const data of ['small', 'dropped', large, large])
      await topic.publish(data, { key: 'k', headers: { h: '1' } })
    const [others, fixed] = [[] as number[], [] as unknown[]]
    topic.process('other', ({ offset }) => others.push(offset))
    const broken = topic.process('g', () => Promise.reject(reject('no')))
    await eventually(world, async () => expect(await topic.deadLetters('g')).toHaveLength(4))
    await broken.close()
    await topic.trim({ offsets: { 0: 3 } })
    expect([await topic.dropDeadLetter('g', '0-1'), await topic.dropDeadLetter('g', '0-1')]).toEqual([
      true,
      false,
    ])
    await topic.replayDeadLetter('g', '0-0')
    const worker = topic.process('g', ({ data, key, headers, offset }) =>
      fixed.push([offset, data.length, key, headers]),
    )
    await sleep(world, 5_000)
    for (const id of ['0-2', '0-3']) expect(await topic.replayDeadLetter('g', id)).toBe(true)
    await sleep(world, 5_000)
    expect(fixed).toEqual([
      [0, 5, 'k', { h: '1' }],
      [3, large.length, 'k', { h: '1' }],
    ])
    expect(others).toEqual([0, 1, 2, 3])
    expect(await topic.deadLetters('g')).toMatchObject([
      { id: '0-2', error: expect.stringContaining('no longer has it') },
    ])
    await worker.close()
    await topic.removeGroup('g')
    expect(await topic.deadLetters('g')).toEqual([])
  }))

test('close waits for a handler, but not for a retry, which the next worker makes', () =>
  withTopics(async (topics, { world }) => {
    const topic = topics.open<number>('t', { partitions: 2 })
    await fill(topic, 0, 4, 2)
    const done: number[] = []
    const first = topic.process('g', async ({ data }) => {
      if (data === 0) throw retryAfter('1h')
      await sleep(world, 8_000)
      done.push(data)
    })
    await sleep(world, 3_000)
    await first.close()
    expect(done).toEqual([1])
    topic.process('g', ({ data }) => done.push(data))
    await eventually(world, () => expect(done.toSorted((a, b) => a - b)).toEqual([0, 1, 2, 3]))
    expect(done.indexOf(0)).toBeLessThan(done.indexOf(2))
  }))

test('bad input is refused, and a worker whose topic is removed says so', () =>
  simulate(async (app) => {
    const [topics, lines] = logged(app)
    const topic = topics.open('t')
    expect(() => topic.process('g', () => {}, { attempts: 0 })).toThrow('attempts')
    expect(() => topic.process('g', () => {}, { commit: 'manual' } as object)).toThrow('commit')
    await expect(topic.replayDeadLetter('g', '../x')).rejects.toThrow("such as '2-17'")
    const worker = topic.process('g', () => {})
    await worker.ready
    await topic.remove()
    expect(await worker.closed).toMatchObject({ code: 'not-found' })
    expect(lines.at(-1)).toMatchObject({ message: expect.stringContaining('has stopped'), group: 'g' })
  }))

test.each(seedsUpTo(1, 4))(
  'through crashes and cuts, no message is skipped or overtaken, and only bad ones die (seed %i)',
  (seed) =>
    simulate(async (app, bed) => {
      const { random } = app.world
      const topic = new TopicService(app).open<number>('t', { partitions: 3 })
      await fill(topic, 0, 90, 3)
      const [done, overtaking] = [new Set<number>(), [] as number[]]
      const isBad = (data: number): boolean => data % 13 === 5
      const start = (name: string) =>
        bed.spawn(name, async (own) => {
          new TopicService(own).open<number>('t').process(
            'g',
            async ({ data, attempt }) => {
              await sleep(own.world, 500)
              if (isBad(data) || (data % 4 === 0 && attempt < 3)) throw new Error('no')
              if (numbers(0, data).some((n) => n % 3 === data % 3 && !isBad(n) && !done.has(n)))
                overtaking.push(data)
              done.add(data)
            },
            { attempts: 3 },
          )
        })
      for (let round = 0; round < 6; round++) {
        start(`w${round}`)
        await sleep(app.world, random.integer(2_000, 9_000))
        if (random.float() < 0.5) bed.process(`w${round}`).crash()
        else app.world.timers.after(random.integer(3_000, 20_000), bed.isolate(`w${round}`))
      }
      start('last')
      await eventually(
        app.world,
        async () => expect(done.size + (await topic.deadLetters('g')).length).toBe(90),
        300_000,
      )
      const dead = (await topic.deadLetters('g')).map(({ data }) => data as number)
      expect(dead.toSorted((a, b) => a - b)).toEqual(numbers(0, 90).filter(isBad))
      expect(overtaking).toEqual([])
    }, seed),
)

test('a message that keeps killing its process becomes a dead letter, and the partition goes on', () =>
  withTopics(async (topics, { world }, bed) => {
    const topic = topics.open<number>('t')
    await fill(topic, 0, 5)
    const handled = new Set<number>()
    let crashes = 0
    const workOnce = async (): Promise<void> => {
      const worker = bed.spawn(`worker ${crashes}`, async (app) => {
        const handle = ({ data }: { data: number }): unknown => {
          if (data !== 3) return handled.add(data)
          crashes++
          world.timers.after(1, () => worker.crash())
          return never
        }
        new TopicService(app).open<number>('t').process('g', handle, { ttl: '1s' })
      })
      await sleep(world, 4_000)
    }
    while (!handled.has(4) && crashes < 10) await workOnce()
    expect([[...handled], crashes]).toEqual([[0, 1, 2, 4], 6])
    expect(await topic.deadLetters('g')).toMatchObject([
      { data: 3, error: expect.stringContaining('died 5 times') },
    ])
  }))

test('deploys that interrupt a handler never make its message a dead letter', () =>
  withTopics(async (topics, app) => {
    await fill(topics.open('t'), 0, 1)
    let begun = 0
    for (let deploy = 1; deploy <= 7; deploy++) {
      const service = new TopicService(app)
      service.open('t').process('g', () => (begun++, never))
      await eventually(app.world, () => expect(begun).toBe(deploy))
      await service.close()
    }
    expect(await topics.open('t').deadLetters('g')).toEqual([])
  }))

test('a rebalance names a slow handler and waits for it, so no message overtakes it', () =>
  simulate(async (app) => {
    const [topics, lines] = logged(app)
    const topic = topics.open<number>('t')
    await fill(topic, 0, 2)
    const ended: number[] = []
    const handle = async ({ data }: { data: number }): Promise<void> => {
      if (data === 0) await sleep(app.world, 320_000)
      ended.push(data)
    }
    const first = topic.process('g', handle, { ttl: '5m' })
    await sleep(app.world, 1_000)
    topic.process('g', handle, { ttl: '5m' })
    await first.drain()
    await sleep(app.world, 2_000)
    expect(ended).toEqual([0, 1])
    expect(lines).toMatchObject([{ message: expect.stringContaining('cannot move') }])
  }))

test.each([
  ['at once', z.number().transform((euros) => euros * 100)],
  ['asynchronously', z.number().transform(async (euros) => euros * 100)],
])('a schema that converts %s is applied once, whoever has published', (_, schema) =>
  withTopics(async (topics, { world }) => {
    const topic = topics.open('t', { schema })
    await topic.publish(1)
    await topics.open('t').publishMany([{ data: 2 }, { data: 'no number' }])
    const seen: number[] = []
    topic.process('g', async ({ data, headers }) => {
      seen.push(data)
      await topics.open('next').publish(3, { headers })
    })
    await sleep(world, 2_000)
    expect(seen).toEqual([100, 200])
    expect(await topic.deadLetters('g')).toMatchObject([{ offset: 2 }])
    expect(await dataOf(topics.open('t', { schema }), { unreadable: 'skip' })).toEqual([100, 200])
    expect(await dataOf(topics.open('next', { schema }))).toEqual([300, 300])
  }),
)

test("a reader's defaults, conversions and omissions apply to a converted message", () =>
  withTopics(async (topics) => {
    const amount = z.number().transform((euros) => euros * 100)
    const published = z.object({ amount, day: z.string(), email: z.string() })
    await topics.open('t', { schema: published }).publish({ amount: 1, day: '2030-01-01', email: 'a@b.test' })
    const read = (schema: z.ZodType) => dataOf(topics.open('t', { schema }))
    const vat = z.number().default(0.2)
    expect(await read(z.object({ amount: z.number(), vat, day: z.coerce.date() }))).toEqual([
      { amount: 100, vat: 0.2, day: new Date('2030-01-01') },
    ])
    expect(await read(z.object({ amount, vat }))).toEqual([{ amount: 100, vat: 0.2 }])
    expect(await read(z.object({ amount: z.number().transform((cents) => cents / 100) }))).toEqual([
      { amount: 1 },
    ])
  }))

test('a schema that refuses its own output gets the stored value, and another schema applies', () =>
  withTopics(async (topics) => {
    const topic = topics.open<unknown>('t', { schema: z.string().transform(Number) })
    await topic.publish('7')
    const doubled = topics.open('t', { schema: z.number().transform((count) => 2 * count) })
    expect([await dataOf(topic), await dataOf(doubled)]).toEqual([[7], [14]])
  }))

test('a schema whose result is stored as its input still converts for each reader', () =>
  withTopics(async (topics) => {
    const topic = topics.open<unknown>('t', { schema: z.string().transform((text) => new URL(text)) })
    await topic.publish('http://shop.test/')
    expect(await dataOf(topic)).toEqual([new URL('http://shop.test/')])
  }))

test('such a field is converted beside one that is converted only once', () =>
  withTopics(async (topics) => {
    const link = z.string().transform((text) => new URL(text))
    const price = z.number().transform((euros) => euros * 100)
    const topic = topics.open<unknown>('t', { schema: z.object({ link, price }) })
    await topic.publish({ link: 'http://shop.test/', price: 1 })
    expect(await dataOf(topic)).toEqual([{ link: new URL('http://shop.test/'), price: 100 }])
  }))

test('reads a stored count of crashes, and a stored converted message', () =>
  withTopics(async (topics, { store, world }) => {
    const topic = topics.open('t', { schema: z.number().transform((euros) => euros * 100) })
    await topic.publish(1)
    const record = { value: Buffer.from('200'), headers: { 'althing-converted': '8265d19eb420ec6d' } }
    await (await store.openLog?.())?.append({ topic: 't', partition: 0 }, { records: [record] })
    const value = Buffer.from('{"offset":0,"begun":{"offset":0,"count":5}}')
    await store.txn({ then: [{ op: 'put', key: '/althing/topics/t/groups/g/offsets/0', value }] })
    const seen: number[] = []
    topic.process('g', ({ data }) => seen.push(data))
    await sleep(world, 2_000)
    expect([seen, await topic.deadLetters('g')]).toMatchObject([[200], [{ data: 100 }]])
    await topic.replayDeadLetter('g', '0-0')
    await eventually(world, () => expect(seen).toEqual([200, 100]))
  }))
