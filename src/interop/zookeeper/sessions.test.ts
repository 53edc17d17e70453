import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { refusal } from '../../core/contracts/errors.ts'
import type { Store } from '../../core/contracts/store.ts'
import { createNodeWorld } from '../../world/node-world.ts'
import type { EndpointFixture } from '../endpoints/endpoint-fixture.test-support.ts'
import { type CallerStore, EndpointHost } from '../endpoints/endpoint-host.ts'
import { Renewals } from './renewals.ts'
import { marginMsOf, Session } from './session.ts'
import { dial, openBed, longWait, sayWord, WireClient } from './wire-client.test-support.ts'

const expired = { timeoutMs: 0, sessionId: 0n }

/** Cuts one node off from the others, or heals that. */
function isolate(bed: EndpointFixture, index: number, isCut: boolean): void {
  const others = [1, 2, 3].filter((id) => id !== index + 1)
  bed.server(index).node.transport.block(isCut ? others : [])
}

describe('a session', () => {
  test('gets a timeout within bounds, and is a lease that outlasts it', async () => {
    const bed = await openBed()
    const hellos = [{ timeoutMs: 9_000, readOnly: undefined }, { timeoutMs: 2 ** 31 - 1 }, { timeoutMs: -5 }]
    const clients = await Promise.all(hellos.map((hello) => WireClient.open(dial(bed), hello)))
    expect(clients.map(({ welcome }) => welcome?.timeoutMs)).toEqual([9_000, 600_000, 2_000])
    expect(clients.map(({ welcome }) => welcome?.readOnly)).toEqual([undefined, false, false])
    const lease = Number(clients[1]?.welcome?.sessionId)
    expect(await bed.store.leases()).toContainEqual(expect.objectContaining({ lease, ttlMs: 602_000 }))
  })

  test('is refused as expired with a wrong password, after its end, and with a zxid of another cluster', async () => {
    const bed = await openBed()
    const client = await WireClient.open(dial(bed))
    await client.create('/mine', 1)
    const wrongs = [
      { password: new Uint8Array(16) },
      { password: null },
      { lastZxidSeen: 2 ** 40 },
      { sessionId: -7n },
    ]
    for (const wrong of wrongs)
      expect((await WireClient.open(dial(bed), { ...client.resumption, ...wrong })).welcome).toMatchObject(
        expired,
      )
    expect(await client.get('/mine')).toBe('')
    expect((await client.call('closeSession', {})).error).toBe('ok')
    await client.closed
    expect((await WireClient.open(dial(bed), client.resumption)).welcome).toMatchObject(expired)
    expect(await (await WireClient.open(dial(bed))).get('/mine')).toBe('noNode')
  })

  test('expires when its client is silent, and only after the connection is closed', async () => {
    const bed = await openBed()
    const watcher = await WireClient.open(dial(bed))
    const silent = await vi.waitFor(async () => {
      const client = await WireClient.open(dial(bed), { timeoutMs: 2_000 })
      const { body } = await client.create('/mine-', 3)
      expect(await watcher.get(body?.path ?? '/none', true)).toBe('')
      return client
    }, longWait)
    await vi.waitFor(() => expect(watcher.events.join()).toMatch(/^deleted \/mine/), longWait)
    await silent.closed
    expect((await WireClient.open(dial(bed), silent.resumption)).welcome).toMatchObject(expired)
  })

  test('gets no answer to a ping while its lease is not renewed', async () => {
    const bed = await openBed()
    const client = await WireClient.open(dial(bed))
    const want = vi.spyOn(Renewals.prototype, 'want').mockImplementation(() => {})
    onTestFinished(() => want.mockRestore())
    await sleep(marginMsOf(120_000) + 10)
    const ping = client.call('ping', {})
    await vi.waitFor(() => expect(want).toHaveBeenCalled(), longWait)
    await sayWord(bed, 'ruok')
    expect(client.heard).toEqual([])
    const [renewals, [session]] = [want.mock.contexts[0] as Renewals, want.mock.calls[0] as [Session]]
    want.mockRestore()
    renewals.want(session)
    expect((await ping).error).toBe('ok')
  })

  test('moves to another node with its ephemeral nodes, and a delayed write of the old connection is refused', async () => {
    const bed = await openBed({ nodes: 3 })
    const old = await WireClient.open(dial(bed, 0))
    const [held, release, sent] = [
      Promise.withResolvers<void>(),
      Promise.withResolvers<void>(),
      Promise.withResolvers<unknown>(),
    ]
    const take = vi.spyOn(EndpointHost.prototype, 'take')
    await old.create('/mine', 1)
    const [{ value }] = take.mock.results as [{ type: 'return'; value: CallerStore }]
    const { store } = value
    take.mockRestore()
    const txn = store.wideTxn.bind(store)
    vi.spyOn(store, 'wideTxn').mockImplementationOnce(async (request) => {
      held.resolve()
      await release.promise
      const reply = await txn(request)
      sent.resolve(reply)
      return reply
    })
    const delayed = old.set('/mine', 'old')
    await held.promise
    const moved = await WireClient.open(dial(bed, 1), old.resumption)
    expect(moved.welcome?.sessionId).toBe(old.welcome?.sessionId)
    await moved.set('/mine', 'new')
    release.resolve()
    expect((await delayed).error).toBe('sessionMoved')
    await Promise.all([old.closed, sent.promise, moved.news()])
    expect(await moved.get('/mine')).toBe('new')

    await bed.stop(1)
    await moved.closed
    const third = await vi.waitFor(async () => {
      const client = await WireClient.open(dial(bed, 2), moved.resumption)
      expect(client.welcome).toBeDefined()
      return client
    }, longWait)
    expect((await third.call('getEphemerals', { prefix: '/' })).body?.paths).toEqual(['/mine'])
  })

  test('without a quorum, loses its connection instead of an answer; read-only clients are served', async () => {
    const bed = await openBed({ nodes: 3 })
    const index = ((await bed.leader()) + 1) % 3
    const client = await WireClient.open(dial(bed, index))
    await client.create('/a')
    isolate(bed, index, true)
    expect((await client.set('/a', 'lost')).error).toBe('connectionLoss')
    await vi.waitFor(async () => expect(await sayWord(bed, 'isro', index)).toBe('ro'), longWait)
    for (const hello of [client.resumption, { readOnly: true, lastZxidSeen: client.lastZxid + 99 }])
      expect((await WireClient.open(dial(bed, index), hello)).welcome).toBeUndefined()
    const reader = await WireClient.open(dial(bed, index), { readOnly: true })
    expect(reader.welcome?.readOnly).toBe(true)
    expect([await reader.get('/a'), (await reader.create('/b')).error]).toEqual(['', 'notReadOnly'])
    isolate(bed, index, false)
    await reader.closed
  })
})

