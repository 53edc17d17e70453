import type { Pool } from './pool.ts'

/** What the scheduler reports of a long line of tasks, so that metrics and the console need not read them all. */
export interface Backlog {
  /** The scheduler's fencing token. The report of a former scheduler does not count. */
  readonly token: number
  readonly revision: number
  /** The number of waiting and running tasks at `revision`, by tenant. */
  readonly totals: readonly (readonly [tenant: string, count: number])[]
  /** The waiting tasks that matter most: instances of services, the first of each line, and the oldest. */
  readonly ids: readonly string[]
}

/** Fewer tasks are one page. */
const minTasks = 1_000
const maxInstances = 1_000
const maxOfEachKind = 50

/** `undefined` where readers must read all tasks. */
export function backlogOf(
  { tasks, lines, runs }: Pool,
  token: number,
): Omit<Backlog, 'revision'> | undefined {
  if (tasks.size <= minTasks) return undefined
  const totals = new Map<string, number>()
  const instances: string[] = []
  const all = [...lines.values()].map((line) => line.tasks)
  for (const line of all) {
    const { tenant = '', service } = line[0] ?? {}
    totals.set(tenant, (totals.get(tenant) ?? 0) + line.length)
    if (service !== undefined) for (const { id } of line) instances.push(id)
  }
  for (const { tenant } of [...runs.keys()].flatMap((id) => tasks.get(id) ?? []))
    totals.set(tenant, (totals.get(tenant) ?? 0) + 1)
  if (instances.length > maxInstances || totals.size > minTasks) return undefined
  const oldest = (perLine: number): string[] =>
    all
      .flatMap((line) => line.slice(0, perLine))
      .sort((a, b) => a.order - b.order)
      .slice(0, maxOfEachKind)
      .map(({ id }) => id)
  return {
    token,
    totals: [...totals],
    ids: [...new Set([...instances, ...oldest(1), ...oldest(maxOfEachKind)])],
  }
}
