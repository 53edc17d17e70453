import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import type { Compare, Operation, Store } from '../../src/core/contracts/store.ts'
import { LockService } from '../../src/blocks/locks/lock.ts'
import { openEtcdStore } from '../../src/engines/etcd/etcd-store.ts'
import { leavesLeasesToSuccessor, parseServerVersion } from '../../src/engines/etcd/server-version.ts'
import { NodeLogger } from '../../src/world/logger.ts'
import { createNodeWorld } from '../../src/world/node-world.ts'
import {
  EtcdServers,
  etcdUnavailable,
  installedEtcdVersion,
  quickElections,
} from '../engines/servers/etcd-servers.ts'
import { slack } from '../engines/slack.ts'
import { eventually } from '../engines/servers/server-process.ts'
import { waitTimeoutMs } from '../levels/level.ts'

const world = createNodeWorld({ dataFolder: '.', logger: new NodeLogger('error') })
const isAbsent = etcdUnavailable() !== undefined
const endsLeasesOfSuccessor =
  !isAbsent && !leavesLeasesToSuccessor(parseServerVersion(installedEtcdVersion()))
const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))

/** Renews leases ten times a second; each renewal that succeeds comes within a fraction of their time. */
class Renewals {
  readonly #store: Store
  readonly #leases: readonly number[]
  readonly #done: Promise<void>
  #isOver = false
  #renewedMs = performance.now()
  /** Longest time between two renewals that were acknowledged. */
  gapMs = 0
  ended = 0

  constructor(store: Store, leases: readonly number[]) {
    this.#store = store
    this.#leases = leases
    this.#done = this.#run()
  }

  async stop(): Promise<void> {
    this.#isOver = true
    await this.#done
  }

  async #run(): Promise<void> {
    while (!this.#isOver) {
      const sentMs = performance.now()
      const results = await this.#store.keepLeasesAlive?.(this.#leases, { timeoutMs: 10_000 }).catch(() => [])
      if (results?.length === this.#leases.length) {
        this.ended = results.filter((each) => 'code' in each && each.code === 'lease-not-found').length
        if (this.ended > 0) return
        this.gapMs = Math.max(this.gapMs, performance.now() - this.#renewedMs)
        this.#renewedMs = sentMs
      }
      await sleep(100)
    }
  }
}

