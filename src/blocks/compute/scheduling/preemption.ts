import { noResources, plus, type Resources, shortOf, total } from '../resources.ts'
import { isActive, type Pool, type Run, type Task } from './pool.ts'
import type { Room } from './room.ts'
import type { Shares } from './shares.ts'

// Chooses the runs (attempts) to preempt so that a task fits on the worker `room`, or returns `undefined` if too few
// may be preempted. Prefers runs that are ending anyway, then the lowest priority, then the youngest, which loses the
// least work. The runs in `taken` are already being preempted for other tasks.
export function victimsFor(
  task: Task,
  room: Room,
  { pool, shares, taken }: { readonly pool: Pool; readonly shares: Shares; readonly taken: ReadonlySet<Run> },
): readonly Run[] | undefined {
  const priorityOf = (run: Run): number =>
    isActive(run) ? (pool.taskOf(run)?.priority ?? -Infinity) : -Infinity
  const runs = room.runs
    .filter((run) => !taken.has(run))
    .sort((a, b) => priorityOf(a) - priorityOf(b) || b.revision - a.revision)
  const lossByTenant = new Map<string, Resources>()
  const victims: Run[] = []
  const alreadyPreempted = room.runs.filter((run) => taken.has(run))
  const isEnough = (ended: readonly Run[]): boolean => {
    const freed = [...alreadyPreempted, ...ended].map(({ needs }) => needs)
    return shortOf(task.needs, total(freed, room.free)) === undefined
  }
  for (const run of runs) {
    if (isEnough(victims)) break
    const runningTask = isActive(run) ? pool.taskOf(run) : undefined
    if (runningTask !== undefined) {
      const loss = plus(lossByTenant.get(run.tenant) ?? noResources, run.needs)
      if (!runningTask.isPreemptible || runningTask.priority > task.priority) continue
      if (
        runningTask.priority === task.priority &&
        !shares.mayTake(task.tenant, task.needs, run.tenant, loss)
      )
        continue
      lossByTenant.set(run.tenant, loss)
    }
    victims.push(run)
  }
  if (!isEnough(victims)) return undefined
  // Spare the earlier, smaller victims that a large one has made unnecessary.
  return victims.reduceRight((kept, run) => {
    const others = kept.filter((each) => each !== run)
    return isEnough(others) ? others : kept
  }, victims)
}
