import type { ClusterNode } from '../cluster/node/cluster-node.ts'
import type { Logger, World } from '../core/contracts/world.ts'
import type { MetricRegistry } from './metrics/metric-registry.ts'
import type { NodeStores } from './node-stores.ts'

/** A block's service on each node. It is prepared before the node opens, so that it can observe the recovery. */
export type BackgroundPlugin = (
  options: { id: number; clusterId: string; dns?: string; checks?: NodeChecks },
  world: World,
  metrics: Pick<MetricRegistry, 'addCollector'>,
) => PreparedService

export interface PreparedService {
  wrapLogger?(logger: Logger): Logger
  /** Called with the time that a write took to become durable. */
  synced?(ms: number): void
  /** If it rejects, the server does not start. */
  start(node: ClusterNode, world: World, stores: NodeStores): Promise<BackgroundService>
}

export interface BackgroundService {
  /** `host:port` as bound, if it answers over DNS. */
  readonly dnsAddress?: string | undefined
  /** Called once every part of the server has started. */
  started?(): void
  /** Called after the listeners have closed, and before the node does. */
  close(): Promise<void>
}

// The health checks that a node may run for the cluster. `'all'` includes scripts, so anyone who may register a
// service can run programs on this machine.
export type NodeChecks = 'off' | 'network' | 'all'
