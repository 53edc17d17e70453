import type { World } from '../../core/contracts/world.ts'
import type { LeaseStore } from '../../core/leases/renewal/renewal-runner.ts'
import { renewalThread } from '../renewal.ts'
import type { EtcdUser } from './authentication.ts'
import { EtcdCalls } from './calls.ts'
import { Endpoints, type EtcdTls } from './endpoints.ts'
import { EtcdLeases } from './etcd-leases.ts'
import { loadGrpc } from './grpc-library.ts'

/** The settings that the lease renewal thread of an etcd store gets, as `RenewalSource.engine`. */
export interface EtcdRenewalEngine {
  readonly endpoints: readonly string[]
  readonly tls?: EtcdTls
  readonly user?: EtcdUser
}

async function connectLeaseStore(world: World, engine: EtcdRenewalEngine): Promise<LeaseStore> {
  const endpoints = new Endpoints(world, await loadGrpc(), engine.endpoints, engine.tls)
  const leases = new EtcdLeases(world, new EtcdCalls(world, endpoints, { user: engine.user }))
  return {
    keepLeaseAlive: (lease, options) => leases.keepAlive(lease, options),
    keepLeasesAlive: (many, options) => leases.keepManyAlive(many, options),
  }
}

export const { renewLeases, renewalEntry } = renewalThread(import.meta.url, connectLeaseStore)
