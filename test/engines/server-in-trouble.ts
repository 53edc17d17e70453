import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from 'vitest'
import type { Store } from '../../src/core/contracts/store.ts'
import { expectTruth, Follower, putNumber, within, Writer } from './fault-traffic.ts'
import { expectFullWritesToBeRefused, expectUnreadWatchToBeBounded } from './full-stream.ts'
import { TcpProxy } from './servers/tcp-proxy.ts'
import { slack } from './slack.ts'

/** A real server of an outside engine. */
export interface HarmableServer {
  readonly address: string
  kill(): Promise<void>
  restart(): Promise<void>
  /** Stands still, with all its connections. */
  pause(): Promise<void>
  resume(): void
  stop(): Promise<void>
}

interface Members {
  readonly addresses: readonly string[]
  kill(member: number): Promise<void>
  restart(member: number): Promise<void>
  pause(member: number): Promise<void>
  resume(member: number): void
  stop(): Promise<void>
}

/** The only member of a cluster. */
export function oneOf(servers: Members): HarmableServer {
  return {
    address: servers.addresses[0] as string,
    kill: () => servers.kill(0),
    restart: () => servers.restart(0),
    pause: () => servers.pause(0),
    resume: () => servers.resume(0),
    stop: () => servers.stop(),
  }
}

export interface TroubledEngine<Server extends HarmableServer> {
  start(): Promise<Server>
  open(address: string, options: { readonly timeoutMs: number }): Promise<Store>
  /** What a byte of a value takes on the wire. Absent where a client holds the whole store, and so no connection is ever full. */
  readonly wireBytesPerByte?: number
}

/** What each test finds: a server, a store behind a proxy that can break connections, and traffic on it. */
export class TroubledScene<Server extends HarmableServer> {
  server!: Server
  proxy!: TcpProxy
  store!: Store
  writer!: Writer
  follower!: Follower
  prefix = ''

  /** What is in the store, what the writer was told and what the watch was told agree. */
  expectTruth(): Promise<void> {
    return expectTruth(this.store, this.prefix, this.writer, this.follower)
  }
}

export function wait(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms))
}

/** What every outside engine must bear, each case a test of the surrounding `describe`, which adds its own on the same scene. */
export function testServerInTrouble<Server extends HarmableServer>(
  engine: TroubledEngine<Server>,
): TroubledScene<Server> {
  const scene = new TroubledScene<Server>()
  let tests = 0

  beforeAll(async () => {
    scene.server = await engine.start()
  })

  afterAll(() => scene.server?.stop())

  beforeEach(async () => {
    const prefix = `fault-${++tests}/`
    const proxy = await TcpProxy.start(scene.server.address)
    const store = await engine.open(proxy.address, { timeoutMs: 3_000 * slack })
    const follower = await Follower.start(store, prefix)
    const writer = new Writer(store, prefix)
    Object.assign(scene, { prefix, proxy, store, follower, writer })
    await writer.progress(20)
  })

  afterEach(async () => {
    scene.server.resume()
    await scene.writer.stop()
    await scene.store.close()
    await scene.proxy.close()
  })

  testConnections(scene)
  testStandstill(scene, engine)
  if (engine.wireBytesPerByte !== undefined) testBounds(scene, engine, engine.wireBytesPerByte)
  return scene
}

