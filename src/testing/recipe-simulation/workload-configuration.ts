import { outlastingTtlMs } from '../../core/block/outages.ts'
import type { StoreConfiguration } from '../store-simulation/configuration.ts'
import type { FaultPlan } from '../world/fault-plan.ts'

/**
 * Where a workload runs. `local`: all clients share one process with an embedded store. `cluster`: three
 * nodes, with each client on its own machine.
 */
export type RecipeEngine = 'local' | 'cluster'

/** The parameters of a simulation run that its workload may read. */
export interface WorkloadConfiguration {
  /** Whether the workload runs on an embedded store or a cluster. */
  readonly engine: RecipeEngine
  /** The seed of the run. */
  readonly seed: number
  /** The length of the fault phase, in simulated seconds. */
  readonly seconds: number
  /** The number of store nodes. */
  readonly nodes: number
  readonly users: number
  readonly observers: number
  /** The TTL of the clients' locks and leases, in milliseconds. */
  readonly ttlMs: number
  /** The mean time for which a client holds a lock or lease, in milliseconds. */
  readonly holdMsMean: number
  /** The mean pause between a client's operations, in milliseconds. */
  readonly thinkMsMean: number
  /** The number of resources, such as locks or elections, that clients contend for. */
  readonly things: number
  /** Whether the clients in a process share one `LeaseKeeper`. */
  readonly sharesKeeper: boolean
  /** The clients' `maxOutage`, unless they have the default. */
  readonly maxOutage?: 0 | undefined
  /** The longest event-loop stall during which leases are still renewed, in milliseconds. */
  readonly maxStallMs: number
  /** The maximum drift of a client's clock, as a fraction of its rate. */
  readonly driftMax: number
  /** The largest jump of a client's wall clock, in milliseconds. */
  readonly stepMsMax: number
  /** The mean time between faults in a cluster's client processes, in milliseconds, or 0 for none. */
  readonly userFaultMsMean: number
  /** The faults to inject into the nodes or, with the `local` engine, into the single process. */
  readonly faultPlan: FaultPlan
  /** The cluster and storage settings. */
  readonly store: StoreConfiguration
}

/** Turns off the store simulation's own clients and its membership changes, so that only the workload runs. */
export const bareStore = {
  keyClients: 0,
  watchClients: 0,
  leaseClients: 0,
  lockClients: 0,
  transferMsMean: 0,
  membersMsMean: 0,
  groupsMsMean: 0,
  backupMsMean: 0,
  hasAccess: false,
  hasQuota: false,
} as const

/** The TTL that the workers of queues and workflows get. */
export function workTtlMs({ engine, maxOutage, ttlMs }: WorkloadConfiguration): number {
  const outlasts = engine === 'cluster' && maxOutage !== 0
  return outlastingTtlMs({ maxOutageMs: outlasts ? 30_000 : undefined }, ttlMs)
}
