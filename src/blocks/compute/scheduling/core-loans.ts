import { noResources, plus } from '../resources.ts'
import type { Pool, Task } from './pool.ts'
import type { Room } from './room.ts'
import type { Shares } from './shares.ts'

interface Use {
  readonly task: Task
  readonly isWaiting: boolean
}

// Lends the cores of tasks that wait for other tasks, within one round of planning. Only more deeply nested tasks may
// borrow them. Otherwise new parents would start until memory is full, and no child could start. A `Room` is one
// worker's capacity.
export class CoreLoans {
  readonly #shares: Shares
  readonly #uses = new Map<Room, Use[]>()

  constructor(pool: Pool, rooms: readonly Room[], shares: Shares) {
    this.#shares = shares
    for (const room of rooms) {
      if (room.worker.waiting === undefined) continue
      const waiting = new Set(room.worker.waiting)
      const tasks = room.runs.flatMap((run) => pool.taskOf(run) ?? [])
      const uses = tasks.map((task) => ({ task, isWaiting: waiting.has(task.id) }))
      this.#uses.set(room, uses)
    }
  }

  /** Finds a worker on whose lent cores the task can start, and counts them as borrowed. */
  borrow(task: Task): Room | undefined {
    const { depth = 0, tenant, needs } = task
    const isLessNested = (use: Use): boolean => (use.task.depth ?? 0) < depth
    for (const [room, uses] of this.#uses) {
      const lenders = uses.filter((use) => use.isWaiting && isLessNested(use))
      const cpu = coresOf(lenders)
      // Tasks that are nested as deeply as this one have already borrowed all these cores.
      if (cpu <= coresOf(uses.filter((use) => !isLessNested(use)))) continue
      if (!room.fits(task, plus(room.free, { ...noResources, cpu }))) continue
      const tenantWaits = [...this.#uses.values()]
        .flat()
        .filter((use) => use.isWaiting && use.task.tenant === tenant)
      if (!this.#shares.allows(tenant, { ...needs, cpu: needs.cpu - coresOf(tenantWaits) })) return undefined
      uses.push({ task, isWaiting: false })
      return room
    }
    return undefined
  }
}

function coresOf(uses: readonly Use[]): number {
  return uses.reduce((sum, { task }) => sum + task.needs.cpu, 0)
}
