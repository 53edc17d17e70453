import { expect, test } from 'vitest'
import { openLocalStore } from '../../blocks/open-stores.ts'
import { bytesFromText } from '../../core/base/bytes.ts'
import { simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { replaceFile } from '../../core/contracts/replace-file.ts'
import type { Store } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'

const ttlMs = 10_000

async function run<T>(world: World, work: (store: Store) => Promise<T>): Promise<T> {
  const store = await openLocalStore({ world, directory: 'runs' })
  return await work(store).finally(() => store.close())
}

const grant = async (store: Store) => (await store.grantLease({ ttlMs })).lease
const list = async (store: Store) => (await store.leases()).map(({ lease }) => lease)

test('short runs end an abandoned lease after its TTL, and keep one that they renew', () =>
  simulate(async ({ world }) => {
    const [abandoned, renewed] = await run(world, (store) => Promise.all([grant(store), grant(store)]))
    const found = []
    for (const gapMs of [3 * ttlMs, ttlMs / 2, 3 * ttlMs, 3 * ttlMs]) {
      await sleep(world, gapMs)
      found.push(await run(world, (store) => store.keepLeaseAlive(renewed).then(() => list(store))))
    }
    expect(found).toEqual([[abandoned, renewed], [abandoned, renewed], [renewed], [renewed]])
  }))

test('a stored deadline ends its lease, and a damaged file ends none', () =>
  simulate(async ({ world }) => {
    const lease = await run(world, grant)
    const listWith = (text: string) =>
      replaceFile(world.disk, 'runs/inherited-leases', bytesFromText(text)).then(() => run(world, list))
    expect(await listWith('{"')).toEqual([lease])
    expect(await listWith(`{"${lease}":1}`)).toEqual([])
  }))

test('a deadline is void after a run that left the file alone', () =>
  simulate(async ({ world }) => {
    const lease = await run(world, grant)
    await run(world, list)
    const paths = ['runs/inherited-leases', 'runs/inherited-leases-term']
    const files = await Promise.all(paths.map(async (path) => [path, await world.disk.read(path)] as const))
    await run(world, (store) => store.keepLeaseAlive(lease))
    for (const [path, bytes] of files) await replaceFile(world.disk, path, bytes)
    await sleep(world, 3 * ttlMs)
    expect(await run(world, list)).toEqual([lease])
    await sleep(world, 3 * ttlMs)
    expect(await run(world, list)).toEqual([])
  }))
