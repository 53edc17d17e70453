import { expect, test } from 'vitest'
import { Simulation } from '../../testing/world/simulation.ts'
import { plainCodec } from './codecs.ts'
import { TypedStore } from './typed-store.ts'
import { openLocalStore } from '../../blocks/open-stores.ts'

type Scenario = (store: TypedStore, pass: (ms: number) => Promise<void>) => Promise<void>

const onStore = (scenario: Scenario) => async (): Promise<void> => {
  const simulation = new Simulation({ seed: 1 })
  let isDone = false
  simulation.process('app', async (world) => {
    const raw = await openLocalStore({ world })
    const pass = (ms: number) => new Promise<void>((resolve) => void world.timers.after(ms, resolve))
    await scenario(new TypedStore(raw, plainCodec, world.clock), pass)
    await raw.close()
    isDone = true
  })
  await simulation.runUntil(() => isDone, { limitMs: 60_000 })
  expect(isDone).toBe(true)
}

const plusOne = (old: unknown): number => Number(old ?? 0) + 1

async function first<T>(all: AsyncIterable<T>): Promise<T | undefined> {
  for await (const each of all) return each
  return undefined
}

// etcd#6960
test(
  'a key whose value is changed still ends with its lease',
  onStore(async (store, pass) => {
    const lease = await store.grantLease('1s')
    for (const key of ['updated', 'kept']) await store.put(key, 1, { lease })
    await store.update('updated', plusOne)
    await store.raw.txn({ then: [{ op: 'put', key: 'kept', value: plainCodec.encode(2), lease: 'keep' }] })
    expect((await store.list('')).items).toMatchObject([
      { value: 2, lease },
      { value: 2, lease },
    ])
    await pass(2_000)
    expect((await store.list('')).items).toEqual([])
  }),
)

test(
  'an update begins anew when the lease of its key ends meanwhile',
  onStore(async (store) => {
    const lease = await store.grantLease('1s')
    await store.put('n', 7, { lease })
    await store.update('n', (old) => {
      if (old === 7) void store.raw.revokeLease(lease)
      return plusOne(old)
    })
    expect(await store.get('n')).toMatchObject({ value: 1, lease: 0 })
  }),
)

// etcd#8185
test(
  'a key that moved to another lease outlives the first',
  onStore(async (store, pass) => {
    for (const ttl of ['1s', '5s']) await store.put('node', ttl, { lease: await store.grantLease(ttl) })
    await pass(3_000)
    expect((await store.get('node'))?.value).toBe('5s')
    await pass(3_000)
    expect(await store.get('node')).toBeUndefined()
  }),
)

// datenlord/etcd-client#52
test(
  'a lease spares a key that was deleted and made again',
  onStore(async (store, pass) => {
    await store.put('node', 'old', { lease: await store.grantLease('1s') })
    await store.deletePrefix('no')
    await store.put('node', 'new')
    await pass(2_000)
    expect((await store.get('node'))?.value).toBe('new')
  }),
)

// etcd#9374
test(
  'a very long lease holds or is refused, and never ends at once',
  onStore(async (store, pass) => {
    await expect(store.grantLease(86_400e9)).rejects.toMatchObject({ code: 'invalid-argument' })
    const lease = await store.grantLease(2 ** 32 + 1)
    await pass(5_000)
    await store.put('record', 1, { lease })
    expect(await store.get('record')).toMatchObject({ lease })
  }),
)

// etcd#10681
test(
  'after a compaction a watch brings the previous value, or a resync',
  onStore(async (store) => {
    const revision = await store.put('x', 'old')
    await store.delete('x')
    const next = () => first(store.watch('x', { fromRevision: revision + 1, previous: true }))
    await store.raw.compact(revision)
    expect(await next()).toMatchObject({ type: 'delete', previous: { value: 'old' } })
    await store.raw.compact(revision + 1)
    expect(await next()).toMatchObject({ type: 'resync', items: [] })
  }),
)

// microsoft/etcd3#51
test(
  'a watch works after the only other one was cancelled',
  onStore(async (store, pass) => {
    const stop = new AbortController()
    const cancelled = first(store.watchPrefix('a/', { signal: stop.signal }))
    await pass(10)
    stop.abort()
    expect(await cancelled).toBeUndefined()
    const change = first(store.watchPrefix('a/'))
    await pass(10)
    await store.put('a/1', 1)
    expect(await change).toMatchObject({ item: { key: 'a/1' } })
  }),
)

// microsoft/etcd3#90
test(
  'concurrent updates of a new key through several views all count',
  onStore(async (store) => {
    const counts = await Promise.all(
      Array.from({ length: 20 }, () => store.as(plainCodec).update('n', plusOne)),
    )
    expect(new Set(counts).size).toBe(20)
    expect((await store.get('n'))?.value).toBe(20)
  }),
)

// etcd#10511
test(
  'descending pages go on below their first key, wherever it lies',
  onStore(async (store) => {
    for (const key of ['a', 'k1', 'k2', 'k3', 'k4', 'z']) await store.put(key, 0)
    const page = async (from: string) =>
      (await store.list('k', { order: 'descending', from, limit: 2 })).items.map(({ key }) => key).join()
    expect(await Promise.all(['k3', 'k20', 'z', 'a'].map(page))).toEqual(['k3,k2', 'k2,k1', 'k4,k3', ''])
  }),
)

// etcd#6145
test(
  'the count of a list ignores its limit, at an old revision too',
  onStore(async (store) => {
    for (const key of ['k1', 'k2', 'k3', 'k4']) await store.put(key, 0)
    const revision = await store.put('k5', 0)
    await store.delete('k4')
    expect(await store.list('k', { limit: 2 })).toMatchObject({ count: 4, more: true })
    expect(await store.list('k', { limit: 2, revision })).toMatchObject({ count: 5, more: true })
  }),
)

// dotnet-etcd#56
test(
  'a prefix matches no later key, whatever its last character',
  onStore(async (store) => {
    const prefixes = ['x\x7f', 'x\x80', 'xÿ', 'xĀ', 'x\uffff', 'x\u{10ffff}', 'y']
    for (const prefix of prefixes) await store.put(`${prefix}/1`, 0)
    for (const prefix of prefixes) expect(await store.deletePrefix(prefix)).toBe(1)
  }),
)
