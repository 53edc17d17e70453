import { Althing, type Blobs, type Operation, openBlobs } from 'althing'
import { openLocalStore } from 'althing/engines'
import { expect } from 'vitest'
import { inMemory, pass, type Simulated, simulated } from './fixtures.test-support.ts'
import {
  atOnce,
  bytes,
  dayMs,
  type Fixture,
  inTurn,
  invalid,
  KiB,
  limit,
  MiB,
  names,
  overloaded,
  type Refusal,
  refused,
  table,
  text,
  tooLarge,
  upTo,
} from './limit.test-support.ts'

const put = (key: string, size = 0, lease = 0): Operation => ({ op: 'put', key, value: bytes(size), lease })
const puts = (count: number) => names(count).map((key) => put(key))
const isNew = { target: 'version', key: 'none', op: '=', value: 0 } as const
const unapplied = (refusal: Refusal): Refusal => ({ ...refusal, outcome: 'none' })

const store = table(inMemory, [
  limit('bytes of a key', { max: 4_096 }, unapplied(tooLarge('key')), ({ store }, n) =>
    store.put(text(n), 1),
  ),
  limit('bytes of a key', { min: 1 }, unapplied(invalid('key')), ({ store }, n) => store.put(text(n), 1)),
  limit('bytes of a value', { max: MiB }, unapplied(tooLarge('value')), ({ raw }, n) =>
    raw.txn({ then: [put('v', n)] }),
  ),
  limit('bytes of a transaction', { max: 2 * MiB }, unapplied(tooLarge('2097152')), ({ raw }, n) =>
    raw.txn({ then: [put('a', MiB), put('b', n - MiB - 2)] }),
  ),
  limit('operations of a branch', { max: 128 }, unapplied(tooLarge('then')), ({ raw }, n) =>
    raw.txn({ then: puts(n), else: puts(128) }),
  ),
  limit('comparisons', { max: 128 }, unapplied(tooLarge('compare')), ({ raw }, n) =>
    raw.txn({ compare: upTo(n).map(() => isNew) }),
  ),
  limit('ms of a lease', { min: 100 }, unapplied(invalid('ttl')), ({ store }, n) => store.grantLease(n)),
  limit('ms of a lease', { max: 365 * dayMs }, unapplied(invalid('ttl')), ({ store }, n) =>
    store.grantLease(n),
  ),
  limit('renewals in one call', { max: 1_000 }, unapplied(tooLarge('leases')), ({ raw }, n) =>
    raw.keepLeasesAlive?.(upTo(n).fill(1)),
  ),
  limit('leases', { max: 200_000, isCostly: true }, refused('no-space', '200000 leases'), ({ raw }, n) =>
    inTurn(n, () => raw.grantLease({ ttlMs: dayMs }), 1_000),
  ),
  limit('keys on a lease', { max: 10_000 }, refused('no-space', '10000 keys'), async ({ raw }, n) => {
    const { lease } = await raw.grantLease({ ttlMs: dayMs })
    const left = names(n).map((key) => put(key, 0, lease))
    while (left.length > 0) await raw.txn({ then: left.splice(0, 100) })
  }),
  limit('watchers', { max: 100_000, isCostly: true }, overloaded('100000 watchers'), ({ raw }, n) =>
    inTurn(n, () => raw.watch({ key: 'k' })[Symbol.asyncIterator]().next(), 1_000),
  ),
  limit('reads that wait', { max: 100_000, isCostly: true }, overloaded('100000 reads'), ({ raw }, n) =>
    atOnce(n, () => raw.range({ key: 'k' })),
  ),
])

const embedded = table(simulated, [
  limit('maxLeases', { max: 1_000_000 }, invalid('maxLeases'), ({ world }, n) =>
    openLocalStore({ world, bounds: { maxLeases: n } }),
  ),
  limit('maxKeysPerLease', { max: 1_000_000 }, invalid('maxKeysPerLease'), ({ world }, n) =>
    openLocalStore({ world, bounds: { maxKeysPerLease: n } }),
  ),
  limit(
    'writes that wait',
    { max: 50_000, isCostly: true },
    overloaded('50000 commands'),
    async ({ world }, n) => {
      const local = await openLocalStore({ world, directory: 'data' })
      await atOnce(n, () => local.txn({ then: [put('k')] }))
    },
  ),
  limit('free MiB that blobs leave', { min: 256 }, refused('no-space', 'delete blobs'), async (app, n) => {
    const local = await openLocalStore({ world: app.world, directory: 'data' })
    const blobs = await local.openBlobs()
    leaveFree(app, 'app', n * MiB + 4 * KiB)
    await blobs.put('a', bytes(1))
  }),
  limit('free MiB of a node that grows', { min: 256 }, refused('no-space', 'disk'), async (app, n) => {
    leaveFree(app, 'node', n * MiB + 64 * KiB)
    await pass(app.world, 30_000)
    await app.store.put('a', 1)
  }),
  limit(
    'partitions of an embedded store',
    { max: 1_000, isCostly: true },
    refused('conflict', '1000 partitions'),
    async ({ world }, n) => {
      const { topics } = new Althing(await openLocalStore({ world }), world)
      for (let left = n; left > 0; left -= 100)
        await topics.open(`t${left}`, { partitions: Math.min(100, left) }).publish(1)
    },
  ),
])

function leaveFree({ simulation }: Simulated, process: string, freeBytes: number): void {
  for (const { name, disk } of simulation.processes)
    if (name === process) disk.conditions.capacityBytes = disk.usedBytes + freeBytes
}

const blobsInMemory: Fixture<Blobs> = async (use) => {
  const blobs = await openBlobs('memory:')
  await use(blobs).finally(() => blobs.close())
}

const blobs = table(blobsInMemory, [
  limit("bytes of a blob's key", { max: 1_024 }, tooLarge('key'), (blobs, n) => blobs.put(text(n), bytes(1))),
  limit("bytes of a blob's key", { min: 1 }, invalid('key'), (blobs, n) => blobs.put(text(n), bytes(1))),
  limit("bytes of a blob's attributes", { max: 2_048 }, tooLarge('metadata'), (blobs, n) =>
    blobs.put('a', bytes(1), { metadata: { a: text(n - 1) } }),
  ),
  limit('number of a part', { max: 10_000 }, invalid('number'), async (blobs, n) =>
    blobs.putPart(await blobs.beginUpload('a'), n, bytes(1)),
  ),
  limit('blobs in a list', { max: 1_000 }, invalid('limit'), (blobs, n) => blobs.list({ limit: n })),
])

const files = table(inMemory, [
  limit("names in a file's path", { max: 32 }, invalid('32 segments'), async ({ files }, n) => {
    const path = `/${text(255)}`.repeat(n)
    await files.write(path, 'deep', { parents: true })
    expect(await files.readText(path)).toBe('deep')
  }),
  limit("characters of a file's name", { max: 255 }, invalid('255'), ({ files }, n) =>
    files.write(`/${text(n)}`, ''),
  ),
])

export const storage = [store, embedded, blobs, files]
