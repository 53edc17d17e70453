import type { CreateWorkload } from './workload.ts'

/** What the users of each block do in the simulator. */
const workloads = {
  lock: () => import('../../blocks/locks/sim/lock.ts'),
  'read-write-lock': () => import('../../blocks/locks/sim/read-write-lock.ts'),
  'multi-lock': () => import('../../blocks/locks/sim/multi-lock.ts'),
  leases: () => import('./workloads/leases.ts'),
  election: () => import('../../blocks/elections/sim/election.ts'),
  discovery: () => import('../../blocks/discovery/sim/discovery.ts'),
  cron: () => import('../../blocks/cron/sim/cron.ts'),
  config: () => import('../../blocks/config/sim/config.ts'),
  ids: () => import('../../blocks/ids/sim/ids.ts'),
  resilience: () => import('../../blocks/resilience/sim/resilience.ts'),
  bus: () => import('../../blocks/bus/sim/bus.ts'),
  queue: () => import('../../blocks/queues/sim/queue.ts'),
  log: () => import('../../blocks/topics/sim/log.ts'),
  topics: () => import('../../blocks/topics/sim/topics.ts'),
  events: () => import('../../blocks/topics/sim/events.ts'),
  feeds: () => import('../../blocks/topics/sim/feeds.ts'),
  streams: () => import('../../blocks/streams/sim/streams.ts'),
  cache: () => import('../../blocks/cache/sim/cache.ts'),
  transactions: () => import('../../blocks/transactions/sim/transactions.ts'),
  files: () => import('../../blocks/files/sim/files.ts'),
  compute: () => import('../../blocks/compute/sim/compute.ts'),
  'map-reduce': () => import('../../blocks/compute/sim/map-reduce.ts'),
  sessions: () => import('../../blocks/sessions/sim/sessions.ts'),
  actors: () => import('../../blocks/actors/sim/actors.ts'),
  semaphore: () => import('../../blocks/semaphores/sim/semaphore.ts'),
  barriers: () => import('../../blocks/primitives/sim/barriers.ts'),
  counters: () => import('../../blocks/primitives/sim/counters.ts'),
  tree: () => import('../../blocks/tree/sim/tree.ts'),
} satisfies Readonly<Record<string, () => Promise<{ readonly createWorkload: CreateWorkload }>>>

/** What the simulator can have its users do, by the name that `althing sim` takes. */
export type RecipeName = keyof typeof workloads

export const recipeNames = Object.keys(workloads) as readonly RecipeName[]

export async function workloadOf(recipe: RecipeName): Promise<CreateWorkload> {
  return (await workloads[recipe]()).createWorkload
}
