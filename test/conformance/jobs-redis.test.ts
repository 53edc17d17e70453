// What only queues on Redis have to show. The contract itself is in jobs.test.ts.
import { readFileSync } from 'node:fs'
import { describe, expect, onTestFinished, test } from 'vitest'
import { Althing } from '../../src/blocks/althing.ts'
import { openRedisStore } from '../../src/blocks/open-outside-stores.ts'
import { plainScript } from '../../src/blocks/queues/adapters/redis/scripts/run.ts'
import { type KeySpan, prefixRange } from '../../src/core/base/bytes.ts'
import { putJson } from '../../src/core/block/key-operations.ts'
import type { JobCommand, JobStore, StoredJob } from '../../src/core/contracts/job-store.ts'
import { placeOf } from '../../src/engines/redis/place.ts'
import { SeededRandom } from '../../src/testing/world/seeded-random.ts'
import { createNodeWorld } from '../../src/world/node-world.ts'
import { RedisServer, redisUnavailable } from '../engines/servers/redis-server.ts'
import { TcpProxy } from '../engines/servers/tcp-proxy.ts'
import { waitFor } from '../levels/wait-for.ts'
import { hourMs, idsOf, Scene } from './jobs/scene.ts'

const accept = ['linearizable', 'lease-survives-failover', 'fencing'] as const

const rights =
  '~{althing}:* &{althing}:* +@read +@write +@scripting +@connection +@pubsub +info +time +config|get'

/** A server with default settings, and the ACL user of the docs. */
async function start() {
  const server = await RedisServer.start({ user: `app on >secret ${rights}` })
  const logged: string[] = []
  const world = createNodeWorld({ dataFolder: '.', logger: { log: (_, text) => void logged.push(text) } })
  const store = await openRedisStore(world, { url: `redis://app:secret@${server.address}` })
  const althing = new Althing(store, world, { accept })
  onTestFinished(() => althing.close().finally(() => server.stop()))
  const figure = async (name: string) =>
    Number(new RegExp(`\n${name}:(\\d+)`).exec(String(await server.command('info')))?.[1])
  return { server, althing, logged, figure, s: new Scene(store, (await store.openJobs?.()) as JobStore, 'q') }
}

