import { expect, test } from 'vitest'
import { type App, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import type { Logger, Network } from '../../core/contracts/world.ts'
import { ActorService } from './actor-service.ts'
import { idsOf, openCounters, spawnHost, untilShared } from './actors.test-support.ts'

/** Records whether each dialled connection has a peer key. */
function withPeerKeys(app: App, supportsPeerKeys: boolean, keyed: boolean[] = []): App {
  const network: Network = {
    supportsPeerKeys,
    listen: (...given) => app.world.network.listen(...given),
    async connect(...given) {
      const connection = await app.world.network.connect(...given)
      keyed.push(connection.identity?.peerKeyId !== undefined)
      return connection
    },
  }
  return { ...app, world: { ...app.world, network } }
}

test.each([
  [true, true],
  [true, false],
  [false, true],
])('TLS is used when both sides have it: caller %s, host %s', (caller, host) =>
  simulate(async (app, bed) => {
    await spawnHost(bed, 'host', { change: (given) => withPeerKeys(given, host) })
    const keyed: boolean[] = []
    expect(await openCounters(withPeerKeys(app, caller, keyed)).call('a', 'add', 1)).toBe(1)
    expect(keyed).toEqual([caller && host])
  }),
)

test('two types share a fixed port, which stays open until both hosts close', () =>
  simulate(async (app, bed) => {
    const listen = 'host:7600'
    const echoes = (given: App) =>
      new ActorService(given).open('echoes', { state: {}, methods: { id: (self) => self.id } })
    const first = await spawnHost(bed, 'host', { host: { listen } })
    const second = await echoes(first.app).host({ listen })
    expect(await openCounters(app).call('a', 'add', 1)).toBe(1)
    expect(await echoes(withPeerKeys(app, false)).call('old', 'id')).toBe('old')
    await first.host.close()
    expect(await echoes(app).call('new', 'id')).toBe('new')
    await second.close()
    await expect(app.world.network.connect(listen)).rejects.toMatchObject({ code: 'unavailable' })
    await first.counters.host({ listen })
    expect(await openCounters(app).call('a', 'add', 1)).toBe(2)
  }))

test('a call survives a silently dropped connection, and counts once', () =>
  simulate(async (app, bed) => {
    await spawnHost(bed, 'host')
    const counters = openCounters(app)
    await counters.call('a', 'add', 1)
    expect(bed.simulation.network.breakConnections('app', 'host', 2_000_000)).toBe(1)
    expect(await counters.call('a', 'add', 1, { timeout: 8_000 })).toBe(2)
  }))

test('callers and other hosts report an unreachable host, with the option to set', () =>
  simulate(async (app, bed) => {
    const warnings: unknown[] = []
    const logger: Logger = {
      log: (level, _, fields) => void (level === 'warn' && warnings.push(fields?.['advice'])),
    }
    const { host } = await spawnHost(bed, 'host', { host: { advertise: '127.0.0.1:1' } })
    const counters = openCounters({ ...app, world: { ...app.world, logger } })
    await untilShared(app, [host, await counters.host()], [4, 4])
    const advice = /loopback.*'listen' or 'advertise'/
    await expect(Promise.all(idsOf(20).map((id) => counters.call(id, 'get')))).rejects.toThrow(advice)
    await sleep(app.world, 60_000)
    expect(warnings).toEqual([expect.stringMatching(advice)])
  }))
