// Runs a new run's first task in the process that starts it, without a job. The run is "held": it belongs to that
// process's lease until it ends or has to wait. If the lease ends first, any worker gives the run a job
// (docs/design/postgres.md#a-run-is-a-row).
import { withAnySignal } from '../../../../core/base/any-signal.ts'
import { detached } from '../../../../core/base/async-context.ts'
import { withinScope } from '../../../../core/block/call-scope.ts'
import { staleToken } from '../../../../core/block/fencing.ts'
import { inHandlerContext } from '../../../../core/block/handler-context.ts'
import { outlastingTtlMs } from '../../../../core/block/outages.ts'
import { loopFailed, reportFailure } from '../../../../core/contracts/background-failure.ts'
import { forUpkeep } from '../../../../core/contracts/beat.ts'
import { refusal } from '../../../../core/contracts/errors.ts'
import { pause, settledWithin } from '../../../../core/contracts/waiting.ts'
import type { World } from '../../../../core/contracts/world.ts'
import type { KeptLease } from '../../../../core/leases/kept-lease.ts'
import { currentTraceparent } from '../../../../core/messages/message.ts'
import { handleTraced } from '../../../../core/messages/traced-handler.ts'
import { jobScope } from '../../../queues/job-scope.ts'
import { type SealedRunStore, storedRunOf } from '../../encryption/sealed-run-store.ts'
import type { QueuedJobs } from '../keys/queued-jobs.ts'
import {
  againMs,
  type Handler,
  LeftToOthers,
  type OwnTasks,
  redeliveryPrefix,
  type RunJob,
  type Wake,
} from '../../storage/run-jobs.ts'
import type { RunLevel } from './run-level.ts'
import type { RunCommit, RunHead } from '../../storage/run-store.ts'
import { heldFence, type HeldJob, type RunTables } from '../../storage/run-tables.ts'
import { upkeepDuty } from '../../../../core/serverless/upkeep-duty.ts'

/** This process's capacity for one queue. `busy` counts its running tasks, of which `held` have no job. */
interface Worker {
  concurrency: number
  handle: Handler<RunJob>
  busy: number
  held: number
  /** The number of busy tasks that wait for a budget, and so free their slots. */
  lent: number
  /** The number of held tasks older than `slowMs`. The queue's worker claims that many jobs fewer. */
  slow: number
  /** True once a start has found no slot. The worker then leaves room for all held tasks, not just slow ones. */
  isCrowded?: boolean
  /** Claimed jobs that wait for a held task to end. */
  readonly waiting: Set<() => void>
}

interface Task {
  readonly queue: string
  readonly lost: AbortController
  done?: Promise<void> | undefined
}

/** The job that a held task replaces, with the lease that holds the run and the starter's trace. */
type HeldStart = Wake & { readonly owner: number; readonly traceparent: string | undefined }

const slowMs = 250
const recoverEveryMs = 5_000
const closeMs = 1_000

export class HeldTasks implements OwnTasks {
  readonly #world: World
  readonly #level: RunLevel
  readonly #jobs: QueuedJobs
  readonly #sealing: SealedRunStore | undefined
  readonly #workers = new Map<string, Worker>()
  /** The held tasks, by their run's path. */
  readonly #tasks = new Map<string, Task>()
  #lease: KeptLease | undefined
  #recovery: AbortController | undefined

  constructor(world: World, level: RunLevel, jobs: QueuedJobs, sealing?: SealedRunStore) {
    this.#sealing = sealing
    this.#world = world
    this.#level = level
    this.#jobs = jobs
  }