describe('renewals', () => {
  function sessionsOn(keepLeasesAlive: Store['keepLeasesAlive'], count: number) {
    const world = createNodeWorld({ dataFolder: '.' })
    const renewals = new Renewals(world, { keepLeasesAlive } as Store)
    const claim = { password: new Uint8Array(16), timeoutMs: 30_000, renewedMs: -30_000, revision: 1 }
    const sessions = Array.from(
      { length: count },
      (_, i) => new Session({ ...claim, id: BigInt(i + 1) }, renewals),
    )
    return { sessions, nowMs: () => world.clock.monotonicMs() }
  }

  test('an answer waits until the lease is known to last a whole timeout beyond it', async () => {
    const confirmed = Promise.withResolvers<void>()
    const { sessions, nowMs } = sessionsOn(() => confirmed.promise.then(() => [{ lease: 1, ttlMs: 1 }]), 1)
    const session = sessions[0] as Session
    const beforeMs = nowMs()
    expect(session.coversAnswer(beforeMs)).toBe(false)
    const afterMs = nowMs()
    await new Promise<void>((resolve) => {
      session.onChange = resolve
      setTimeout(() => confirmed.resolve(), 20)
    })
    expect(session.coversAnswer(beforeMs)).toBe(true)
    // The time counts from when the renewal was sent, not from its late confirmation.
    expect(session.coversAnswer(afterMs + marginMsOf(30_000) + 1)).toBe(false)
    expect(session.hasLapsed(afterMs + 30_001)).toBe(true)
  })

  test('go in batches, are tried again, and end the sessions whose leases are gone', async () => {
    const sizes: number[] = []
    const { sessions, nowMs } = sessionsOn(async (leases) => {
      if (sizes.push(leases.length) === 1) throw refusal('unavailable', 'no leader')
      return leases.map((lease) => (lease === 7 ? refusal('lease-not-found', 'gone') : { lease, ttlMs: 1 }))
    }, 1_500)
    const askedMs = nowMs()
    for (const session of sessions) session.coversAnswer(askedMs)
    await vi.waitFor(
      () => expect(sessions.filter((each) => each.hasLapsed(askedMs + 1))).toHaveLength(1),
      longWait,
    )
    expect(sizes).toEqual([1, 1_000, 500])
    expect(sessions[6]?.state).toBe('ended')
  })
})
