import type { CreateWorkload } from './workload.ts'

/** What the users of each block do in the simulator. */
const workloads = {
  lock: () => import('./workloads/lock.ts'),
  'read-write-lock': () => import('./workloads/read-write-lock.ts'),
  'multi-lock': () => import('./workloads/multi-lock.ts'),
  leases: () => import('./workloads/leases.ts'),
  election: () => import('./workloads/election.ts'),
  discovery: () => import('./workloads/discovery.ts'),
  cron: () => import('./workloads/cron.ts'),
  config: () => import('./workloads/config.ts'),
  ids: () => import('./workloads/ids.ts'),
  resilience: () => import('./workloads/resilience.ts'),
  bus: () => import('./workloads/bus.ts'),
  queue: () => import('./workloads/queue.ts'),
  log: () => import('./workloads/log.ts'),
  topics: () => import('./workloads/topics.ts'),
  events: () => import('./workloads/events.ts'),
  feeds: () => import('./workloads/feeds.ts'),
  streams: () => import('./workloads/streams.ts'),
  cache: () => import('./workloads/cache.ts'),
  transactions: () => import('./workloads/transactions.ts'),
  files: () => import('./workloads/files.ts'),
  compute: () => import('./workloads/compute.ts'),
  'map-reduce': () => import('./workloads/map-reduce.ts'),
  sessions: () => import('./workloads/sessions.ts'),
  actors: () => import('./workloads/actors.ts'),
  semaphore: () => import('./workloads/semaphore.ts'),
  barriers: () => import('./workloads/barriers.ts'),
  counters: () => import('./workloads/counters.ts'),
  tree: () => import('./workloads/tree.ts'),
} satisfies Readonly<Record<string, () => Promise<{ readonly createWorkload: CreateWorkload }>>>

/** What the simulator can have its users do, by the name that `althing sim` takes. */
export type RecipeName = keyof typeof workloads

export const recipeNames = Object.keys(workloads) as readonly RecipeName[]

export async function workloadOf(recipe: RecipeName): Promise<CreateWorkload> {
  return (await workloads[recipe]()).createWorkload
}
