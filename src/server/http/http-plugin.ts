import type { OperationContext } from '../../core/block/operation.ts'
import type { ReadOptions, Store } from '../../core/contracts/store.ts'
import type { Sample } from '../../core/metrics/metric-table.ts'
import type { Route } from './route.ts'
import type { OperatorCalls } from '../../cluster/operating/operator-calls.ts'
import type { OpenedStore } from '../../core/block/opened-store.ts'
import type { World } from '../../core/contracts/world.ts'
import type { MetricRegistry } from '../metrics/metric-registry.ts'
import type { ServedNode, StoreContext } from './store-context.ts'
import type { Figures } from './live/live-sample.ts'
import type { MemberClients } from './cluster/member-clients.ts'
import type { ClusterNode } from '../../cluster/node/cluster-node.ts'

/** Its store has the permissions of the node. */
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

/** Gives null if `read` rejects, and notes the problem under `name`. */
export type ReadPart = <T>(
  name: string,
  read: (options: ReadOptions & { timeoutMs: number }) => Promise<T>,
) => Promise<T | null>

/** What a block declares as `http`. */
export interface HttpPlugin {
  /** Those that do not follow from its operations. */
  routes?(http: StoreContext): readonly Route[]
  /** Additions to the desk of operations. */
  operationContext?(http: StoreContext): Partial<OperationContext>
  /** Returns the reader of its parts of each live snapshot. */
  live?(context: LiveContext): (part: ReadPart) => Promise<Partial<LiveParts>>
  /** Parts of a snapshot that depend on those of other blocks. */
  derive?(parts: Partial<LiveParts>): Promise<Partial<LiveParts>>
  /** For the console's charts. Between snapshots there are no `parts`. */
  figures?(context: LiveContext, parts?: LiveParts): Promise<Partial<Figures>>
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
