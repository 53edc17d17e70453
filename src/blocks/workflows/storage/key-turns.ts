// Enforces a workflow's `perKey` limits. A keyed run has a job in a second queue, whose limits decide when the run
// begins. That job wakes the run, and stays active while the run counts
// (docs/design/workflow-engine.md#runs-with-a-key-take-turns).
import { errorText } from '../../../core/base/error-text.ts'
import { interrupt } from '../../../core/block/interrupt.ts'
import { reportFailure } from '../../../core/contracts/background-failure.ts'
import type { JobToAdd } from '../../../core/contracts/job-store.ts'
import { insist } from '../../../core/block/insist.ts'
import { settledWithin, untilAborted } from '../../../core/contracts/waiting.ts'
import { retryAfter } from '../../../core/retries/retry-errors.ts'
import type { JobBatcher } from '../../queues/job-batcher.ts'
import type { QueueService } from '../../queues/queue-service.ts'
import type { JobWorker } from '../../queues/worker.ts'
import { type RunJob, type TakenTurn, type TurnLimits, type TurnParts, turnQueueOf } from './run-jobs.ts'
import { queuedJob, type RunRecord } from '../model/run-record.ts'

/** Without a backoff, the job of a begun run is claimed again before any later job of its key. */
const turnQueue = { attempts: 1_000, backoff: { first: 0, max: 0 }, results: { max: 0 } }
const maxHandlers = 1_000_000
/** A claimed job reaches its handler within this time, unless its key is on hold or the worker is stopping. */
const handlerWaitMs = 250
const failureMessage = 'could not follow the workflows that have a key; retrying'

export class KeyTurns {
  readonly #parts: TurnParts
  readonly #limits: TurnLimits
  readonly #worker: JobWorker<string>
  /** The number of waiting runs. They count for their key, but not towards this process's `concurrency`. */
  #waiting = 0
  #waitingForBudget = 0
  /** In a serverless client: for each handler that only waits for its run to change, a function that rereads it. */
  readonly #rereads = new Set<() => Promise<void>>()
  /** By job id: takes the turn of a run that is about to start, and resolves with the run once that has ended here. */
  readonly #takers = new Map<string, (job: RunJob) => Promise<RunRecord | undefined>>()
  /** The keys whose turn this process has taken like that, and still holds. */
  readonly #takenKeys = new Set<string>()
  readonly #removeDuty: (() => void) | undefined