describe.skipIf(isAbsent)('what an etcd of three members does not guarantee, and says so', () => {
  let servers: EtcdServers

  beforeAll(async () => {
    servers = await EtcdServers.start({ members: 3, flags: quickElections, canIsolate: true })
  })

  afterAll(async () => {
    await servers?.stop()
  })

  test.skipIf(!endsLeasesOfSuccessor)(
    'before 3.4.31 and 3.5.13 a leader that stood still ends leases that its successor has renewed, so locks refuse to start',
    async ({ skip }) => {
      const ttlMs = 3_000 * slack
      // Whether the old leader learns in time that it is none is a race, which it loses more often than not.
      for (let round = 0, shown = false; !shown; round++) {
        if (round === 10) skip('locks refused to start, but the race inside etcd did not show in ten rounds')
        const leader = await servers.leader()
        const endpoints = servers.addresses.filter((_, member) => member !== leader)
        const store = await openEtcdStore(world, { endpoints })
        expect(store.capabilities.leaseSurvivesFailover).toBe(false)
        expect(() => new LockService({ store, world })).toThrow(
          expect.objectContaining({
            code: 'missing-guarantee',
            details: { recipe: 'lock', missing: ['lease-survives-failover'] },
          }),
        )
        const grants = await Promise.all(Array.from({ length: 100 }, () => store.grantLease({ ttlMs })))
        const leases = grants.map(({ lease }) => lease)
        const renewals = new Renewals(store, leases)
        await sleep(300)
        await servers.pause(leader)
        await sleep(ttlMs + 300)
        servers.resume(leader)
        await sleep(600)
        await renewals.stop()
        shown = renewals.ended > 0 && renewals.gapMs < ttlMs
        for (const lease of leases) await store.revokeLease(lease).catch(() => undefined)
        await store.close()
      }
    },
  )

  test('what etcd carries out on some members only is not sent to it: they hold the same after every transaction that reads older revisions', async () => {
    const own = await Promise.all(
      servers.addresses.map((address) => openEtcdStore(world, { endpoints: [address] })),
    )
    const store = own[0] as Store
    const put = (key: string, value: string): Operation => ({
      op: 'put',
      key: `alike/${key}`,
      value: new TextEncoder().encode(value),
    })
    const read = (revision: number): Operation => ({ op: 'range', key: 'alike/a', revision })
    const { revision: first } = await store.txn({ then: [put('a', '1')] })
    const { revision: second } = await store.txn({ then: [put('a', '2')] })
    const { revision: last } = await store.txn({ then: [put('a', '3')] })
    await store.compact(second)
    const isThird: Compare = { target: 'modRevision', key: 'alike/a', op: '=', value: last }
    const refusals = [
      [{ then: [put('a', '4'), read(first)] }, 'compacted'],
      [{ then: [read(last + 100), put('a', '4')] }, 'future-revision'],
      [{ compare: [isThird], then: [put('a', '4'), read(first)], else: [put('b', '4')] }, 'compacted'],
    ] as const
    for (const [txn, code] of refusals)
      await expect(store.txn(txn)).rejects.toMatchObject({ code, outcome: 'none' })
    const { revision, replies } = await store.txn({
      compare: [isThird],
      then: [read(second), put('a', '5'), { op: 'range', key: 'alike/a' }, read(last)],
      else: [read(first)],
    })
    expect(revision).toBe(last + 1)
    expect(
      replies.map((reply) => (reply.op === 'range' ? new TextDecoder().decode(reply.kvs[0]?.value) : 'put')),
    ).toEqual(['2', 'put', '5', '3'])
    const other = await store.txn({ compare: [isThird], then: [read(first)], else: [put('b', '6')] })
    expect([other.succeeded, other.revision]).toEqual([false, last + 2])
    for (const member of own) {
      const { revision: seen, kvs } = await member.range({ key: 'alike/', end: 'alike0' })
      expect([seen, kvs.map((kv) => kv.modRevision)]).toEqual([last + 2, [last + 1, last + 2]])
      await member.close()
    }
  })

  test('a member that is cut off answers serializable reads with what was, and leaves linearizable ones to the others', async () => {
    const leader = await servers.leader()
    const cutOff = (leader + 1) % 3
    const others = servers.addresses.filter((_, member) => member !== cutOff)
    const there = await openEtcdStore(world, { endpoints: [servers.addresses[cutOff] as string] })
    const elsewhere = await openEtcdStore(world, { endpoints: others })
    const key = 'cut-off/k'
    const put = (text: string) =>
      elsewhere.txn(
        { then: [{ op: 'put', key, value: new TextEncoder().encode(text) }] },
        { timeoutMs: 20_000 },
      )
    const read = async (store: Store, consistency: 'linearizable' | 'serializable'): Promise<string> => {
      const { kvs } = await store.range({ key }, { consistency, timeoutMs: 2_000 })
      return new TextDecoder().decode(kvs[0]?.value)
    }
    await put('old')
    expect(await read(there, 'linearizable')).toBe('old')
    await servers.isolate(cutOff)
    // The connections of the others broke too, and with them what was on its way.
    const { revision } = await eventually('the others go on', waitTimeoutMs, () => put('new'))
    expect(await read(elsewhere, 'linearizable')).toBe('new')
    expect(await read(there, 'serializable')).toBe('old')
    await expect(read(there, 'linearizable')).rejects.toMatchObject({ retryable: true })
    servers.rejoin()
    for (;;) {
      const { revision: seen } = await there.range({ key }, { consistency: 'serializable' })
      if (seen >= revision) break
      await sleep(50)
    }
    expect(await read(there, 'serializable')).toBe('new')
    await there.close()
    await elsewhere.close()
  })
})

test.skipIf(isAbsent)('the leases of an etcd of one member are safe, whatever its version', async () => {
  const servers = await EtcdServers.start({ members: 1, flags: quickElections })
  const store = await openEtcdStore(world, { endpoints: servers.addresses })
  expect(store.capabilities.leaseSurvivesFailover).toBe(true)
  await store.close()
  await servers.stop()
})
