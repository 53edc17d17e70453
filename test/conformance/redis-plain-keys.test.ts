import { describe, expect, onTestFinished, test, vi } from 'vitest'
import type { PlainKeys, PlainNotices, PlainStep } from '../../src/core/contracts/plain-keys.ts'
import type { Store } from '../../src/core/contracts/store.ts'
import { openRedisStore } from '../../src/blocks/open-outside-stores.ts'
import { CacheService } from '../../src/blocks/cache/cache-service.ts'
import { PlainEntries } from '../../src/blocks/cache/plain-entries.ts'
import type { JobWrites } from '../../src/blocks/queues/queue.ts'
import { CacheOverview } from '../../src/blocks/cache/cache-overview.ts'
import { masked } from '../../src/blocks/encrypted-stores.ts'
import { clientWith, k1, k2, resealWith } from '../../src/blocks/encryption.test-support.ts'
import { open } from '../../src/blocks/althing.ts'
import { asStored } from '../../src/core/encryption/encrypted-store.ts'
import { SessionRecords } from '../../src/frameworks/sessions/session-records.ts'
import { movePlainKeys } from '../../src/programs/migration/plain-key-mover.ts'
import { SeededRandom } from '../../src/testing/world/seeded-random.ts'
import { createNodeWorld } from '../../src/world/node-world.ts'
import { RedisServer, redisUnavailable } from '../engines/servers/redis-server.ts'
import { effort } from '../levels/level.ts'
import { waitFor } from '../levels/wait-for.ts'
import { PlainModel } from '../simulation/plain-model.ts'

const world = createNodeWorld({ dataFolder: '.', logger: { log: () => undefined } })
const hourMs = 3_600_000
const entry = (value: unknown) => ({ value, ttlMs: hourMs, extraMs: 0, tags: ['t'] })
const put = (key: string) => ({ op: 'put', key, value: new Uint8Array(1) }) as const
const job = (id: string): JobWrites => ({ id, compare: [], then: [put(id)] })

/** With several partitions, one server has the layout of a Cluster. */
async function started(partitions = 1) {
  const server = await RedisServer.start({ 'maxmemory-policy': 'volatile-lru' })
  onTestFinished(() => server.stop())
  const options = { url: server.url, timeoutMs: 30_000 }
  await (await openRedisStore(world, options)).close()
  await server.command('hset', '{althing}:meta', 'partitions', `${partitions}`)
  const store: Store = await openRedisStore(world, options)
  onTestFinished(() => store.close())
  const keys = store.plainKeys as PlainKeys
  const level = new PlainEntries({ store, world, claimTtlMs: 60_000 }, keys, 'c')
  return { server, store, keys, level, shown: async () => (await level.read('k')).found?.value }
}

/** The next transaction's caller stalls after the commit, while `meanwhile` runs. */
function afterNextTxn(store: Store, meanwhile: () => Promise<unknown>): void {
  vi.spyOn(store, 'txn').mockImplementationOnce(async (...given) => {
    const reply = await store.txn(...given)
    await meanwhile()
    return reply
  })
}

function randomWrite(random: SeededRandom, model: PlainModel): PlainStep[] {
  const [key, value, ttlMs] = [
    random.pick(['a', 'b']),
    random.pick(['x', 'é y']),
    random.integer(1, 9) * hourMs,
  ]
  const revision = random.pick([0, model.item(key)?.stored?.revision ?? 1])
  const steps: PlainStep[] = [
    { op: 'expect', key, revision },
    { op: 'expectMember', key: 'set', value },
    { op: 'put', key, value, ttlMs: random.pick([ttlMs, Infinity]) },
    { op: 'delete', key: random.pick(['a', 'b']) },
    { op: 'expire', key, ttlMs },
    { op: 'addMember', key: 'set', value, ttlMs },
    { op: 'removeMember', key: 'set', value },
    { op: 'notify', value },
    { op: 'nextToken' },
  ]
  return steps.filter(() => random.chance(0.35))
}

