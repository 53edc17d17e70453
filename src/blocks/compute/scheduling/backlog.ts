import type { Pool } from './pool.ts'

/** The scheduler's summary of a large backlog of tasks, so that metrics and the console need not read them all. */
export interface Backlog {
  /** The scheduler's fencing token. Readers ignore the summary of a former scheduler. */
  readonly token: number
  readonly revision: number
  /** The number of waiting and running tasks at `revision`, by tenant. */
  readonly totals: readonly (readonly [tenant: string, count: number])[]
  /** The waiting tasks that matter most: service instances, the head of each wait queue, and the oldest. */
  readonly ids: readonly string[]
}

/** Up to this many tasks fit in one page, and need no summary. */
const minTasks = 1_000
const maxInstances = 1_000
const maxOfEachKind = 50

/** Summarises the pool's tasks. Returns `undefined` if there are too few, or if the summary would be too large. */
export function backlogOf(
  { tasks, queues, runs }: Pool,
  token: number,
): Omit<Backlog, 'revision'> | undefined {
  if (tasks.size <= minTasks) return undefined
  const totals = new Map<string, number>()
  const instances: string[] = []
  const tasksByQueue = [...queues.values()].map((queue) => queue.tasks)
  for (const queue of tasksByQueue) {
    const { tenant = '', service } = queue[0] ?? {}
    totals.set(tenant, (totals.get(tenant) ?? 0) + queue.length)
    if (service !== undefined) for (const { id } of queue) instances.push(id)
  }
  for (const { tenant } of [...runs.keys()].flatMap((id) => tasks.get(id) ?? []))
    totals.set(tenant, (totals.get(tenant) ?? 0) + 1)
  if (instances.length > maxInstances || totals.size > minTasks) return undefined
  const oldest = (perQueue: number): string[] =>
    tasksByQueue
      .flatMap((queue) => queue.slice(0, perQueue))
      .sort((a, b) => a.order - b.order)
      .slice(0, maxOfEachKind)
      .map(({ id }) => id)
  return {
    token,
    totals: [...totals],
    ids: [...new Set([...instances, ...oldest(1), ...oldest(maxOfEachKind)])],
  }
}