  /** Registers a queue's worker, and returns a handler that makes its jobs share the slots with held tasks. */
  share(queue: string, concurrency: number, handle: Handler<RunJob>): Handler<RunJob> {
    const settings = { concurrency, handle: inHandlerContext(this.#world, handle) }
    const idle = { busy: 0, held: 0, slow: 0, lent: 0, waiting: new Set<() => void>() }
    const worker: Worker = Object.assign(this.#workers.get(queue) ?? idle, settings)
    this.#workers.set(queue, worker)
    this.#startRecovery()
    return async (job) => {
      if (worker.held > 0 && isFull(worker)) await this.#untilFree(worker)
      else worker.busy += 1
      await handle(job).finally(() => freeSlot(worker))
    }
  }

  lend(queue: string, count: number): void {
    const worker = this.#workers.get(queue)
    if (worker !== undefined) worker.lent = count
  }

  /** Starts the run as a held task if it may run at once. With `undefined`, the caller commits it with a job. */
  start(commit: RunCommit): Promise<boolean | undefined> | undefined {
    const { tables, hasKeys } = this.#level
    const lease = this.#lease
    const { wake } = commit
    const worker = wake && this.#workers.get(wake.queue)
    if (wake === undefined || worker === undefined) return undefined
    // Only the tables can hold a run, and only once no run is left in the keys.
    if (tables === undefined || hasKeys || !lease?.isValid) return undefined
    if (isFull(worker)) {
      if (worker.held > 0) this.#reserve(wake.queue, worker, { isCrowded: true })
      return undefined
    }
    // A new run must not pass waiting ones. With one slot the order is exact, and only the queue knows it.
    const isNext = worker.concurrency > 1 && !this.#jobs.hasBacklog(wake.queue)
    if (!isNext || this.#tasks.has(wake.path) || this.#jobs.isDraining(wake.queue)) return undefined
    if (this.#sealing?.isReady === false) return undefined
    return this.#start(tables, lease, worker, this.#sealing?.sealed(commit) ?? commit, wake)
  }

  async interrupt(run: RunHead): Promise<void> {
    const { tables } = this.#level
    const owner = tables?.ownerOf(storedRunOf(run))
    if (owner !== undefined)
      await tables?.release(owner, this.#redeliveryOf(run.path, run.record.dispatch, againMs))
  }

  running(): string[] {
    return [...this.#tasks.keys()]
  }

  async drain(queue?: string): Promise<void> {
    if (queue === undefined) this.#workers.clear()
    else this.#workers.delete(queue)
    const tasks = [...this.#tasks.values()].filter((task) => queue === undefined || task.queue === queue)
    await Promise.all(tasks.map(({ done }) => done ?? Promise.resolve()))
    if (this.#workers.size === 0 && this.#tasks.size === 0) await this.#stop()
  }

  async close(): Promise<void> {
    this.#loseAll(refusal('closed', 'the worker is closed'))
    await settledWithin(this.#world, this.drain(), closeMs)
    await this.#stop()
  }

  /** Takes a slot, and commits the start. That gives a fencing token, false if refused, or `use-queue` if paused. */
  async #start(
    tables: RunTables,
    lease: KeptLease,
    worker: Worker,
    commit: RunCommit,
    wake: Wake,
  ): Promise<boolean | undefined> {
    const task: Task = { queue: wake.queue, lost: new AbortController() }
    const traceparent = currentTraceparent()
    this.#tasks.set(wake.path, task)
    worker.busy += 1
    worker.held += 1
    if (worker.isCrowded) this.#reserve(wake.queue, worker, { isCrowded: false })
    const starting = tables.startHeld(commit, lease.id)
    const run = async (token: Awaited<typeof starting>): Promise<void> => {
      if (token === false || token === 'use-queue') return
      const fence = heldFence(wake.path, lease.id, token)
      const isHeld = (): boolean => lease.isValid
      const job = { id: wake.id, data: wake.path, attempt: 1, fence, signal: task.lost.signal, isHeld }
      await this.#run(worker, task, job, { ...wake, owner: lease.id, traceparent })
    }
    // If the start's outcome is unknown, the recovery loop finds the run.
    task.done = detached(() =>
      starting
        .then(run, () => {})
        .finally(() => {
          this.#tasks.delete(wake.path)
          worker.held -= 1
          freeSlot(worker)
          if (worker.isCrowded) this.#reserve(wake.queue, worker, { isCrowded: worker.held > 0 })
        }),
    )
    const token = await starting
    return token === 'use-queue' ? undefined : token !== false
  }

  /** Runs a held task. Unless one of its commits has released the run, a job then takes over. */
  async #run(worker: Worker, { lost }: Task, job: HeldJob, start: HeldStart): Promise<void> {
    const { queue, priority, owner, traceparent } = start
    const world = this.#world
    const tables = this.#level.tables as RunTables
    const path = job.data
    const countSlow = (change: number): void => {
      worker.slow += change
      this.#reserve(queue, worker)
    }
    let stopWatching: (() => void) | undefined
    // Only a slow task watches for another process taking its run away, since a watch costs a request.
    const slowTimer = world.timers.after(slowMs, () => {
      countSlow(1)
      stopWatching = tables.onRelease(path, owner, () => {
        if (!job.isReleased) lost.abort(staleToken(job.fence))
      })
    })
    const { id, signal } = job
    const message = { id, header: { traceparent }, destination: queue, endMs: Infinity, signal }
    let hasFailed = false
    try {
      await handleTraced(message, () => withinScope(jobScope(message, Infinity), () => worker.handle(job)))
    } catch (error) {
      hasFailed = true
      if (!job.signal.aborted) reportFailure(world, 'a workflow was interrupted; retrying', error, { queue })
    }
    slowTimer.cancel()
    stopWatching?.()
    if (stopWatching !== undefined) countSlow(-1)
    if (job.isReleased && !hasFailed) return
    const wake = this.#redeliveryOf(path, { queue, priority }, hasFailed && !job.signal.aborted ? againMs : 0)
    // If the release fails, the recovery loop repeats it.
    await (job.isReleased ? tables.commit({ wake }) : tables.release(owner, wake)).catch(() => {})
  }

  /** The job that replaces a held task. Its first attempt counts as the second. */
  #redeliveryOf(path: string, { queue, priority }: Pick<Wake, 'queue' | 'priority'>, delayMs: number): Wake {
    return { queue, path, priority, id: redeliveryPrefix + this.#jobs.newId(), delayMs }
  }

  /** Tells the queue's worker how many slots to leave free. A job that it claims too early loses its turn. */
  #reserve(queue: string, worker: Worker, { isCrowded }: Pick<Worker, 'isCrowded'> = worker): void {
    worker.isCrowded = isCrowded
    this.#jobs.reserve(queue, isCrowded ? worker.held : worker.slow)
  }

  /** Waits for the slot of a task that ends. After `slowMs`, the job goes back to its queue instead. */
  #untilFree(worker: Worker): Promise<void> {
    return new Promise((resolve, reject) => {
      const timer = this.#world.timers.after(slowMs, () => {
        worker.waiting.delete(enter)
        reject(new LeftToOthers('its worker is busy with runs that it has started', 0))
      })
      const enter = (): void => {
        timer.cancel()
        resolve()
      }
      worker.waiting.add(enter)
    })
  }

  #startRecovery(): void {
    if (this.#recovery !== undefined) return
    const { signal } = (this.#recovery = new AbortController())
    const { shifts } = this.#world
    if (shifts === undefined) return void detached(() => this.#recoveryLoop(signal))
    // A serverless client (`shifts`) holds no run, but it may have to recover those of a worker that has died.
    const stop = shifts.add(upkeepDuty(this.#world, recoverEveryMs, (ended) => this.#recoverOnce(ended)))
    signal.addEventListener('abort', stop)
  }

  /** Keeps this process's lease, and recovers orphaned runs: regularly, and at once when a process dies. */
  async #recoveryLoop(signal: AbortSignal): Promise<void> {
    const world = this.#world
    const listeners = this.#jobs.works.keeper.holders?.listeners
    let hurry = new AbortController()
    const onDeath = (): void => hurry.abort()
    const sleep = (): Promise<void> =>
      withAnySignal([signal, hurry.signal], (either) => pause(forUpkeep(world), recoverEveryMs, either))
    listeners?.add(onDeath)
    for (let isFirst = true; !signal.aborted; await sleep(), isFirst = false)
      try {
        hurry = new AbortController()
        // While runs are in the keys, the expiry sweep checks the level, so this loop does so only once.
        const tables = isFirst || this.#level.tables ? await this.#level.refresh() : undefined
        if (tables === undefined) continue
        if (!this.#lease?.isValid) await this.#renew(signal)
        await this.#recover(tables, signal)
      } catch (error) {
        const failure = 'could not look for the workflows of stopped processes; retrying'
        await loopFailed(world, signal, failure, error)
      }
    listeners?.delete(onDeath)
  }

  async #recoverOnce(signal: AbortSignal): Promise<void> {
    const tables = await this.#level.refresh()
    if (tables !== undefined) await this.#recover(tables, signal)
  }

  async #renew(signal: AbortSignal): Promise<void> {
    const { keeper, ttlMs } = this.#jobs.works
    const lease = await keeper.keep(outlastingTtlMs(this.#world, ttlMs), { signal })
    if (signal.aborted) return await lease.release()
    this.#lease = lease
    lease.onLost((reason) => this.#lease === lease && this.#loseAll(reason))
  }

  /** Gives a job to each held run whose lease has ended, or which this process holds without running it. */
  async #recover(tables: RunTables, signal: AbortSignal): Promise<void> {
    const ownLease = this.#lease?.id
    const release = async (path: string): Promise<void> => {
      const run = this.#tasks.has(path) ? undefined : await tables.open(path)
      const owner = run && tables.ownerOf(run)
      if (run && owner !== undefined && !this.#tasks.has(path))
        await tables.release(owner, this.#redeliveryOf(run.path, run.record.dispatch, 0))
    }
    await Promise.all((await tables.heldBy(ownLease, signal)).map(release))
  }

  #loseAll(reason: unknown): void {
    for (const { lost } of this.#tasks.values()) lost.abort(reason)
  }

  async #stop(): Promise<void> {
    const lease = this.#lease
    this.#recovery?.abort()
    this.#recovery = this.#lease = undefined
    await lease?.release({ timeoutMs: closeMs }).catch(() => {})
  }
}

const isFull = ({ busy, lent, concurrency }: Worker): boolean => busy - lent >= concurrency

/** Passes an ended task's slot to the first waiting job, if any. */
function freeSlot(worker: Worker): void {
  const [enter] = worker.waiting
  if (enter === undefined) return void (worker.busy -= 1)
  worker.waiting.delete(enter)
  enter()
}
