import { membersOf } from '../compute-keys.ts'
import { dominantShare, noResources, plus, type Resources, total } from '../resources.ts'
import { Heap } from '../../../core/base/heap.ts'
import { CoreLoans } from './core-loans.ts'
import { type FitScore, pack, spread } from './fit-score.ts'
import { isActive, type WaitQueue, type Pool, type Run, type Task } from './pool.ts'
import { victimsFor } from './preemption.ts'
import { Room } from './room.ts'
import { Shares } from './shares.ts'

export const waitReasons = [
  'no-room',
  'retry-pause',
  'tenant-limit',
  'locality',
  'gang',
  'preempting',
] as const

export type WaitReason = (typeof waitReasons)[number]

/** Greater than any rank that `#distances` gives. */
const beyondAnyDistance = 4

export interface Start {
  readonly task: Task
  readonly worker: string
}

/** The next undecided task of a wait queue, and its position there. */
interface Turn {
  readonly queue: WaitQueue
  readonly place: number
  readonly task: Task
}

/**
 * One round of scheduling: which tasks start on which workers, and which are preempted. It is pure: the scheduler
 * carries it out, while `why` and the dry run only read it. A `Room` is one worker's capacity during the round.
 *
 * Tasks are considered by priority, then by their tenant's rank, then by age. Smaller tasks overtake one that does
 * not fit, until it has waited for `reserveAfter`.
 */
export class Plan {
  /** The tasks to start. Each entry, such as a gang, is written in one transaction. */
  readonly starts: (readonly Start[])[] = []
  readonly stops: { readonly run: Run; readonly forTask: string }[] = []
  /** Why tasks keep waiting, by shape. Tasks of one shape have the same requirements, and share a wait queue. */
  readonly waits = new Map<string, WaitReason>()
  readonly rooms: readonly Room[]
  readonly shares: Shares
  readonly #pool: Pool
  readonly #nowMs: number
  readonly #score: FitScore
  readonly #victims = new Set<Run>()
  /** Tenants at their `max` whose later tasks wait, so that an overdue one gets its turn. */
  readonly #heldTenants = new Set<string>()
  /** By job id: the hosts that the job's waiting tasks prefer. */
  #awaited: Map<string, Set<string>> | undefined

  constructor(pool: Pool, nowMs: number, score?: FitScore) {
    this.#pool = pool
    this.#nowMs = nowMs
    this.#score = score ?? { spread, pack }[pool.settings.placement]
    const rooms = new Map([...pool.workers].map(([id, worker]) => [id, new Room(id, worker)]))
    this.rooms = [...rooms.values()]
    this.shares = new Shares(pool.settings, total(this.rooms.map(({ free }) => free)))
    for (const run of pool.allRuns()) {
      const room = rooms.get(run.worker)
      room?.runs.push(run)
      room?.take(run.needs, pool.taskOf(run)?.service?.name)
      if (isActive(run)) this.shares.add(run.tenant, run.needs)
    }
    for (const room of this.rooms) room.limitToMeasured()
    this.#takeTurns(this.#lendCores())
  }

