// Decides whether the current workflow task may start more work. A task is the progress that one job makes on a run.
// A task yields when it ends although the run could continue. The next task then starts at once.
import { deadlineOf, isCommit } from '../model/run-record.ts'
import type { Activity } from './activity.ts'
import type { Components } from './components.ts'
import { shiftWorkOf } from './overruns.ts'

type Deps = Pick<Components, 'journal' | 'scheduler' | 'pass'>

/** Steps that start within this time of a task's first step were started together with it. */
const togetherMs = 20

export class TaskControl {
  hasYielded = false
  /** In a choreography: the queue of the service that continues the run. */
  nextQueue: string | undefined
  readonly #deps: Deps
  readonly #isDry: boolean
  #firstStep: { readonly atMs: number; readonly takenAtMs: number } | undefined

  constructor(deps: Deps, isDry: boolean) {
    this.#deps = deps
    this.#isDry = isDry
  }

  /** The job was delivered before, and that task stored nothing. Its first steps may have run all the same. */
  get mayHaveUnstoredAttempts(): boolean {
    const { journal } = this.#deps
    return !this.#isDry && journal.job.attempt > 1 && journal.isUntouched
  }

  /** Begins the rollback if the run's timeout has passed. */
  enforceDeadline(nowMs = this.#deps.journal.world.clock.wallMs()): void {
    const { record, lifecycle } = this.#deps.journal
    if (nowMs >= deadlineOf(record)) lifecycle.rollBack('timed-out')
  }

  /** Whether another step may start. It enforces the deadline first. */
  mayContinue(): boolean {
    const { journal, scheduler } = this.#deps
    this.enforceDeadline()
    return journal.lifecycle.phase === 'running' && !this.#isDry && !scheduler.taskOver.fired
  }

  yield(): void {
    this.hasYielded = true
  }

  /** Call it between steps. Yields, and returns true, if the function must be replayed or this worker is stopping. */
  yieldIfNeeded(): boolean {
    const isNeeded = this.#deps.pass.needsReplay || this.#isWorkerStopping()
    if (isNeeded) this.yield()
    return isNeeded
  }

  /** Yields, and returns true, if the activity's next attempt would outlast a serverless call of `work()`. */
  yieldIfOutOfTime(activity: Activity, isRunning = false): boolean {
    const { record, world } = this.#deps.journal
    if (world.shifts === undefined || isCommit(record)) return false
    const takenAtMs = isRunning ? undefined : (activity.takenAtMs = this.#takenAtMs())
    const fits = world.shifts.admits(shiftWorkOf(record, activity), takenAtMs)
    if (!fits) this.yield()
    return !fits
  }

  /** Every task has to load and replay the run, so that time does not count against its first steps. */
  #takenAtMs(): number {
    const { job, world } = this.#deps.journal
    const nowMs = world.clock.monotonicMs()
    if (job.takenAtMs !== undefined) this.#firstStep = { atMs: nowMs, takenAtMs: job.takenAtMs }
    job.takenAtMs = undefined
    const first = this.#firstStep
    return first !== undefined && nowMs - first.atMs <= togetherMs ? first.takenAtMs : nowMs
  }

  /** Whether the task may stay open through a wait, so that the function goes on without a replay. */
  mayStay(): boolean {
    const { parts, record, world } = this.#deps.journal
    const { queue } = record.dispatch
    const isStopping = world.shifts?.isShortFor(queue) === true || parts.jobs.isDraining?.(queue) === true
    return !isStopping && !this.hasYielded && !this.#deps.pass.needsReplay && this.mayContinue()
  }

  #isWorkerStopping(): boolean {
    const { parts, path, record, world } = this.#deps.journal
    // The prepared participants of a commit would be left waiting.
    if (isCommit(record)) return false
    if (world.shifts?.isShortFor(record.dispatch.queue) === true) return true
    // A drain finishes the runs that a caller in this process awaits, or that no other process could take over.
    return (
      parts.jobs.isDraining?.(record.dispatch.queue) === true && !parts.awaited.has(path) && !parts.isInMemory
    )
  }

  /** Passes the run on to the service that works on this queue. The promise never settles. */
  handTo(queue: string): Promise<never> {
    this.nextQueue = queue
    return this.#deps.scheduler.halt()
  }

  cancelHandOver(): void {
    this.nextQueue = undefined
  }
}
