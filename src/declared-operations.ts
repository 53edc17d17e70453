import type { BlockName } from './blocks.ts'
import type { BlockOperations } from './coordination/operation.ts'

/** What can be asked for and is no block of a store. */
type OtherName = 'service' | 'alerts' | 'gateway' | 'traces' | 'figures' | 'logs'

/** From these follow HTTP routes, commands and the console's client. */
export const operationLoaders = {
  locks: () => import('./coordination/locks/lock-operations.ts'),
  elections: () => import('./coordination/election/election-operations.ts'),
  cron: () => import('./coordination/cron/cron-operations.ts'),
  config: () => import('./coordination/config/config-operations.ts'),
  resilience: () => import('./resilience/resilience-operations.ts'),
  bus: () => import('./messaging/bus/bus-operations.ts'),
  queues: () => import('./messaging/queues/queue-operations.ts'),
  topics: () => import('./messaging/topics/topic-operations.ts'),
  streams: () => import('./streams/stream-operations.ts'),
  shards: () => import('./shards/shard-operations.ts'),
  caches: () => import('./cache/cache-operations.ts'),
  transactions: () => import('./transactions/transaction-operations.ts'),
  files: () => import('./files/file-operations.ts'),
  compute: () => import('./compute/compute-operations.ts'),
  sessions: () => import('./traffic/sessions/session-operations.ts'),
  actors: () => import('./actors/actor-operations.ts'),
  semaphores: () => import('./coordination/semaphores/semaphore-operations.ts'),
  service: () => import('./coordination/discovery/service-operations.ts'),
  alerts: () => import('./node/observe/alerts/alert-operations.ts'),
  gateway: () => import('./node/gateway/gateway-operations.ts'),
  traces: () => import('./node/observe/traces/trace-operations.ts'),
  figures: () => import('./node/observe/figures/figure-operations.ts'),
  logs: () => import('./node/observe/logs/log-operations.ts'),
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
