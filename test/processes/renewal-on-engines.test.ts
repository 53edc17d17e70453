// A lock on servers of others, held by a real process whose event loop stands still, or that dies.
import { type Althing, open } from 'althing'
import type { Guarantee } from 'althing/coordination'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { EtcdServers, etcdUnavailable, quickElections } from '../engines/servers/etcd-servers.ts'
import { NatsServers, natsUnavailable } from '../engines/servers/nats-servers.ts'
import { PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { RedisServer, redisUnavailable } from '../engines/servers/redis-server.ts'
import { slack } from '../engines/slack.ts'
import { Child, fixture } from './support/child.ts'
import { eventually } from './support/eventually.ts'
import { timeout, world } from './support/node-cluster.ts'

interface Servers {
  readonly url: string
  stop(): Promise<void>
  /** Where there are several: the one that leads dies, while the loop of the holder is blocked. */
  killLeader?(): Promise<void>
}

interface EngineCase {
  readonly engine: string
  readonly unavailable: string | undefined
  readonly accept?: readonly Guarantee[]
  readonly ttlMs: number
  /** Longer than the ttl, and than the choice of a next leader takes. */
  readonly blockedMs: number
  start(): Promise<Servers>
}

const cases: readonly EngineCase[] = [
  {
    engine: 'PostgreSQL',
    unavailable: postgresUnavailable(),
    ttlMs: 5_000,
    blockedMs: 8_000,
    start: () => PostgresServer.start(),
  },
  {
    engine: 'Redis',
    unavailable: redisUnavailable(),
    ttlMs: 5_000,
    blockedMs: 8_000,
    start: () => RedisServer.start(),
  },
  {
    engine: 'etcd',
    unavailable: etcdUnavailable(),
    // Of several members before 3.4.31 and 3.5.13 a leader that stood still may end leases: here it is killed, and ends none.
    accept: ['lease-survives-failover'],
    // Room for a split vote, and for a renewal that was on its way to the dead leader.
    ttlMs: 10_000,
    blockedMs: 13_000,
    start: async () => {
      const servers = await EtcdServers.start({ members: 3, flags: quickElections })
      return {
        url: `etcd://${servers.addresses.join(',')}`,
        stop: () => servers.stop(),
        killLeader: async () => servers.kill(await servers.leader()),
      }
    },
  },
  {
    engine: 'NATS',
    unavailable: natsUnavailable(),
    ttlMs: 15_000,
    blockedMs: 20_000,
    start: async () => {
      const servers = await NatsServers.start({ members: 3 })
      return {
        url: `nats://${servers.addresses.join(',')}/locks?replicas=3&sync=always`,
        stop: () => servers.stop(),
        killLeader: async () => servers.kill(await servers.leader('ALTHING_locks')),
      }
    },
  },
]

for (const { engine, unavailable, accept = [], ttlMs, blockedMs, start } of cases) {
  // The engines wait side by side. The tests of one engine take turns, since the first kills a server.
  describe.skipIf(unavailable !== undefined).concurrent(`the holder of a lock on ${engine}`, () => {
    let servers: Servers
    let other: Althing
    const children: Child[] = []

    beforeAll(async () => {
      servers = await start()
      other = await open(servers.url, { world, timeout, accept })
    })

    afterAll(async () => {
      await other?.close()
      await Promise.all(children.map((child) => child.kill()))
      await servers?.stop()
    })

    function hold(name: string, ttlOfLockMs: number): Child {
      const args = ['lock', servers.url, name, String(ttlOfLockMs * slack), '10m', ...accept]
      const child = Child.script(fixture('right-holder'), args)
      children.push(child)
      return child
    }

    test('keeps it by the thread that renews it while its event loop is blocked, though the leader dies', {
      concurrent: false,
    }, async () => {
      const child = hold('blocked', ttlMs)
      await child.event({ event: 'held' })
      child.say(`block ${blockedMs * slack}`)
      await child.event({ event: 'blocking' })
      await servers.killLeader?.()
      let refusals = 0
      const unblocked = await eventually('the loop runs again', async () => {
        expect(await other.locks.tryAcquire('blocked')).toBeNull()
        refusals += 1
        return child.lines.find((line) => line.includes('"unblocked"'))
      })
      // A refusal waits for the next leader, which takes NATS some seconds.
      expect(refusals).toBeGreaterThan(0)
      expect(JSON.parse(unblocked)).toMatchObject({ isHeld: true, lost: false })
      child.say('write kept')
      await child.event({ event: 'written' })
    })

    test('loses it to the next when it dies', { concurrent: false }, async () => {
      const child = hold('dead', 2_000)
      const { token } = await child.event({ event: 'held' })
      await child.kill()
      const next = await other.locks.acquire('dead', { waitTimeout: '10m' })
      expect(next.token).toBeGreaterThan(token as number)
      await next.release()
    })
  })
}
