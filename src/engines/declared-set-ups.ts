import type { StoreCapabilities } from '../core/contracts/store.ts'
import { clusterCapabilities } from '../cluster/client/cluster-capabilities.ts'
import { etcdCapabilitiesOf } from './etcd/etcd-capabilities.ts'
import { localCapabilities } from './local/local-capabilities.ts'
import { natsCapabilities, protocolBytes } from './nats/nats-capabilities.ts'
import { capabilitiesOf as postgresCapabilities } from './postgres/server-settings.ts'
import { capabilitiesOf as redisCapabilities } from './redis/server-settings.ts'

/** One configuration of an engine, and the guarantees that it provides. */
export interface DeclaredSetUp {
  /** The engine's name, such as `etcd`. */
  readonly engine: string
  /** A description of the configuration. Empty if the engine has only one. */
  readonly setUp: string
  /** The guarantees that a store provides in this configuration. */
  readonly capabilities: StoreCapabilities
}

/** Uses the code that interprets a real server's settings, so that the result is what `open` finds there. */
function postgres(settings: { syncs?: boolean; standbys?: string; replicates?: boolean }): StoreCapabilities {
  return postgresCapabilities({
    version: 150_000,
    syncs: true,
    commit: 'on',
    standbys: '',
    isolation: 'read committed',
    standby: false,
    ...settings,
  })
}

function redis(settings: { hasReplicas?: boolean; syncsAlways?: boolean }): StoreCapabilities {
  const synced = {
    version: '7.0.0',
    mode: 'standalone',
    role: 'master',
    evictionPolicy: 'noeviction',
    keepsLog: true,
    syncsAlways: true,
    hasReplicas: false,
  }
  return redisCapabilities({ ...synced, ...settings }, { mayFailOver: false, statedSyncedAlone: false })
}

/** Assumes the servers' default `max_payload`. */
function nats(settings: { readonly syncAlways: boolean; readonly replicas: number }): StoreCapabilities {
  return natsCapabilities(1024 * 1024 - protocolBytes, settings)
}

/** The guarantees of every engine in each of its configurations, as an open store reports them. */
export const declaredSetUps: readonly DeclaredSetUp[] = [
  { engine: 'local', setUp: '`memory:`', capabilities: localCapabilities('memory') },
  { engine: 'local', setUp: '`file:`', capabilities: localCapabilities('disk') },
  { engine: 'cluster', setUp: '', capabilities: clusterCapabilities },
  { engine: 'etcd', setUp: '3.4.31, 3.5.13 or later', capabilities: etcdCapabilitiesOf([3, 5, 13], 3) },
  { engine: 'etcd', setUp: 'older, one member', capabilities: etcdCapabilitiesOf([3, 4, 0], 1) },
  { engine: 'etcd', setUp: 'older, several members', capabilities: etcdCapabilitiesOf([3, 4, 0], 3) },
  { engine: 'PostgreSQL', setUp: 'synchronous standbys', capabilities: postgres({ standbys: 'any 1 (*)' }) },
  { engine: 'PostgreSQL', setUp: 'one server', capabilities: postgres({}) },
  { engine: 'PostgreSQL', setUp: 'asynchronous standbys', capabilities: postgres({ replicates: true }) },
  { engine: 'PostgreSQL', setUp: '`fsync` off', capabilities: postgres({ syncs: false }) },
  { engine: 'Redis', setUp: 'one server, each write synced', capabilities: redis({}) },
  {
    engine: 'Redis',
    setUp: 'with a replica, Sentinel or cluster',
    capabilities: redis({ hasReplicas: true }),
  },
  { engine: 'Redis', setUp: 'not synced', capabilities: redis({ syncsAlways: false }) },
  {
    engine: 'NATS',
    setUp: 'three servers that sync always',
    capabilities: nats({ syncAlways: true, replicas: 3 }),
  },
  {
    engine: 'NATS',
    setUp: 'one server that syncs always',
    capabilities: nats({ syncAlways: true, replicas: 1 }),
  },
  {
    engine: 'NATS',
    setUp: 'not synced always (the default)',
    capabilities: nats({ syncAlways: false, replicas: 3 }),
  },
]
