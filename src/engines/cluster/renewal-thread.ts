import type { World } from '../../core/contracts/world.ts'
import type { LeaseStore } from '../../core/leases/renewal/renewal-runner.ts'
import { defaultTimeoutMs } from '../../cluster/store/deadline.ts'
import { renewalThread } from '../renewal.ts'
import { callCluster } from '../../cluster/client/call.ts'
import { EndpointPool } from '../../cluster/client/endpoint-pool.ts'
import { decodeRenewals, type Hello, methods } from '../../cluster/client/protocol.ts'

/** The settings that the lease renewal thread of a cluster's client gets, as `RenewalSource.engine`. */
export interface RenewalEngine {
  readonly endpoints: readonly string[]
  readonly clusterId?: string
  readonly greeting?: Pick<Hello, 'group' | 'credentials' | 'region'>
}

/** Connects for renewals only. They need no session, and may be repeated on another node. */
export function connectLeaseStore(
  world: World,
  { endpoints, clusterId = '', greeting = {} }: RenewalEngine,
): LeaseStore {
  const pool = new EndpointPool({ world, endpoints, clusterId, greeting })
  return {
    keepLeaseAlive: (lease, options) =>
      callCluster<void>(world, pool, {
        method: methods.keepLeaseAlive,
        body: lease,
        isMutation: false,
        decode: () => {},
        options,
        timeoutMs: options.timeoutMs ?? defaultTimeoutMs,
      }),
    keepLeasesAlive: (leases, options) =>
      callCluster(world, pool, {
        method: methods.keepLeaseAlive,
        body: leases,
        isMutation: false,
        decode: decodeRenewals,
        options,
        timeoutMs: options.timeoutMs ?? defaultTimeoutMs,
      }),
  }
}

export const { renewLeases, renewalEntry } = renewalThread(import.meta.url, connectLeaseStore)
