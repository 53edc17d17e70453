import type { BlockName } from '../blocks/list.ts'
import type { BlockOperations } from '../core/block/operation.ts'

/** What can be asked for and is no block of a store. */
type OtherName = 'service' | 'alerts' | 'gateway' | 'traces' | 'figures' | 'logs'

/** From these follow HTTP routes, commands and the console's client. */
export const operationLoaders = {
  locks: () => import('../blocks/locks/lock-operations.ts'),
  elections: () => import('../blocks/elections/election-operations.ts'),
  cron: () => import('../blocks/cron/cron-operations.ts'),
  config: () => import('../blocks/config/config-operations.ts'),
  resilience: () => import('../blocks/resilience/resilience-operations.ts'),
  bus: () => import('../blocks/bus/bus-operations.ts'),
  queues: () => import('../blocks/queues/queue-operations.ts'),
  topics: () => import('../blocks/topics/topic-operations.ts'),
  streams: () => import('../blocks/streams/stream-operations.ts'),
  shards: () => import('../blocks/shards/shard-operations.ts'),
  caches: () => import('../blocks/cache/cache-operations.ts'),
  transactions: () => import('../blocks/transactions/transaction-operations.ts'),
  files: () => import('../blocks/files/file-operations.ts'),
  compute: () => import('../blocks/compute/compute-operations.ts'),
  sessions: () => import('../blocks/sessions/session-operations.ts'),
  actors: () => import('../blocks/actors/actor-operations.ts'),
  semaphores: () => import('../blocks/semaphores/semaphore-operations.ts'),
  service: () => import('../blocks/discovery/service-operations.ts'),
  alerts: () => import('./alerts/alert-operations.ts'),
  gateway: () => import('../blocks/gateway/server/gateway-operations.ts'),
  traces: () => import('../blocks/telemetry/server/traces/trace-operations.ts'),
  figures: () => import('../blocks/telemetry/server/figures/figure-operations.ts'),
  logs: () => import('../blocks/telemetry/server/logs/log-operations.ts'),
} satisfies { readonly [Name in BlockName | OtherName]?: () => Promise<BlockOperations> }

/** What the blocks declare, by their names; only that of block `called` where there is one of this name. */
export async function declaredOperations(
  called?: string,
): Promise<readonly (readonly [name: string, operations: BlockOperations])[]> {
  const all = Object.entries<() => Promise<BlockOperations>>(operationLoaders)
  const meant = all.filter(([name]) => name === called)
  const loaded = (meant.length > 0 ? meant : all).map(async ([name, load]) => [name, await load()] as const)
  return await Promise.all(loaded)
}
