import type { CallOptions, LeaseId } from '../../core/contracts/store.ts'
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
  const renew = <T>(
    body: LeaseId | readonly LeaseId[],
    decode: (bytes: Uint8Array) => T,
    options: CallOptions,
  ) => {
    const timeoutMs = options.timeoutMs ?? defaultTimeoutMs
    return callCluster(world, pool, {
      method: methods.keepLeaseAlive,
      body,
      isMutation: false,
      decode,
      options,
      timeoutMs,
    })
  }
  return {
    keepLeaseAlive: (lease, options) => renew(lease, () => {}, options),
    keepLeasesAlive: (leases, options) => renew(leases, decodeRenewals, options),
  }
}

export const { renewLeases, renewalEntry } = renewalThread(import.meta.url, connectLeaseStore)
