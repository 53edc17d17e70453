// One worker loses the store, while another on a second machine keeps it.
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import { PostgresServer, postgresUnavailable } from '../../engines/servers/postgres-server.ts'
import { RedisServer, redisUnavailable, syncsAlways } from '../../engines/servers/redis-server.ts'
import { TcpProxy } from '../../engines/servers/tcp-proxy.ts'
import { type Child, fixture, killAllChildren } from '../support/child.ts'
import { inContainer, lacksContainers } from '../support/container.ts'
import { eventually, pause } from '../support/eventually.ts'

interface Line {
  readonly who: 'holder' | 'other'
  readonly event: string
  readonly work: string
  readonly atMs: number
}

interface Fault {
  readonly title: string
  /** It lasts longer than the holder's leases. */
  readonly moves?: true
  /** The holder's work goes on at `go`, and the fault is over when this resolves. */
  inject(proxy: TcpProxy, holder: Child): Promise<void>
}

const cutOff = (seconds: number): Fault['inject'] => {
  return async (proxy, holder) => {
    proxy.refuses = true
    proxy.drop()
    await pause(seconds * 1_000)
    holder.say('go')
    proxy.refuses = false
  }
}

const faults: readonly Fault[] = [
  { title: 'a cut of 7 s', inject: cutOff(7) },
  { title: 'a cut of 15 s', inject: cutOff(15) },
  { title: 'a cut of 30 s', inject: cutOff(30) },
  { title: 'a cut of 75 s', inject: cutOff(75), moves: true },
  {
    title: 'a silence of 30 s',
    async inject(proxy, holder) {
      proxy.swallows = true
      proxy.leaveHalfOpen()
      await pause(30_000)
      proxy.swallows = false
      await pause(12_000)
      holder.say('go')
    },
  },
  {
    title: 'idle connections that close while the event loop is blocked',
    async inject(proxy, holder) {
      holder.say('20000')
      await holder.event({ event: 'blocked' })
      await pause(1_000)
      proxy.drop()
      await holder.event({ event: 'unblocked' })
      holder.say('go')
    },
  },
]

/** The work that began while another runner of it had neither finished nor been warned. */
function doubled(ledger: readonly Line[]): string[] {
  const running = new Set<string>()
  return ledger.flatMap(({ who, event, work }) => {
    const isDoubled = event === 'began' && [...running].some((each) => each.startsWith(`${work} `))
    if (event === 'began') running.add(`${work} ${who}`)
    else running.delete(`${work} ${who}`)
    return isDoubled ? [work] : []
  })
}

// These tests mostly wait.
vi.setConfig({ maxConcurrency: 12 })
afterAll(killAllChildren)

describe.concurrent.each([
  { name: 'PostgreSQL', lacks: postgresUnavailable(), start: () => PostgresServer.start(), place: 'schema' },
  { name: 'Redis', lacks: redisUnavailable(), start: () => RedisServer.start(syncsAlways), place: 'prefix' },
])('on $name', ({ lacks, start, place }) => {
  if (lacks !== undefined || lacksContainers) return test.skip(lacks ?? 'needs unshare')
  let server: PostgresServer | RedisServer
  beforeAll(async () => {
    server = await start()
    return () => server.stop()
  })

  test.for(faults)('no work has two unwarned runners after $title', async (fault, { onTestFinished }) => {
    const url = `${server.url}?${place}=case${faults.indexOf(fault)}`
    const proxy = await TcpProxy.start(server.address)
    onTestFinished(() => proxy.close())
    const holder = inContainer(fixture('status-worker'), [
      url.replace(server.address, proxy.address),
      'holder',
    ])
    onTestFinished(() => holder.kill())
    for (const work of ['pending', 'charge']) await holder.event({ event: 'began', work })
    const other = inContainer(fixture('status-worker'), [url, 'other'])
    onTestFinished(() => other.kill())
    await other.event({ event: 'ready' })
    await pause(5_000)

    await fault.inject(proxy, holder)

    const ledger = (): Line[] =>
      Object.entries({ holder, other })
        .flatMap(([who, { events }]) => events.map((each) => ({ ...each, who }) as Line))
        .sort((a, b) => a.atMs - b.atMs)
    const effects = (...works: string[]): Line[] =>
      ledger().filter(({ event, work }) => event === 'effect' && works.includes(work))
    await eventually('all work ends', () => effects('paid', 'refund').length >= 2)
    await pause(3_000)
    expect(doubled(ledger())).toEqual([])
    expect(effects('pending', 'paid').map(({ work }) => work)).toEqual(['pending', 'paid'])
    expect(effects('charge', 'refund').map(({ work }) => work)).toEqual(['charge', 'refund'])
    const runner = fault.moves ? 'other' : 'holder'
    expect(effects('pending', 'charge').map(({ who }) => who)).toEqual([runner, runner])
  })
})