function testConnections(scene: TroubledScene<HarmableServer>): void {
  test('killed and started again: nothing acknowledged is lost, nothing refused is there, and the watch goes on', async () => {
    for (let round = 0; round < 3; round++) {
      await scene.server.kill()
      await scene.server.restart()
      await scene.writer.progress(10)
    }
    await scene.expectTruth()
  })

  test('connections that break off, again and again, cost nothing but time', async () => {
    const { proxy, writer, store } = scene
    // A put that follows on the last acknowledged one is with the server then, and its answer on its way back.
    proxy.delayMs = 10
    for (let round = 0; round < 10; round++) {
      await wait(13)
      proxy.drop()
      await writer.progress(5)
    }
    await scene.expectTruth()
    // Each repeat was known by its number.
    if (store.capabilities.exactlyOnce) expect(writer.unknown).toEqual([])
  })

  test('connections that are half-open are noticed, by calls and by a watch in which nothing happens', async () => {
    const { prefix, proxy, store, writer } = scene
    const idle = store.watch({ key: `${prefix}idle` })[Symbol.asyncIterator]()
    expect((await idle.next()).value).toMatchObject({ kind: 'created' })
    const quiet = idle.next()
    for (let round = 0; round < 2; round++) {
      proxy.leaveHalfOpen()
      await writer.progress(10)
    }
    await scene.expectTruth()
    await store.txn({ then: [{ op: 'put', key: `${prefix}idle`, value: new Uint8Array(1) }] })
    expect((await quiet).value).toMatchObject({ kind: 'events', events: [{ type: 'put' }] })
    await idle.return?.()
  })

  test('a subscription recovers from a connection that goes silent during its handshake', async () => {
    const { proxy, store, writer } = scene
    proxy.swallowsNext = true
    const stop = await store.broadcast?.listen(() => {}, { timeoutMs: 60_000 })
    stop?.()
    await writer.progress(5)
  })

  test('a slow server is only slow', async () => {
    const { proxy, writer } = scene
    proxy.delayMs = 50
    await writer.progress(5)
    proxy.delayMs = 0
    proxy.bytesPerSecond = 20_000
    await writer.progress(5)
    await scene.expectTruth()
    expect(writer.refused).toEqual([])
  })

  test('while nothing can be reached, calls fail in time with nothing done, and serve again by themselves', async () => {
    const { prefix, proxy, store } = scene
    proxy.refuses = true
    proxy.drop()
    await scene.writer.stop()
    // What was on its way when the connections broke may have been applied.
    await putNumber(store, `${prefix}lost/`, 1, { timeoutMs: 200 }).catch(() => undefined)
    const putting = putNumber(store, `${prefix}no/`, 1, { timeoutMs: 1_000 })
    await expect(within(1_000, putting)).rejects.toMatchObject({ code: 'unavailable', outcome: 'none' })
    proxy.refuses = false
    scene.writer = new Writer(store, `${prefix}again/`)
    await scene.writer.progress(10)
    expect((await store.range({ key: `${prefix}no/`, end: `${prefix}no0` })).count).toBe(0)
  })

  test('a lease is granted once, and kept alive, over broken connections', async () => {
    const { proxy, store } = scene
    const before = (await store.leases()).length
    const granting = Array.from({ length: 20 }, () => store.grantLease({ ttlMs: 60_000 }))
    proxy.drop()
    const grants = await Promise.all(granting)
    proxy.drop()
    expect(await store.keepLeasesAlive?.(grants.map(({ lease }) => lease))).toEqual(grants)
    expect((await store.leases()).length).toBe(before + 20)
    for (const { lease } of grants) await store.revokeLease(lease)
  })
}

function testStandstill<Server extends HarmableServer>(
  scene: TroubledScene<Server>,
  engine: TroubledEngine<Server>,
): void {
  test('a server that stands still keeps no call past its time, and goes on where it was', async () => {
    const { prefix, server, store, writer } = scene
    await server.pause()
    const granting = store.grantLease({ ttlMs: 10_000 }, { timeoutMs: 500 })
    await expect(within(500, granting)).rejects.toMatchObject({ retryable: true })
    const reading = store.range({ key: prefix }, { timeoutMs: 3_000 })
    await expect(within(3_000, reading)).rejects.toMatchObject({ retryable: true })
    server.resume()
    await writer.progress(10)
    await scene.expectTruth()
  })

  test('a store is closed at once though the server stands still, calls and all', async () => {
    const { prefix, proxy, server } = scene
    const other = await engine.open(proxy.address, { timeoutMs: 20_000 })
    await server.pause()
    const refused = Promise.all([
      expect(putNumber(other, `${prefix}closed/`, 1, {})).rejects.toMatchObject({ code: 'closed' }),
      expect(other.range({ key: prefix })).rejects.toMatchObject({ code: 'closed' }),
      expect(other.leases()).rejects.toMatchObject({ code: 'closed' }),
    ])
    await wait(200)
    await within(0, other.close())
    await within(0, refused)
  })
}

function testBounds<Server extends HarmableServer>(
  scene: TroubledScene<Server>,
  engine: TroubledEngine<Server>,
  wireBytesPerByte: number,
): void {
  test('a watcher that does not read is given no more than it may hold, and misses nothing', async () => {
    const { prefix, proxy, server, store, writer, follower } = scene
    const other = await engine.open(server.address, { timeoutMs: 5_000 })
    // Another watcher of what it writes would take it over too.
    await writer.stop()
    await follower.stop()
    await expectUnreadWatchToBeBounded(store, proxy, other, `${prefix}unread/`, wireBytesPerByte)
    await other.close()
  })

  test('writes past what may wait are refused at once, and no outcome is wrong', async () => {
    await scene.writer.stop()
    await expectFullWritesToBeRefused(scene.store, scene.server, `${scene.prefix}many/`)
  })
}
