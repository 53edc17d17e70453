// The contract by which a block extends the HTTP API, and the live snapshot of the cluster that the console shows.
import type { OperationContext } from '../../core/block/operation.ts'
import type { ReadOptions, Store } from '../../core/contracts/store.ts'
import type { Sample } from '../../core/metrics/metric-table.ts'
import type { Route } from './route.ts'
import type { OperatorCalls } from '../../cluster/operating/operator-calls.ts'
import type { OpenedStore } from '../../core/block/opened-store.ts'
import type { World } from '../../core/contracts/world.ts'
import type { MetricRegistry } from '../metrics/metric-registry.ts'
import type { ServedNode, StoreContext } from './store-context.ts'
import type { LiveSample } from './live/live-sample.ts'
import type { MemberClients } from './cluster/member-clients.ts'
import type { ClusterNode } from '../../cluster/node/cluster-node.ts'

/** What a plug-in gets on a cluster node. Its store has the node's permissions. */
export interface NodeContext extends LiveContext {
  readonly node: ServedNode
  readonly members: MemberClients
}

/** What the parts of a live snapshot are read from. */
export type LiveContext = Pick<StoreContext, 'world' | 'node' | 'store' | 'services'>

/** A console that runs outside the nodes: alone, or mounted in an application. */
export interface ConsoleHost {
  readonly world: World
  readonly store: Store
  /** The store's URL, without its login and query. */
  readonly name: string
  readonly opened: OpenedStore
  /** The calls that `OperationContext.ask` reaches. */
  readonly calls: OperatorCalls
  readonly metrics: Pick<MetricRegistry, 'addCollector'>
  /** Absent if this console must not evaluate alert rules. */
  readonly samples: ((names: readonly string[]) => Promise<readonly Sample[]>) | undefined
  readonly alertsEveryMs: number | undefined
}

/** Reads one part of a live snapshot. If `read` rejects, it returns null and records the problem under `name`. */
export type ReadPart = <T>(
  name: string,
  read: (options: ReadOptions & { timeoutMs: number }) => Promise<T>,
) => Promise<T | null>

/** What a block declares as `http`. */
export interface HttpPlugin {
  /** Routes beside those that are generated from the block's operations. */
  routes?(http: StoreContext): readonly Route[]
  /** Additions to the context in which operations run. */
  operationContext?(http: StoreContext): Partial<OperationContext>
  /** Returns the reader of its parts of each live snapshot. */
  live?(context: LiveContext): (part: ReadPart) => Promise<Partial<LiveParts>>
  /** Computes the parts of a snapshot that depend on those of other blocks. */
  derive?(parts: Partial<LiveParts>): Promise<Partial<LiveParts>>
  /** Samples metrics for the console's charts. `parts` is absent between snapshots. */
  sample?(context: LiveContext, parts?: LiveParts): Promise<Partial<LiveSample>>
  /** Starts work on the metrics of this node. It is closed with the HTTP server. */
  watchMetrics?(
    samples: (names: readonly string[]) => Promise<readonly Sample[]>,
    context: NodeContext,
    options: { world: World; node: ClusterNode; clusterId: string; alertsEveryMs?: number },
  ): { close(): Promise<void> }
  /** Starts, in a console outside the nodes, the work that a node would do. It is closed with the console. */
  startInConsole?(host: ConsoleHost): Promise<{ close(): Promise<void> } | undefined>
}

/** Each block adds its fields to this interface, beside the `HttpPlugin` that reads them. */
export interface LiveParts {}