  /** Starts a speculative duplicate of a slow task on another worker, if capacity is left. */
  duplicate(task: Task, { worker }: Run): void {
    if (!this.shares.allows(task.tenant, task.needs)) return
    const otherRooms = this.rooms.filter(({ id }) => id !== worker)
    const room = this.#best(task, otherRooms)
    if (room !== undefined) this.starts.push([this.#allocate(task, room)])
  }

  /** Starts nested tasks on the cores of waiting ones, deepest first. Returns how many started from each queue. */
  #lendCores(): Map<WaitQueue, number> {
    const started = new Map<WaitQueue, number>()
    const depthOf = ({ tasks }: WaitQueue): number => tasks[0]?.depth ?? 0
    const nested = [...this.#pool.queues.values()].filter((queue) => depthOf(queue) > 0)
    const loans = new CoreLoans(this.#pool, this.rooms, this.shares)
    for (const queue of nested.sort((a, b) => depthOf(b) - depthOf(a)))
      for (const [place, task] of queue.tasks.entries()) {
        const room = task.gang === undefined && !this.#isPaused(task) ? loans.borrow(task) : undefined
        if (room === undefined) break
        this.starts.push([this.#allocate(task, room)])
        started.set(queue, place + 1)
      }
    return started
  }

  #isPaused({ retry, sinceMs }: Task): boolean {
    return retry !== undefined && this.#nowMs < sinceMs + retry.pauseMs
  }

  /** Decides on the tasks in order. Each tenant has a heap of its queues' next tasks, and tenants form a heap too. */
  #takeTurns(started: ReadonlyMap<WaitQueue, number>): void {
    const firsts = [...this.#pool.queues.values()].flatMap((queue) => {
      const place = started.get(queue) ?? 0
      const task = queue.tasks[place]
      return task === undefined ? [] : { queue, place, task }
    })
    const isBefore = ({ task: a }: Turn, { task: b }: Turn, byRank = 0): boolean =>
      (b.priority - a.priority || byRank || a.order - b.order) < 0
    const tenants = new Heap<{ readonly turns: Heap<Turn>; readonly first: Turn; readonly rank: number }>(
      (a, b) => isBefore(a.first, b.first, a.rank - b.rank),
    )
    const queueUp = (turns: Heap<Turn>): void => {
      const first = turns.pop()
      if (first !== undefined) tenants.push({ turns, first, rank: this.shares.rank(first.task.tenant) })
    }
    for (const tenantTurns of Map.groupBy(firsts, ({ task }) => task.tenant).values()) {
      const turns = new Heap<Turn>(isBefore)
      for (const turn of tenantTurns) turns.push(turn)
      queueUp(turns)
    }
    for (let next = tenants.pop(); next !== undefined; next = tenants.pop()) {
      const { queue, place, task } = next.first
      // A gang has a wait queue of its own.
      const tasks = task.gang === undefined ? [task] : queue.tasks
      const reason = this.#decide(tasks, place === 0 ? queue.sinceMs : this.#nowMs)
      if (reason !== undefined) this.waits.set(task.shape, reason)
      const triesNext = task.gang === undefined && (reason === undefined || reason === 'preempting')
      const following = triesNext ? queue.tasks[place + 1] : undefined
      if (following !== undefined) next.turns.push({ queue, place: place + 1, task: following })
      queueUp(next.turns)
    }
  }

  /** Starts a task or a whole gang, or returns why it waits. A task that finds no room may preempt or reserve. */
  #decide(tasks: readonly Task[], firstSinceMs: number): WaitReason | undefined {
    const { settings, runs } = this.#pool
    const first = tasks[0] as Task
    if (tasks.some((task) => this.#isPaused(task))) return 'retry-pause'
    if (membersOf(first.id, first).some((id) => runs.has(id))) return 'gang'
    if (this.#heldTenants.has(first.tenant)) return 'tenant-limit'
    const needs = plus(noResources, first.needs, tasks.length)
    const isOverdue = this.#nowMs - firstSinceMs >= settings.patienceMs
    if (!this.shares.allows(first.tenant, needs)) {
      if (isOverdue && this.#fitsOnceTasksEnd(first, needs)) this.#heldTenants.add(first.tenant)
      return 'tenant-limit'
    }
    const rooms = this.#allowedByLocality(first)
    const starts = this.#allocateAll(tasks, (task) =>
      this.#best(task, this.#withoutSiblingHosts(task, rooms)),
    )
    if (starts !== undefined) {
      this.starts.push(starts)
      return undefined
    }
    if (rooms !== this.rooms) return 'locality'
    if (settings.preempt && this.#preempt(tasks)) return 'preempting'
    if (isOverdue) this.#reserveFor(tasks)
    return first.gang === undefined ? 'no-room' : 'gang'
  }

  /** Whether a worker and the tenant's `max` would take the task, if only services ran. */
  #fitsOnceTasksEnd(task: Task, needs: Resources): boolean {
    const services = this.#pool
      .allRuns()
      .filter((run) => run.tenant === task.tenant && this.#pool.taskOf(run)?.service)
    const all = total([needs, ...services.map((run) => run.needs)])
    return (
      this.shares.isWithinMax(task.tenant, all) &&
      this.rooms.some((room) => room.fits(task, room.freeWhenIdle))
    )
  }

  // The workers on which a task may start now, by delay scheduling (Zaharia et al., EuroSys 2010). The choice widens
  // as the task waits. It never waits for a worker that could not take it.
  #allowedByLocality(task: Task): readonly Room[] {
    if (task.near === undefined && task.retry === undefined) return this.rooms
    const waitsElapsed =
      (this.#nowMs - task.sinceMs - (task.retry?.pauseMs ?? 0)) / this.#pool.settings.localityWaitMs
    // The task waits once for its preferred worker, and once for its zone. A wait of 0 gives NaN or Infinity.
    if (!(waitsElapsed < 2)) return this.rooms
    const distanceOf = this.#distances(task)
    const capable = this.rooms.filter((room) => room.fits(task, room.freeWhenIdle))
    const reach =
      capable.reduce((least, room) => Math.min(least, distanceOf(room)), Infinity) + Math.max(0, waitsElapsed)
    const near = capable.filter((room) => distanceOf(room) <= reach)
    return near.length === capable.length ? this.rooms : near
  }

  // Leaves out the hosts that other tasks of the same job are waiting for. In a long job every task outlasts its
  // locality wait, so without this rule few would run near their data.
  #withoutSiblingHosts({ job, near }: Task, rooms: readonly Room[]): readonly Room[] {
    if (job === undefined || near?.hosts === undefined) return rooms
    this.#awaited ??= awaitedHosts(this.#pool)
    const awaited = this.#awaited.get(job.id)
    return rooms.filter(({ worker: { host = '' } }) => near.hosts?.includes(host) || !awaited?.has(host))
  }

  /** Ranks workers for a task. 0: a preferred worker. 1: a preferred zone. 2: any other. 3: the task failed there. */
  #distances({ near, retry }: Task): (room: Room) => number {
    const isNamed = ({ id, worker }: Room): boolean => id === near?.worker || worker.name === near?.worker
    const zones = near?.zones ?? []
    const zone = near && (near.zone ?? this.rooms.find(isNamed)?.worker.zone)
    return (room) => {
      if (retry?.workers.includes(room.id) === true) return 3
      if (isNamed(room) || near?.hosts?.includes(room.worker.host ?? '') === true) return 0
      const workerZone = room.worker.zone
      return workerZone !== undefined && (workerZone === zone || zones.includes(workerZone)) ? 1 : 2
    }
  }

  /** The nearest worker that has room for the task, and among equally near ones that with the best score. */
  #best(task: Task, rooms: readonly Room[]): Room | undefined {
    const distanceOf = this.#distances(task)
    let best: { readonly room: Room; readonly distance: number; readonly score: number } | undefined
    for (const room of rooms) {
      if (!room.fits(task)) continue
      // Spread the instances of a service over workers, so that one failure takes down few of them.
      const siblings = task.service && room.services.filter((name) => name === task.service?.name).length
      const distance = distanceOf(room) + beyondAnyDistance * (siblings ?? 0)
      const score = this.#score(task.needs, room)
      if (best === undefined || (best.distance - distance || score - best.score) > 0)
        best = { room, distance, score }
    }
    return best?.room
  }

  #allocate(task: Task, room: Room): Start {
    room.take(task.needs, task.service?.name)
    this.shares.add(task.tenant, task.needs)
    return { task, worker: room.id }
  }

  /** Reserves capacity for all of these tasks, or for none. */
  #allocateAll(tasks: readonly Task[], find: (task: Task) => Room | undefined): readonly Start[] | undefined {
    const booked: [Start, Room][] = []
    for (const task of tasks) {
      const room = find(task)
      if (room === undefined) break
      booked.push([this.#allocate(task, room), room])
    }
    if (booked.length === tasks.length) return booked.map(([start]) => start)
    for (const [{ task }, room] of booked) {
      room.free = plus(room.free, task.needs)
      this.shares.add(task.tenant, task.needs, -1)
    }
    return undefined
  }

  /** Chooses runs to preempt for all of these tasks, or for none. The tasks start in a later round, once those end. */
  #preempt(tasks: readonly Task[]): boolean {
    const parts = { pool: this.#pool, shares: this.shares, taken: this.#victims }
    const chosen: Run[] = []
    const starts = this.#allocateAll(tasks, (task) => {
      const offers = this.rooms.flatMap((room) => {
        const runs = room.mismatch(task) === undefined ? victimsFor(task, room, parts) : undefined
        return runs === undefined ? [] : [{ room, runs }]
      })
      const offer = least(offers, ({ runs }) => runs.filter(isActive).length)
      if (offer === undefined) return undefined
      for (const run of offer.runs) {
        chosen.push(run)
        this.#victims.add(run)
        if (isActive(run)) this.shares.add(run.tenant, run.needs, -1)
      }
      return offer.room
    })
    const active = chosen.filter(isActive)
    if (starts !== undefined) {
      for (const run of active) this.stops.push({ run, forTask: (tasks[0] as Task).id })
      return true
    }
    // Not all of the tasks would fit, so undo the choices.
    for (const run of chosen) this.#victims.delete(run)
    for (const run of active) this.shares.add(run.tenant, run.needs)
    return false
  }