  constructor(parts: TurnParts, queues: QueueService, queue: string, limits: TurnLimits) {
    const { world } = parts
    const { concurrency, perKey } = limits
    this.#parts = parts
    this.#limits = limits
    const handler = (job: RunJob): Promise<void> =>
      this.#holdTurn(job).catch((error: unknown) => {
        if (!job.signal.aborted) reportFailure(world, failureMessage, error, { queue })
        throw retryAfter(job.signal.aborted ? 0 : '1s', errorText(error), { counts: false })
      })
    this.#worker = queues
      .open<string>(turnQueueOf(queue), { ...turnQueue, perKey })
      .process(handler, { concurrency })
    this.#worker.setWaiting(() => this.#rereads.size)
    // A serverless call of `work()` must not end before the turn of a run that has just ended is passed on.
    const look = () => Promise.all([...this.#rereads].map((read) => read())).then(() => Infinity)
    this.#removeDuty = world.shifts?.add({ look })
  }

  /** Interrupts the turns' jobs instead of draining them, since they may last for months. */
  close(): Promise<void> {
    this.#removeDuty?.()
    return this.#worker[interrupt]()
  }

  lend(count: number): void {
    this.#waitingForBudget = count
    void this.#countWaiting(0)
  }

  /** Adds a turn's job, which the worker claims in the same request if the key is free. Otherwise it is removed. */
  async takeNow(
    batcher: JobBatcher,
    { key, job: id }: NonNullable<RunRecord['dispatch']['turn']>,
    added: JobToAdd,
  ): Promise<TakenTurn | undefined> {
    // A job that is claimed in vain would count towards the rate.
    const { rate } = this.#limits.perKey
    if (rate !== undefined || this.#worker.hasBacklog || this.#takenKeys.has(key)) return undefined
    const ended = Promise.withResolvers<RunRecord | undefined>()
    const handled = Promise.withResolvers<void>()
    let taken: TakenTurn | undefined
    this.#takers.set(id, ({ fence }) => {
      taken = { fence, holdUntil: ended.resolve }
      handled.resolve()
      this.#takenKeys.add(key)
      return ended.promise.finally(() => this.#takenKeys.delete(key))
    })
    try {
      if (await batcher.addAndClaim({ ...added, id }))
        await settledWithin(this.#parts.world, handled.promise, handlerWaitMs)
    } catch (error) {
      ended.resolve(undefined)
      throw error
    } finally {
      this.#takers.delete(id)
    }
    if (taken === undefined) batcher.change({ id, ifState: ['waiting'], state: 'removed' }).catch(() => {})
    return taken
  }

  /** Handles a turn's job: wakes the queued run, and returns once the run no longer counts towards the limits. */
  async #holdTurn(job: RunJob): Promise<void> {
    const { runs, world } = this.#parts
    const take = this.#takers.get(job.id)
    if (take !== undefined && (await untilAborted(take(job), job.signal)) !== undefined) return
    const record = await this.#until(job, () => true)
    // This only adds a job, and leaves the record alone, since a worker without limits may be advancing the run.
    if (record?.dispatch.job === queuedJob) {
      const { queue, priority } = record.dispatch
      await insist(world, job.signal, () =>
        runs.commit({ wake: { queue, path: job.data, id: job.id, priority } }),
      )
    }
    const waitingRun = record && (await this.#until(job, (run) => run.dispatch.job === undefined))
    if (waitingRun === undefined || this.#limits.perKey.concurrency === undefined) return
    // The run now sleeps or awaits a signal. It keeps its key's turn until it ends, but takes no slot.
    await this.#countWaiting(1)
    await this.#until(job, () => false).finally(() => void this.#countWaiting(-1))
  }

  #countWaiting(change: number): Promise<void> {
    this.#waiting += change
    const concurrency = this.#limits.concurrency + this.#waiting + this.#waitingForBudget
    return this.#worker.setConcurrency(Math.min(maxHandlers, concurrency))
  }

  /** Waits until the run's record is as wanted. Returns `undefined` once the run has ended or given up this turn. */
  async #until(
    { id, data, signal }: RunJob,
    isWanted: (run: RunRecord) => boolean,
  ): Promise<RunRecord | undefined> {
    const { runs, world } = this.#parts
    const found = Promise.withResolvers<RunRecord | undefined>()
    const ifOfThisTurn = (record: RunRecord | undefined): RunRecord | undefined =>
      record?.dispatch.turn?.job === id ? record : undefined
    let isOver = false
    const read = async (): Promise<void> => {
      const run = ifOfThisTurn((await insist(world, signal, () => runs.open(data)))?.record)
      if (run === undefined || isWanted(run)) {
        isOver = true
        this.#rereads.delete(read)
        found.resolve(run)
      } else if (world.shifts !== undefined && !isOver && !this.#rereads.has(read)) {
        this.#rereads.add(read)
        world.shifts.changed()
      }
    }
    found.promise.catch(() => {})
    // A notification may be late, and concern an earlier run of this id. So only a read decides.
    const stop = runs.follow(data, (record) => {
      const run = ifOfThisTurn(record)
      if (run === undefined || isWanted(run)) read().catch(found.reject)
    })
    if (world.shifts !== undefined) read().catch(found.reject)
    return await untilAborted(found.promise, signal).finally(() => {
      isOver = true
      this.#rereads.delete(read)
      stop()
    })
  }
}
