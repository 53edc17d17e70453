import type { ClusterNode } from '../cluster/node/cluster-node.ts'
import type { Logger, World } from '../core/contracts/world.ts'
import type { NodeMetrics } from '../programs/metrics/node-metrics.ts'
import type { NodeServerOptions } from '../programs/node/node-server.ts'

/** What a block declares as `background`. It is called before the node opens, so that it can observe the recovery. */
export type BackgroundPlugin = (
  options: NodeServerOptions,
  world: World,
  metrics: NodeMetrics,
) => PreparedService

export interface PreparedService {
  wrapLogger?(logger: Logger): Logger
  /** A write took this long to become durable. */
  synced?(ms: number): void
  /** If it rejects, the server does not start. */
  start(node: ClusterNode, world: World): Promise<BackgroundService>
}

export interface BackgroundService {
  /** `host:port` as bound, if it answers over DNS. */
  readonly dnsAddress?: string | undefined
  /** Every part of the server has started. */
  started?(): void
  /** Called after the listeners have closed, and before the node does. */
  close(): Promise<void>
}