  /** Reserves capacity for these tasks on the workers closest to fitting them, so later tasks cannot use it. */
  #reserveFor(tasks: readonly Task[]): void {
    const task = tasks[0] as Task
    const counts = new Map<Room, number>()
    const remaining = (room: Room, free: Resources): Resources =>
      plus(free, task.needs, -(counts.get(room) ?? 0))
    for (const _ of tasks) {
      const capable = this.rooms.filter((room) => room.fits(task, remaining(room, room.freeWhenIdle)))
      const room = least(capable, (each) =>
        dominantShare(plus(task.needs, remaining(each, each.free), -1), each.worker.capacity),
      )
      if (room === undefined) return
      counts.set(room, (counts.get(room) ?? 0) + 1)
    }
    for (const room of counts.keys()) {
      // With only services on it, the worker lacks measured memory. No task will end there, so reserving is useless.
      if (room.runs.length === room.services.length && task.gang === undefined) continue
      room.free = remaining(room, room.free)
      room.savedFor ??= task.id
    }
  }
}

/** The hosts that each job's waiting tasks prefer. Skips failed tasks, which may back off or avoid that host. */
function awaitedHosts({ queues }: Pool): Map<string, Set<string>> {
  const awaited = new Map<string, Set<string>>()
  for (const { tasks } of queues.values()) {
    const { job, near, retry } = tasks[0] as Task
    if (job === undefined || near?.hosts === undefined || retry !== undefined) continue
    const hosts = awaited.getOrInsert(job.id, new Set())
    for (const host of near.hosts) hosts.add(host)
  }
  return awaited
}

/** The first item with the lowest cost. */
function least<Item>(items: readonly Item[], costOf: (item: Item) => number): Item | undefined {
  const costs = items.map(costOf)
  return items[costs.indexOf(costs.reduce((a, b) => Math.min(a, b), Infinity))]
}