describe.skipIf(redisUnavailable() !== undefined)('queues on Redis', () => {
  test('run on default settings with accept and a warning, and go on when all data are lost', async () => {
    const { server, althing, logged } = await start()
    const queue = althing.queues.open<number>('mails')
    const done: number[] = []
    queue.process(({ data }) => void done.push(data))
    await queue.add(1)
    await waitFor(() => expect(done).toEqual([1]))
    await server.command('flushall')
    await queue.add(2)
    await waitFor(() => expect(done).toContain(2))
    expect(logged.filter((text) => text.includes('allowed by the accept option'))).toHaveLength(1)
  })

  test('a job that is active again after a restart from a snapshot runs again', {
    tags: 'long',
  }, async () => {
    const { server, althing, s } = await start()
    const queue = althing.queues.open(s.queue)
    const completed = () => waitFor(async () => expect((await s.status()).totals.completed).toBe(1))
    queue.process(() => server.command('save'))
    await queue.add(1)
    await completed()
    await server.kill()
    await server.restart()
    await completed()
  })

  test('only chosen ids are indexed, and those that an earlier release left behind go', async () => {
    const { server, s } = await start()
    const index = '{althing}:queues/q/ids'
    const indexed = async () => Number(await server.command('zcard', index))
    await s.add('order-1', 'other', '17')
    for (const id of ['order-2', '01a2cb2d-42f9-778d-8574-1abedb3861f0'])
      await s.step({ commands: [s.adding({ id, body: 'x' })], unlessKeysIn: prefixRange('q/inbox/') })
    expect(await indexed()).toBe(3)
    for (const id of 'abc') await server.command('zadd', index, '0', `order-0${id}`)
    expect(await s.jobs.idsWith?.('q', 'order', 2)).toEqual(['order-1', 'order-2'])
    await s.change({ id: 'order-1', state: 'removed' })
    expect(await indexed()).toBe(2)
  })

  test('the short path of a single add leaves what the general one does', async () => {
    const { server, s } = await start()
    const play = async (scene: Scene, isAtomic: boolean) => {
      const inbox = prefixRange(`${scene.queue}/inbox/`)
      const add = (id: string) =>
        scene.step({ commands: [scene.adding({ id, body: `é${id}` })], unlessKeysIn: inbox, isAtomic })
      const added = [await add('b'), await add('a')]
      await add('b')
      await scene.add({ id: 'urgent', priority: 1 }, 'c')
      await add('d')
      await scene.store.txn({ then: [putJson(inbox.key, 1)] })
      const refused = await add('e')
      const events = scene.jobs.events(scene.queue, { after: '0-0' })
      const told = []
      for await (const batch of events)
        if (batch.kind === 'events' && told.push(...batch.events.map((e) => ({ ...e, position: '' }))) >= 5)
          break
      const { counts, totals } = await scene.status()
      const jobs = (await scene.claim()).jobs.map((job) => ({ ...job, version: 0, delivery: 0, atMs: 0 }))
      return { added, refused, told, counts, totals, jobs: jobs.map((job) => ({ ...job, fence: 0 })) }
    }
    const general = await play(new Scene(s.store, s.jobs, 'other'), true)
    expect(idsOf(general.jobs)).toEqual(['urgent', 'b', 'a', 'c', 'd'])
    expect(await play(s, false)).toEqual(general)
    // The first add creates the queue, on the general path.
    expect(await server.command('info', 'commandstats')).toContain('cmdstat_hexists:calls=4,')
  })

  test('a single add that is repeated, late or for another store adds nothing', async () => {
    const { server, s } = await start()
    await s.add('first')
    const keys = [...placeOf('althing').keys, '{althing}:session:test']
    const identity = String(await server.command('hget', '{althing}:meta', 'id'))
    const add = (batch: number, id: string, store = identity) =>
      server.command(
        'eval',
        plainScript.text,
        '11',
        ...keys,
        store,
        String(batch),
        'q',
        id,
        'body',
        '[x',
        '(y',
      )
    expect([await add(5, 'a'), await add(5, 'a')]).toEqual([1, 1])
    await s.change({ id: 'a', state: 'removed' })
    await expect(add(4, 'b')).rejects.toThrow('ALTHINGLATE')
    expect(await add(5, 'a')).toBe(1)
    await expect(add(6, 'c', 'other')).rejects.toThrow('ALTHINGOTHER')
    expect(await server.command('hlen', '{althing}:queues/q/jobs')).toBe(1)
    expect((await s.status()).totals.added).toBe(2)
    expect(await server.command('pttl', '{althing}:session:test')).toBeGreaterThan(0)
  })

  test('an add with a claim that is repeated, late or refused for room changes nothing', async () => {
    const { server, s } = await start()
    await s.add('first')
    await s.claimOne()
    const keys = [...placeOf('althing').keys, '{althing}:session:test']
    const identity = String(await server.command('hget', '{althing}:meta', 'id'))
    const turn = (batch: number, id: string) =>
      server.command(
        'eval',
        plainScript.text,
        '11',
        ...keys,
        identity,
        String(batch),
        'q',
        id,
        'body',
        '[x',
        '(y',
        'w',
        '5',
      )
    const answer = await turn(5, 'a')
    expect(String(answer)).toMatch(/body$/)
    await s.change({ id: 'a', state: 'removed' })
    expect(await turn(5, 'a')).toEqual(answer)
    await expect(turn(4, 'b')).rejects.toThrow('ALTHINGLATE')
    expect(await turn(5, 'a')).toEqual(answer)
    await server.command('config', 'set', 'maxmemory', '1')
    expect(String(await turn(6, 'c'))).toMatch(/^no-space/)
    expect(await s.status()).toMatchObject({ counts: { waiting: 0, active: 1 }, totals: { added: 2 } })
  })

  test('a job whose start is lost with the connection runs once, as its first attempt', async () => {
    const server = await RedisServer.start({})
    const proxy = await TcpProxy.start(server.address)
    const world = createNodeWorld({ dataFolder: '.', logger: { log: () => {} } })
    const althing = new Althing(await openRedisStore(world, { url: `redis://${proxy.address}` }), world, {
      accept,
    })
    onTestFinished(() => althing.close().finally(() => Promise.all([proxy.close(), server.stop()])))
    const queue = althing.queues.open<string>('mails', { results: { max: 0 } })
    const done: [string, number][] = []
    queue.process(({ data, attempt }) => void done.push([data, attempt]))
    await queue.add('first')
    await queue.drained()
    proxy.losesAnswerWith = 'unlucky'
    await queue.add('unlucky')
    await queue.drained()
    expect(proxy.losesAnswerWith).toBeUndefined()
    expect(done).toEqual([
      ['first', 1],
      ['unlucky', 1],
    ])
  })

  test('single adds in a row keep every field of the head', async () => {
    const { server, s } = await start()
    await s.add('first')
    const lua = (text: string) =>
      server.command(
        'eval',
        `local head = cmsgpack.unpack(redis.call('GET', KEYS[1])) ${text}`,
        '1',
        '{althing}:queues/q/head',
      )
    const head = async () => JSON.parse(String(await lua('return cjson.encode(head)')))
    // The map outgrows MessagePack's short form.
    for (let i = 0; i < 6; i++) {
      const before = await head()
      for (const id of [`a${i}`, `b${i}`, `c${i}`])
        await s.step({ commands: [s.adding({ id, body: 'x' })], unlessKeysIn: prefixRange('none/') })
      expect(await head()).toEqual({
        ...before,
        stamp: expect.any(Number),
        lastEntry: expect.any(Number),
        eventBytes: before.eventBytes + 3 * 14,
        order: before.order + 3,
        added: before.added + 3,
        counts: [4 + 3 * i, 0, 0, 0, 0, 0, 0],
      })
      await lua(`head.extra${i} = true redis.call('SET', KEYS[1], cmsgpack.pack(head))`)
    }
  })

  test('a stored queue whose head begins with its counters takes more jobs, and runs all', async () => {
    const server = await RedisServer.start({})
    onTestFinished(() => server.stop())
    // The keys after three single adds, as hexadecimal DUMP payloads. Never record them again.
    const sample = new URL('../compatibility/testdata/redis-single-adds.json', import.meta.url)
    const restore = `return redis.call('RESTORE', KEYS[1], 0, (ARGV[1]:gsub('..', function(hex) return string.char(tonumber(hex, 16)) end)))`
    for (const [key, hex] of Object.entries<string>(JSON.parse(readFileSync(sample, 'utf8'))))
      await server.command('eval', restore, '1', key, hex)
    const world = createNodeWorld({ dataFolder: '.', logger: { log: () => {} } })
    const althing = new Althing(await openRedisStore(world, { url: `redis://${server.address}` }), world, {
      accept,
    })
    onTestFinished(() => althing.close())
    const queue = althing.queues.open<number>('mails')
    await queue.add(4)
    expect(await (await althing.raw.openJobs?.())?.status('mails')).toMatchObject({
      counts: { waiting: 4 },
      totals: { added: 4 },
    })
    const done: number[] = []
    queue.process(({ data }) => void done.push(data))
    await waitFor(() => expect(done).toEqual([1, 2, 3, 4]))
  })

  test('single adds share a batch, and are refused if malformed or if the server is full', async () => {
    const { server, s } = await start()
    const add = async (id: string, body = 'é') =>
      (await s.jobs.run([{ commands: [s.adding({ id, body })], unlessKeysIn: prefixRange('none/') }]))[0]
    await Promise.all([add('a'), add('b')])
    expect(await add('c', '\ud800')).toMatchObject({ error: { code: 'invalid-argument' } })
    await server.command('config', 'set', 'maxmemory', '1')
    expect(await add('d')).toMatchObject({ error: { code: 'no-space' } })
    expect(await s.listed('waiting')).toEqual(['a', 'b'])
  })

  test('the short path of a claim leaves what the general one does', async () => {
    const { server, s } = await start()
    const play = async (scene: Scene, unlessKeysIn?: KeySpan) => {
      const seen: unknown[] = []
      const claim = async () => {
        const commands = [{ type: 'claim', queue: scene.queue, worker: 'w', most: 5 } as const]
        seen.push(await scene.step({ commands, unlessKeysIn }), await scene.status())
        seen.push(await scene.listed('active'), await scene.listed('active', { worker: 'w' }))
      }
      const kinds = [
        { body: 'é', note: 'ü' },
        { body: '', place: 'front' },
        { priority: 1 },
        { attempts: 2 },
      ] as const
      for (const [i, fields] of kinds.entries()) {
        await scene.add({ id: `j${i}`, ...fields })
        await claim()
      }
      await claim()
      await scene.add('held')
      for (const change of [
        { isPaused: true },
        { isPaused: false, holdMs: hourMs },
        { holdMs: 0, limits: { concurrency: 1 } },
      ]) {
        await scene.configure(change)
        await claim()
      }
      seen.push(
        await scene.change({ id: 'j0', state: 'removed', ifDelivery: (await scene.get('j0'))?.delivery }),
      )
      await claim()
      // These follow the clock, the store's revision or the queue's name.
      return JSON.stringify(
        seen,
        (name, value) => (/Ms$|version|delivery|oken|fence/.test(name) ? Boolean(value) : value),
        1,
      )
    }
    expect(await play(s)).toBe(await play(new Scene(s.store, s.jobs, 'other'), prefixRange('none/')))
    expect(await server.command('info', 'commandstats')).toContain('cmdstat_zpopmin:calls=2,')
  })

  test('the short path of an end, an add and a claim leaves what the general one does', async () => {
    const { server, s } = await start()
    const uuid = (n: number) => `01a2cb2d-42f9-778d-8574-${String(n).padStart(12, '0')}`
    const play = async (scene: Scene, isPlain: boolean) => {
      const { queue, jobs } = scene
      await scene.add('first')
      const following = await scene.follow()
      const random = new SeededRandom(1)
      const one = <T>(...choices: T[]) => choices[random.integer(0, choices.length - 1)] as T
      const seen: unknown[] = []
      const held: StoredJob[] = []
      for (let round = 0; round < 200; round++) {
        const commands: JobCommand[] = []
        const job = one(true, true, true, false) ? held.shift() : undefined
        if (job !== undefined) {
          const stale = one(...Array<undefined>(6).fill(undefined), { ifDelivery: 1 }, { ifVersion: 1 })
          if (stale !== undefined) held.push(job)
          const expected = { ifDelivery: job.delivery, ifVersion: job.version, ...stale }
          const texts = {
            body: one('', 'ü', undefined),
            note: one('', 'é', undefined),
            event: one('ß', undefined),
          }
          commands.push(
            scene.changing({ id: job.id, state: one('removed', 'completed'), ...expected, ...texts }),
          )
        }
        const id = one(uuid(round), uuid(round), uuid(round - 1), `order-${round}`)
        if (one(true, false)) commands.push(scene.adding({ id, body: one('', `é${round}`) }))
        else if (one(true, false, false)) await scene.add({ id: uuid(1_000 + round), body: 'b', note: 'n' })
        if (job === undefined || one(true, true, true, false))
          commands.push({ type: 'claim', queue, worker: 'w', most: 5 })
        const stepOf = (command: JobCommand) => ({
          commands: [command],
          unlessKeysIn: isPlain && command.type !== 'add' ? undefined : prefixRange('none/'),
        })
        const outcomes = await jobs.run(commands.map(stepOf))
        const replies = outcomes.flatMap((each) => (each.refused === undefined ? each.replies : []))
        for (const reply of replies) if (reply.type === 'claim') held.push(...reply.jobs)
        seen.push(replies, await scene.status(), await scene.get(job?.id ?? id))
        seen.push(await scene.listed('active', { worker: 'w' }), await scene.listed('active'))
      }
      seen.push(await jobs.list(queue, { state: 'completed', limit: 200 }), await following.end())
      for (const [size, part] of [
        ['hlen', 'jobs'],
        ['hlen', 'texts'],
        ['zcard', 'ids'],
        ['zcard', 'held'],
      ] as const)
        seen.push(await server.command(size, `{althing}:queues/${queue}/${part}`))
      const varies = /Ms$|version|delivery|oken|fence|position/
      return JSON.stringify(
        seen,
        (name, value) => (varies.test(name) ? [value].flat().map(Boolean) : value),
        1,
      )
    }
    const general = await play(new Scene(s.store, s.jobs, 'other'), false)
    expect(await server.command('info', 'commandstats')).not.toContain('cmdstat_zpopmin:')
    expect(await play(s, true)).toBe(general)
    expect(await server.command('info', 'commandstats')).toMatch(/cmdstat_zpopmin:calls=\d\d+,/)
  })

  test('a job that its own commit handed to a worker reports its end to those who wait for it', async () => {
    const { althing } = await start()
    const queue = althing.queues.open<number, number>('doubles')
    queue.process(({ data }) => 2 * data)
    for (let n = 1; n <= 5; n++) expect(await (await queue.add(n)).result()).toBe(2 * n)
  })

  test('a delivery from before a loss of data cannot end a new job of its id', async () => {
    const { server, s } = await start()
    await s.add('a')
    const { delivery } = await s.claimOne()
    await server.command('flushall')
    await s.add('a')
    await s.claimOne()
    expect(await s.change({ id: 'a', ifDelivery: delivery, state: 'removed' })).toEqual([false])
  })

  test('a full server refuses new jobs, and lets workers end the others with their writes', async () => {
    const { server, s, figure } = await start()
    await s.add(...Array.from({ length: 40 }, () => ({ body: 'x'.repeat(100_000) })))
    await server.command('client', 'kill', 'user', 'app')
    await server.command('config', 'set', 'maxmemory', String((await figure('used_memory')) - 500_000))
    await expect(s.add('more')).rejects.toMatchObject({ code: 'no-space' })
    for (let left = 40; left > 0; left--) {
      const { id, delivery } = await s.claimOne()
      const commands = [s.changing({ id, ifDelivery: delivery, state: 'removed' })]
      expect(
        (await s.step({ commands, txn: { compare: [], then: [putJson(id, 1)] } })).refused,
      ).toBeUndefined()
    }
    expect(await s.add('more')).toEqual(['more'])
  })

  test('an idle claim writes nothing, and a dropped queue leaves no key', async () => {
    const { server, s } = await start()
    await s.claim()
    expect(await server.command('keys', '*:[qs][ue]*')).toEqual([])
    await s.configure({ limits: { perKey: { rate: { max: 1, perMs: hourMs } } }, meta: { a: 'b' } })
    await s.add({ id: 'a', key: 'k', body: 'body', note: 'note' })
    const { fence } = await s.claimOne()
    expect((await s.store.range({ key: fence.key, keysOnly: true })).kvs[0]?.createRevision).toBe(fence.token)
    await s.step({ commands: [s.changing({ id: 'a', state: 'removed' }), { type: 'drop', queue: s.queue }] })
    expect(await server.command('keys', '*queues*')).toEqual([])
    await s.add('a')
    expect((await s.claimOne()).fence.token).toBeGreaterThan(fence.token)
  })

  test('a step that a script would fail on is refused, and harms no other', async () => {
    const { s } = await start()
    const jobs = [{ priority: Number.NaN }, { body: '\ud800' }, { body: '{"a":null}' }]
    const replies = await s.jobs.run(jobs.map((job) => ({ commands: [s.adding({}, job)] })))
    const refused = { error: { code: 'invalid-argument' } }
    expect(replies).toMatchObject([refused, refused, { replies: [{ ids: ['1', '2'] }] }])
  })

  test('pages merge the jobs with and without a key, from every offset and cursor', async () => {
    const { s } = await start()
    const ids = await s.add(...'kkk--k-kk------k'.split('').map((key) => (key === '-' ? {} : { key })))
    for (const isDescending of [false, true])
      for (let offset = 0; offset < ids.length + 3; offset++) {
        const { jobs, cursor } = await s.jobs.list(s.queue, {
          state: 'waiting',
          limit: 3,
          offset,
          isDescending,
        })
        const rest = cursor === undefined ? [] : await s.listed('waiting', { cursor, isDescending })
        expect([...idsOf(jobs), ...rest]).toEqual((isDescending ? ids.toReversed() : ids).slice(offset))
      }
  })

  test('trims get past thousands of unique jobs', async () => {
    const { s } = await start()
    const state = 'completed' as const
    await s.add(
      ...Array.from({ length: 2_500 }, () => ({ state, uniqueForMs: hourMs })),
      { id: 'a', state },
      { state },
    )
    expect((await Promise.all([1, 2, 3].map(() => s.trim({ keep: 1 })))).flat()).toEqual(['a'])
  })

  test('a reader of events outlasts its connection, learns of a gap, and ends with the store', async () => {
    const { server, s } = await start()
    const reader = s.jobs.events(s.queue, {})[Symbol.asyncIterator]()
    await reader.next()
    const waiting = reader.next()
    await waitFor(async () => expect(await server.command('client', 'kill', 'type', 'pubsub')).toBe(1))
    await s.add('a')
    expect((await waiting).value).toMatchObject({ events: [{ id: 'a' }] })
    for (let i = 0; i < 7; i++) await s.command({ type: 'emit', queue: s.queue, event: 'x'.repeat(1e6) })
    expect((await reader.next()).value).toMatchObject({ kind: 'missed' })
    await reader.next()
    await Promise.all([expect(reader.next()).rejects.toMatchObject({ code: 'closed' }), s.store.close()])
  })
})
