// A job only says "look at this run", and the worker's answer to it is a workflow task.
import { LentSlots } from '../../../core/admission/work-wait.ts'
import { housekeepingTimers } from '../../../core/block/skipped-time.ts'
import { createDeferred, type Deferred } from '../../../core/base/deferred.ts'
import { dryStart } from '../../../core/block/dry-start.ts'
import { dryReplayOf } from './dry-replay.ts'
import { keySegment } from '../../../core/block/names.ts'
import { drainWithin, type ShutdownBudget } from '../../../core/block/shutdown-budget.ts'
import { invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import { replaces } from '../../../core/contracts/known-options.ts'
import { wholeNumber } from '../../../core/contracts/whole-number.ts'
import type { Timer, World } from '../../../core/contracts/world.ts'
import type { NamedSchemas } from '../../../core/schemas/standard-schema.ts'
import { outputNameOf, withOutput } from './run-output.ts'
import { releaseIfDue } from './delayed-start.ts'
import { storeRepeatedStart } from './repeated-start.ts'
import { isLarge } from '../model/values.ts'
import { startNextRun } from './next-run.ts'
import { RunCache } from './run-cache.ts'
import type { RunParts } from '../commits/run-parts.ts'
import { type WorkflowDefinition, WorkflowRun } from './workflow-run.ts'
import { deliverStagedSignal } from './staged-signal.ts'
import { storeStagedStart } from './staged-start.ts'
import { RefusalLog } from '../../../core/retries/refusal-wait.ts'
import { traceSuspension, traceWorkflow } from '../commits/workflow-trace.ts'
import { SharedOptions, statedIn } from './shared-options.ts'
import type { WorkflowOptions } from './workflow-options.ts'
import { firstIdOf, KeyShares, shareKeyOf } from './key-shares.ts'
import {
  type Handler,
  jobOfSignal,
  Misfit,
  type RunJob,
  signalOfJob,
  turnQueueOf,
} from '../storage/run-jobs.ts'
import type { RunCommit } from '../storage/run-store.ts'
import { Journal } from './journal.ts'
import { listUnstored } from '../commits/late-effects.ts'
import { LeftRuns } from './left-runs.ts'
import {
  deadlineOf,
  isDelayed,
  lostSteps,
  mayBeCancelled,
  placeOf,
  queuedJob,
  queueOf,
  type RunRecord,
} from '../model/run-record.ts'
import { startOf } from '../commits/run-start.ts'
import { lacksTurn, queueAgain, turnCheckPrefix } from './turns.ts'

export interface RunPlace {
  readonly name: string
  /** In a choreography. */
  readonly step?: string
  /** The workflow's current and former names. A child that was linked before a rename has the new queue. */
  readonly family?: readonly string[]
}

/** A workflow that this process has just started, and will probably drive. That needs no read, and its result no watch. */
interface Fresh {
  readonly job: string | undefined
  readonly record: RunRecord
  /** `undefined`: it did not end in its first task here. */
  readonly end: Deferred<RunRecord | undefined>
  hasBegun?: boolean
  timeout?: Timer
}

/** What this process keeps for each queue that it works on. */
interface Worker {
  readonly definition: WorkflowDefinition
  readonly shared: SharedOptions
  readonly shares: KeyShares
  readonly lent: LentSlots
}

type Code = Pick<WorkflowDefinition, 'body' | 'isChecked'>
type DefinitionOptions = WorkflowOptions &
  Pick<WorkflowDefinition, 'schema'> & { readonly signals?: NamedSchemas }

const freshMs = 100
const turnChecks = { minMs: 30_000, maxMs: 3_600_000 }
/** A run with fewer steps and signals is replayed in every task, so that code which cannot be replayed shows early. */
const resumedFrom = 50

/** This process's workers on the queues whose jobs drive workflows. */
export class RunDriver {
  readonly parts: RunParts
  /** By queue. */
  readonly #workers = new Map<string, Worker>()
  /** By path. */
  readonly #fresh = new Map<string, Fresh>()
  readonly #cache = new RunCache()
  readonly #left: LeftRuns

  constructor(parts: RunParts) {
    this.parts = parts
    this.#left = new LeftRuns(parts)
  }

  /** Returns a function that stops the worker, unless its definition has been replaced. */
  drive(
    { name, step, family = [name] }: RunPlace,
    code: Code,
    options: DefinitionOptions,
  ): () => Promise<void> {
    const { concurrency = 100, perKey } = options
    const queue = queueOf(name, step)
    const ownPaths = family.map((each) => `${keySegment('name', each)}/`)
    if (typeof code.body !== 'function') throw invalidArgument('body', code.body, 'an async function')
    if (!replaces(options) && this.#workers.has(queue)) throw alreadyDefined(name)
    const stated = statedIn(options)
    const definition = definitionOf(this.parts.world, code, options)
    const shared = this.#workers.get(queue)?.shared ?? new SharedOptions(this.parts, name)
    const { exclude: _, ...limits } = perKey ?? {}
    const shares = new KeyShares(this.parts, concurrency)
    const lent: LentSlots = new LentSlots(
      () => shares,
      () => {
        shares.lent = lent.count
        if (this.#workers.get(queue)?.lent === lent) this.#lend(queue, lent.count)
      },
    )
    const handle = async (job: RunJob): Promise<void> => {
      // The workflow `a/b` shares its queue with the step `b` of the choreography `a`.
      if (!ownPaths.some((own) => job.data.startsWith(own)))
        throw new Error(
          'the job belongs to another workflow whose name maps to the same queue, so this worker cannot run it',
        )
      const fresh = this.#fresh.get(job.data)
      job.slots = lent
      shares.running += 1
      try {
        if (fresh?.job !== job.id || fresh.hasBegun === true || job.attempt > 1)
          await this.#resume(job, queue, definition, shares)
        else await this.#begin(job, fresh, definition)
      } finally {
        shares.running -= 1
        lent.admit()
      }
    }
    const { parts } = this
    const task = withOutput(parts, options.output, handle)
    wholeNumber('concurrency', concurrency, 1, 10_000)
    shared.define(definition, stated)
    this.#work(queue, concurrency, task, shared)
    parts.jobs.takeTurns?.(parts, queue, perKey && { concurrency, perKey: limits })
    const worker = { definition, shared, shares, lent }
    this.#workers.set(queue, worker)
    if (code.isChecked) dryStart()?.defined(name, dryReplayOf(parts.world, definition))
    this.#lend(queue, 0)
    return () => this.#stop(queue, worker)
  }

  async #stop(queue: string, worker: Worker): Promise<void> {
    const { parts } = this
    if (this.#workers.get(queue) !== worker) return
    worker.shared.close()
    this.#workers.delete(queue)
    parts.jobs.takeTurns?.(parts, queue, undefined)
    const stopped = Promise.all([parts.jobs.stop?.(queue), parts.ownTasks?.drain(queue)])
    worker.lent.drain()
    await stopped
  }

  #lend(queue: string, count: number): void {
    this.parts.jobs.lend?.(queue, count)
    this.parts.ownTasks?.lend(queue, count)
  }

  #work(queue: string, concurrency: number, task: Handler<RunJob>, shared: SharedOptions): void {
    const { parts } = this
    parts.jobs.work(
      queue,
      concurrency,
      parts.ownTasks?.share(queue, concurrency, task) ?? task,
      (data, id) => {
        if ('repeats' in data) return storeRepeatedStart(parts, data, id)
        return 'signal' in data ? deliverStagedSignal(parts, data) : storeStagedStart(parts, data)
      },
      shared,
    )
  }

  /** False: its id is known. */
  async start(path: string, record: RunRecord): Promise<boolean> {
    const { runs, ownTasks } = this.parts
    const definition = this.#workers.get(record.queue)?.definition
    const commit = startOf(this.parts, path, record)
    const mayBeFresh = record.dueMs === undefined && !isLarge(record.input) && !this.#fresh.has(path)
    if (definition === undefined || !mayBeFresh) return await runs.commit(commit)
    // Only a job is certain to come again for the output, after a crash at the run's end.
    const holder = definition.outputName ? undefined : ownTasks
    if (record.turn === undefined) {
      const own = holder?.start(commit)
      const stored = own?.then((isNew) => isNew ?? runs.commit(commit)) ?? runs.commit(commit)
      return await this.#asFresh(path, record, commit, stored)
    }
    if (holder === undefined || definition.options.perKey) return await runs.commit(commit)
    // Without `perKey`, this worker would only remove the run's turn.
    const begun = { ...record, job: undefined }
    const held = startOf(this.parts, path, begun)
    const own = holder.start(held)
    return (own && (await this.#asFresh(path, begun, held, own))) ?? (await runs.commit(commit))
  }

  async #asFresh<IsNew extends boolean | undefined>(
    path: string,
    record: RunRecord,
    { wake }: RunCommit,
    stored: Promise<IsNew>,
  ): Promise<IsNew> {
    const fresh: Fresh = { job: wake?.id, record, end: createDeferred() }
    this.#fresh.set(path, fresh)
    let isNew: boolean | undefined
    try {
      return (isNew = await stored)
    } finally {
      if (!isNew) this.#endFresh(path, fresh)
      else if (fresh.hasBegun !== true)
        fresh.timeout = housekeepingTimers(this.parts.world).after(freshMs, () => this.#endFresh(path, fresh))
    }
  }

  /** Whether this process's worker for the queue is behind. A fast one has free slots all the same, until its next claim. */
  isBusy(queue: string): boolean {
    const worker = this.#workers.get(queue)
    if (worker === undefined) return false
    return worker.shares.isFull || this.parts.jobs.hasBacklog?.(queue) === true
  }

  /** Of a workflow that this process has just started. Resolves with its end, or with `undefined` if the store must be asked. */
  firstTask(path: string): Promise<RunRecord | undefined> | undefined {
    return this.#fresh.get(path)?.end.promise
  }

  /** Wraps a caller's wait for the end of a workflow, or for the reply with `replyId`. */
  async awaiting<End>(path: string, end: Promise<End>, replyId?: string): Promise<End> {
    const { awaited, jobs } = this.parts
    awaited.set(path, (awaited.get(path) ?? 0) + 1)
    try {
      return await (jobs.awaiting?.(path, end, replyId) ?? end)
    } finally {
      const callers = (awaited.get(path) ?? 1) - 1
      if (callers === 0) awaited.delete(path)
      else awaited.set(path, callers)
    }
  }

  drain(): Promise<void> {
    const drained = this.parts.jobs.drain(this.parts.ownTasks?.drain())
    for (const { lent } of this.#workers.values()) lent.drain()
    return drained
  }

  [drainWithin](budget: ShutdownBudget): Promise<void> {
    return budget.wait(this.drain(), () =>
      [...new Set([this.parts.jobs, this.parts.ownTasks].flatMap((each) => each?.running?.() ?? []))]
        .map(placeOf)
        .map(({ name, id }) => ({ block: 'workflows', name, ids: [id] })),
    )
  }

  async close(): Promise<void> {
    for (const { shared } of this.#workers.values()) shared.close()
    await this.parts.jobs.close()
    for (const { timeout } of this.#fresh.values()) timeout?.cancel()
    this.#cache.clear()
  }

  async #begin(job: RunJob, fresh: Fresh, definition: WorkflowDefinition): Promise<void> {
    const journal = new Journal(this.parts, this.parts.runs.started(job.data, fresh.record))
    fresh.hasBegun = true
    fresh.timeout?.cancel()
    try {
      journal.attach(job)
      await this.#task(new WorkflowRun(journal, definition))
    } finally {
      job.mustCount = !journal.hasWritten
      this.#endFresh(job.data, fresh, journal.ended)
    }
  }

  #endFresh(path: string, fresh: Fresh, ended?: RunRecord): void {
    if (this.#fresh.get(path) === fresh) this.#fresh.delete(path)
    fresh.end.resolve(ended)
  }

  async #resume(
    job: RunJob,
    queue: string,
    definition: WorkflowDefinition,
    shares: KeyShares,
  ): Promise<void> {
    const { runs, jobs } = this.parts
    const path = job.data
    const signalId = signalOfJob(firstIdOf(job))
    const start = await runs.beginTask(path, signalId)
    const { head, cancel } = start
    if (head === undefined && start.hasInbox) return await startNextRun(this.parts, path)
    if (head === undefined) return void this.#cache.take(path)
    const stored = head.record
    const neededVersion = stored.quirks?.neededVersion
    if (neededVersion !== undefined) return await this.#left.leave(path, neededVersion)
    if (isDelayed(stored) && cancel === undefined) {
      if (!(await releaseIfDue(this.parts, job, head))) await this.#resume(job, queue, definition, shares)
      return
    }
    const { job: interrupted, worker } = stored
    if (interrupted === queuedJob && (await this.#awaitsTurn(job, stored, definition, cancel !== undefined)))
      return
    if (interrupted === undefined && signalId !== undefined && !start.hasSignal) return
    if (lacksTurn(stored) && this.#needsTurn(stored, definition, cancel !== undefined)) {
      if (job.id.startsWith(turnCheckPrefix) || (await queueAgain(this.parts, head))) return
      return await this.#resume(job, queue, definition, shares)
    }
    const key = (interrupted ?? cancel) === undefined && shareKeyOf(stored, definition.options.perKey)
    if (key && (await shares.yields(job, queue, key, stored.priority))) return
    if (interrupted === undefined && worker && (await jobs.offers?.offerTo(worker, queue, job))) return
    const run = this.#cache.take(path)
    const isWarm = run?.definition === definition && run.length >= resumedFrom && run.mayResumeAt(head)
    const whole = isWarm ? run.journal.run : await runs.load(head, {}, run?.journal.run)
    if (whole === undefined) throw lostSteps(path)
    const journal = isWarm ? run.journal : new Journal(this.parts, whole)
    journal.attach(job, start)
    const { record } = journal
    // A parked workflow still times out. If the job is early, the task sets the timer again.
    const mayTimeOut = record.deadlineMs !== undefined && mayBeCancelled(record)
    if (record.queue === queue && (record.parked === undefined || mayTimeOut))
      await this.#task(isWarm ? run : new WorkflowRun(journal, definition), async () => {
        if (await jobs.offers?.mayOfferToAll(queue, job)) throw new Misfit()
      })
  }

  /** A run that is cancelled or has timed out needs no turn to end. */
  #needsTurn(record: RunRecord, { options }: WorkflowDefinition, isCancelled: boolean): boolean {
    return options.perKey === true && !isCancelled && this.parts.world.clock.wallMs() < deadlineOf(record)
  }

  async #awaitsTurn(
    job: RunJob,
    record: RunRecord,
    definition: WorkflowDefinition,
    isCancelled: boolean,
  ): Promise<boolean> {
    const { runs, jobs, world } = this.parts
    const { queue, turn, priority } = record
    const deadlineMs = deadlineOf(record)
    const nowMs = world.clock.wallMs()
    const { atMs } = record.run ?? record
    if (turn === undefined || job.id === turn.job) return false
    if (!this.#needsTurn(record, definition, isCancelled)) {
      await jobs.remove(turnQueueOf(queue), turn.job)
      return false
    }
    // A deploy may remove `perKey`, and with it the workers that give out turns.
    const delayMs = Math.min(deadlineMs - nowMs, turnChecks.maxMs, Math.max(turnChecks.minMs, nowMs - atMs))
    const wake = { queue, path: job.data, id: turnCheckPrefix + jobs.newId(), delayMs, priority }
    if (signalOfJob(job.id) === undefined) await runs.commit({ wake })
    return true
  }

  async #task(run: WorkflowRun, onMisfit?: () => Promise<void>): Promise<void> {
    const { journal } = run
    const { record, inbox, job } = journal
    traceWorkflow(job.data)
    try {
      await run.drive(onMisfit)
    } catch (error) {
      if (journal.isUntouched) await listUnstored(this.parts, journal).catch(() => {})
      throw error
    }
    traceSuspension(record)
    // So many signals wake the workflow once. A job that survives only looks at the record.
    for (const id of inbox.arrived.splice(0).map(jobOfSignal))
      if (id !== job.id) this.parts.jobs.remove(record.queue, id).catch(() => {})
    if (journal.isSaved && (journal.run.isLong || run.length >= resumedFrom)) this.#cache.keep(run)
  }
}

function alreadyDefined(name: string): Error {
  return refusal(
    'conflict',
    `the workflow "${name}" is already defined in this process; define it once at startup, and omit the function to get another handle, or pass replace: true if the module reloads`,
  )
}

/** {@link SharedOptions} sets its `options`. */
function definitionOf(world: World, code: Code, options: DefinitionOptions): WorkflowDefinition {
  return {
    ...code,
    options: {},
    schema: options.schema,
    signals: options.signals && new Map(Object.entries(options.signals)),
    outputName: outputNameOf(options.output),
    refusals: new RefusalLog(world),
    changedFields: new Set(),
  }
}