describe.skipIf(redisUnavailable() !== undefined)('plain keys on Redis', () => {
  test('a lone read is one GET, and a burst shares MGETs', async () => {
    const { server, keys } = await started()
    const calls = async (command: string) =>
      Number(
        new RegExp(`cmdstat_${command}:calls=(\\d+)`).exec(
          String(await server.command('info', 'commandstats')),
        )?.[1] ?? 0,
      )
    // The store's own upkeep may use the connection, and a read then goes in a batch.
    const commandsOf = async (reads: number) => {
      await server.command('config', 'resetstat')
      await Promise.all(Array.from({ length: reads }, (_, i) => keys.get(0, `${i}`)))
      return [await calls('get'), await calls('mget')]
    }
    await expect.poll(() => commandsOf(1)).toEqual([1, 0])
    await expect.poll(() => commandsOf(65)).toEqual([1, 2])
  })

  test('a read does not overtake the write before it', async () => {
    const { keys } = await started()
    await keys.write(0, [{ op: 'delete', key: 'k' }])
    await keys.get(0, 'k')
    const writing = keys.write(0, [{ op: 'put', key: 'k', value: 'new', ttlMs: hourMs }])
    expect((await keys.get(0, 'k'))?.value).toBe('new')
    await writing
  })

  test("answer random calls as the simulator's model does", async () => {
    const { server, keys } = await started()
    const random = new SeededRandom(1)
    const [heard, sent]: [PlainNotices[], PlainNotices[]] = [[], []]
    const listening = Promise.withResolvers<void>()
    onTestFinished(
      keys.listen({
        listening: () => listening.resolve(),
        heard: (each) => heard.push(each),
        broken: () => {},
      }),
    )
    await listening.promise
    // The model takes its time from the server's answers.
    let nowUs = 0
    const model = new PlainModel(
      () => nowUs,
      (each) => sent.push({ partition: 0, ...each }),
    )
    for (let i = 0, state = 0; i < effort(200, 2_000); i++) {
      const steps = randomWrite(random, model)
      const reply = await keys.write(0, steps)
      nowUs = reply?.[0] ?? nowUs
      expect(model.write(steps, 1)).toEqual(reply)
      for (const key of ['a', 'b']) expect(model.item(key)?.stored).toEqual(await keys.get(0, key))
      expect(model.members('set').sort()).toEqual((await keys.members(0, 'set', 9)).toSorted())
      expect([model.readHead()]).toEqual(await keys.heads())
      const request = {
        calls: 50,
        everyMs: 1_000,
        wanted: random.integer(1, 4),
        unused: random.integer(0, 2),
        state: random.pick([1, state]),
      }
      const taken = await keys.take('bucket', request)
      state = taken.state
      nowUs = state - Math.round(1e6 * (1 - taken.left / 50))
      expect(model.take('bucket', request)).toEqual(taken)
      if (i % 10 > 0) continue
      const endMs = Number(await server.command('pexpiretime', '{althing}:a'))
      expect((model.item('a')?.untilMs ?? -2) / hourMs).toBeCloseTo(
        endMs === -1 ? Infinity : endMs / hourMs,
        1,
      )
      const evicted = random.pick(['a', 'set', 'bucket', 'head'])
      await server.command('del', `{althing}:${evicted}`)
      model.items.delete(evicted)
      if (evicted === 'head') model.head = undefined
    }
    await waitFor(() => expect(heard).toEqual(sent))
  })

  test('show a write-behind value only once its job is stored, and keep it from eviction', async () => {
    const { server, store, level, shown } = await started()
    await level.putPending('k', entry(1), job('first'))
    vi.spyOn(store, 'txn').mockImplementationOnce(async () => {
      throw new Error(`saw ${String(await shown())}`)
    })
    await expect(level.putPending('k', entry(2), job('lost'))).rejects.toThrow('saw 1')
    await server.command('del', '{althing}:t/c/t')
    expect([await shown(), await server.command('pttl', '{althing}:c/c/k')]).toEqual([1, -1])
    await level.settle('k', entry(1), 'first')
    expect(await server.command('pttl', '{althing}:c/c/k')).toBeGreaterThan(0)
    expect(await server.command('keys', '*:[wu]/*')).toEqual([])
  })

  test('read a stored stamp, and the stored mark of an unsaved value', async () => {
    const { keys, level } = await started()
    await keys.write(0, [
      { op: 'put', key: 'c/c/k', value: 'mk0a8000,255s0.0123456789ab, "stored"', ttlMs: hourMs },
      { op: 'put', key: 'u/c/other', value: 'first', ttlMs: hourMs },
    ])
    expect((await level.read('k')).found).toMatchObject({
      value: 'stored',
      ttlMs: hourMs,
      stamp: '0123456789ab',
    })
    const claim = await level.claimLoad('other', 0)
    expect(claim).toMatchObject({ unsavedJob: 'first' })
    if ('token' in claim) await level.giveUp(claim)
    await level.settle('other', entry(1), 'first')
    expect(await keys.get(0, 'u/c/other')).toBeUndefined()
  })

  test('show write-behind values in the order of their jobs, and no saved one as pending', async () => {
    const { store, level, shown } = await started()
    afterNextTxn(store, () => level.putPending('k', entry(2), job('second')))
    await level.putPending('k', entry(1), job('first'))
    await level.settle('k', entry(1), 'first')
    expect(await shown()).toBe(2)
    afterNextTxn(store, () => level.settle('k', entry(3), 'third'))
    await level.putPending('k', entry(3), job('third'))
    expect(await shown()).toBeUndefined()
  })

  test("refuse a write whose fence in another slot has ended before the next holder's change", async () => {
    const { store, level, shown } = await started(64)
    const hold = async () => ({
      fence: { key: 'lock', token: (await store.txn({ then: [put('lock')] })).revision },
    })
    const set = (value: number, call = {}) => level.put('k', entry(value), undefined, call)
    const cases: [late: (call: object) => Promise<unknown>, next: () => Promise<unknown>, left?: number][] = [
      [(call) => set(1, call), () => level.delete('k')],
      [(call) => set(1, call), () => level.deleteTagged('t')],
      [(call) => level.claimWrite('k', call), () => level.delete('k')],
      [(call) => set(1, call), () => set(2), 2],
      [(call) => level.delete('k', call), () => set(3), 3],
    ]
    for (const [late, next, left] of cases) {
      const call = await hold()
      afterNextTxn(store, () => store.txn({ then: [{ op: 'delete', key: 'lock' }] }).then(next))
      await expect(late(call)).rejects.toMatchObject({ code: 'stale-token' })
      expect(await shown()).toBe(left)
    }
    const call = await hold()
    await Promise.all([4, 4, 4, 4].map((value) => set(value, call)))
    expect(await shown()).toBe(4)
  })

  test('hold sealed values, which are resealed with their expiry and migrate without a key', async () => {
    const { server, store, keys } = await started()
    const sessionsOf = ({ raw }: { readonly raw: Store }) =>
      new SessionRecords(raw, world, { name: 'web', idleMs: hourMs, maxBytes: 1_000 })
    const write = async (id: string, given?: string) => {
      const client = await clientWith({ store, world }, given)
      await client.caches.open('c', { ttl: '1h' }).set(id, 'SECRET')
      await sessionsOf(client).set(id, { cart: 'SECRET' })
      return client
    }
    const countReadable = async (): Promise<number> => {
      const names = (await Array.fromAsync(keys.scan('c/'))).concat(await Array.fromAsync(keys.scan('live/')))
      const values = await Promise.all(names.flatMap((page) => page.keys).map((key) => keys.get(0, key)))
      const texts = values.map((found) => found?.value ?? '')
      return texts.filter((text) => (text + Buffer.from(text, 'base64').toString()).includes('SECRET')).length
    }
    const keyless = await write('a')
    await write('b', k1)
    expect(await countReadable()).toBe(2)
    await expect(sessionsOf(keyless).get('b')).rejects.toMatchObject({ code: 'permission-denied' })
    await keyless.raw.encryption?.check.check()
    await expect(sessionsOf(keyless).set('b', {})).rejects.toMatchObject({ code: 'permission-denied' })
    const shown = await new CacheOverview(masked(store, world), world).get('c', 'b')
    expect(shown).toMatchObject({ value: '[encrypted]' })

    const newer = await clientWith({ store, world }, `${k2},${k1}`)
    expect(await resealWith(newer)).toEqual({ 'caches k2': 2, 'sessions k2': 2 })
    expect(await countReadable()).toBe(0)
    expect(await newer.caches.open('c').get('a')).toBe('SECRET')
    expect(Math.abs(Number(await server.command('pttl', '{althing}:c/c/a')) / hourMs - 1)).toBeLessThan(0.2)

    await using target = await open('memory:', { encryption: { keys: k2 } })
    const stores = { from: store, to: asStored(target.raw), world }
    expect(await movePlainKeys(stores, { key: '\u0001', end: null })).toBe(2)
    expect(await sessionsOf(target).get('b')).toEqual({ cart: 'SECRET' })
  })

  test('do not serve an invalidated entry because a newer one has its tag', async () => {
    const { server, keys, level, shown } = await started()
    await level.put('k', entry('old'))
    await server.command('del', '{althing}:t/c/t')
    await level.deleteTagged('t')
    vi.spyOn(keys, 'hasMember').mockImplementationOnce(async (...given) => {
      await level.put('k', entry('new'))
      return await keys.hasMember(...given)
    })
    expect(await shown()).toBe('new')
  })

  test('take two round trips for each of a run of new keys, and one for a stored key', async () => {
    const { store, keys } = await started()
    const caches = new CacheService({ store, world })
    onTestFinished(() => caches.close())
    const cache = caches.open('c', { memory: false, waitTimeout: '1m', load: (key) => key })
    const spies = [vi.spyOn(keys, 'get'), vi.spyOn(keys, 'write')]
    const trips: number[] = []
    for (const key of 'abcdab') {
      expect(await cache.get(key)).toBe(key)
      trips.push(spies.reduce((sum, { mock }) => sum + mock.calls.length, 0))
      for (const spy of spies) spy.mockClear()
    }
    expect([trips, cache.statistics.loads]).toEqual([[3, 3, 2, 2, 2, 1], 4])
  })
})
