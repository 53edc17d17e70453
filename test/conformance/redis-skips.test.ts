import * as current from 'althing'
import { describe, expect, onTestFinished, test } from 'vitest'
import type { Store, WatchBatch } from '../../src/core/contracts/store.ts'
import { createNodeWorld } from '../../src/world/node-world.ts'
import { RedisServer, redisUnavailable } from '../engines/servers/redis-server.ts'
import { importOf } from './last-release.test-support.ts'

const world = createNodeWorld({ dataFolder: '.', logger: { log: () => undefined } })
const accept = ['linearizable', 'lease-survives-failover', 'fencing'] as const
const meta = '{althing}:meta'

/** The value of `k` at a revision, or the error's code. A transaction must agree with a plain read. */
async function valueAt(store: Store, revision: number): Promise<string> {
  const reads = [
    store.range({ key: 'k', revision }),
    store.txn({ then: [{ op: 'range', key: 'k', revision }] }).then(({ replies }) => replies[0]),
  ] as ReturnType<Store['range']>[]
  const [plain, inTxn] = await Promise.all(
    reads.map((read) =>
      read.then(
        ({ kvs }) => Buffer.from(kvs[0]?.value ?? []).toString(),
        (error: current.AlthingError) => error.code,
      ),
    ),
  )
  expect(inTxn).toBe(plain)
  return plain as string
}

async function watched(store: Store, after: number, last: number): Promise<(number | WatchBatch['kind'])[]> {
  const seen: (number | 'resync')[] = []
  for await (const batch of store.watch({ key: 'k', fromRevision: after + 1 })) {
    if (batch.kind === 'resync') seen.push('resync')
    if (batch.kind === 'events')
      seen.push(...batch.events.map((event) => (event.type === 'put' ? event.kv.modRevision : 0)))
    if (batch.revision >= last) break
  }
  return seen
}

/** `k` is 0, 1 and 2 in three runs of the server. Each restart loses one further write. */
async function skippedTwice() {
  const server = await RedisServer.start({})
  onTestFinished(() => server.stop())
  const connect = (release = current) => release.open(server.url, { world, accept, timeout: '1m' })
  const [kept, lost]: [number[], number[]] = [[], []]
  for (let run = 0; run < 3; run++) {
    await using althing = await connect()
    await althing.locks.with('one', () => {})
    kept.push(await althing.store.put('k', run))
    if (run === 2) break
    await server.command('save')
    lost.push(await althing.store.put('k', 'lost'))
    await althing.close()
    await server.kill().then(() => server.restart())
  }
  /** Compacts, and waits for the purge without its grace period. */
  const purge = async (store: Store, revision: number, isDone: () => Promise<boolean>) => {
    await server.command('hset', meta, 'purgeTarget', String(revision), 'purgeSince', '0')
    await store.compact(revision)
    await expect.poll(isDone).toBe(true)
  }
  return { server, connect, purge, kept: kept as [number, number, number], lost }
}

describe.skipIf(redisUnavailable() !== undefined)('revisions that Redis has skipped', () => {
  test('leave the history readable, except for lost revisions', async () => {
    const { server, connect, purge, kept, lost } = await skippedTwice()
    await using althing = await connect()
    const { raw } = althing
    const values = (revisions: number[]) => Promise.all(revisions.map((each) => valueAt(raw, each)))
    expect(Math.min(kept[1] - kept[0], kept[2] - kept[1])).toBeGreaterThan(1e9)
    expect(await values([...kept, ...lost])).toEqual(['0', '1', '2', 'compacted', 'compacted'])
    const watches = [1, ...lost].map((after) => watched(raw, after, kept[2]))
    expect(await Promise.all(watches)).toEqual([kept, ['resync'], ['resync']])
    await purge(raw, kept[1], async () => !(await server.command('hexists', '{althing}:log', `${kept[1]}`)))
    expect(await values(kept)).toEqual(['compacted', '1', '2'])
  })

  test('leak nothing if 0.4 has purged beyond them', async ({ skip }) => {
    const { server, connect, purge, kept } = await skippedTwice()
    await using old = await connect(await importOf('5f4eb5b7', { skip }))
    const last = await old.store.put('k', 3)
    await purge(old.raw, last, async () => (await server.command('hget', meta, 'purged')) === `${last}`)
    await old.close()
    await using althing = await connect()
    expect(await valueAt(althing.raw, kept[0])).toBe('compacted')
    await purge(althing.raw, last, async () => !(await server.command('hexists', meta, 'skips')))
    expect(await server.command('hlen', '{althing}:log')).toBe(0)
    expect(await server.command('hlen', '{althing}:data')).toBe(
      await server.command('hlen', '{althing}:heads'),
    )
  })

  test('are read from a stored sample', async () => {
    const server = await RedisServer.start({})
    onTestFinished(() => server.stop())
    await using althing = await current.open(server.url, { world, accept })
    await althing.store.put('k', 0)
    const skips =
      'cmsgpack.pack({ gaps = { { 2, 9000 } }, floor = 9000, compacted = 0, purged = 0, cleared = 0 })'
    const fields = `'revision', 9000, 'compacted', 9000, 'purged', 9000, 'skips', ${skips}`
    await server.command('eval', `redis.call('HSET', KEYS[1], ${fields})`, '1', meta)
    expect(await watched(althing.raw, 1, await althing.store.put('k', 1))).toEqual([2, 9001])
  })
})
