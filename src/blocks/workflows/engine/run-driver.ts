// Manages this process's workflow workers: one for each defined workflow, on a queue of its own. `RunStarter` stores
// new runs, and `JobHandler` handles each job.
import { BackgroundPace } from '../../../core/admission/background-pace.ts'
import { LentSlots } from '../../../core/admission/work-wait.ts'
import { dryStart } from '../../../core/block/dry-start.ts'
import { keySegment } from '../../../core/block/names.ts'
import { drainWithin, type ShutdownBudget } from '../../../core/block/shutdown-budget.ts'
import { invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import { replaces } from '../../../core/contracts/known-options.ts'
import { wholeNumber } from '../../../core/contracts/whole-number.ts'
import type { World } from '../../../core/contracts/world.ts'
import { RefusalLog } from '../../../core/retries/refusal-wait.ts'
import type { NamedSchemas } from '../../../core/schemas/standard-schema.ts'
import type { RunCommit, RunHead } from '../storage/run-store.ts'
import type { RunParts } from '../commits/run-parts.ts'
import { placeOf, queueOf, type RunRecord } from '../model/run-record.ts'
import type { DataHandler, Handler, RunJob } from '../storage/run-jobs.ts'
import type { KeyWrites } from '../storage/store-changes.ts'
import type { WorkflowDefinition } from './definition.ts'
import { dryReplayOf } from './dry-replay.ts'
import { FreshRuns } from './fresh-runs.ts'
import { JobHandler } from './job-handler.ts'
import { KeyShares } from './key-shares.ts'
import { LeftRuns } from './left-runs.ts'
import { storeRepeatedStart } from './repeated-start.ts'
import { RunCache } from './run-cache.ts'
import { outputNameOf, withOutput } from './run-output.ts'
import { RunStarter } from './run-starter.ts'
import { SharedOptions, statedIn } from './shared-options.ts'
import { deliverStagedSignal } from './staged-signal.ts'
import { storeStagedStart } from './staged-start.ts'
import type { WorkflowOptions } from './workflow-options.ts'
import { checkedVersions } from './versions.ts'

/** Names the runs that a worker takes. */
export interface RunPlace {
  readonly name: string
  /** In a choreography, each step has its own queue and workers. */
  readonly step?: string
  /** The workflow's current and former names. A child that was linked before a rename has the new queue. */
  readonly family?: readonly string[]
}

interface Worker {
  readonly definition: WorkflowDefinition
  /** Merges the definition's options with those of other processes. */
  readonly sharedOptions: SharedOptions
  /** Counts the running tasks, in all and by key. */
  readonly shares: KeyShares
  /** Counts the tasks that wait for a resilience budget, and meanwhile leave their slots to others. */
  readonly lent: LentSlots
}

type Code = Pick<WorkflowDefinition, 'body' | 'isUserFunction'>
type DefinitionOptions = WorkflowOptions &
  Pick<WorkflowDefinition, 'schema'> & { readonly signals?: NamedSchemas }

export class RunDriver {
  readonly parts: RunParts
  readonly #workersByQueue = new Map<string, Worker>()
  /** The workers share these. */
  readonly #runs: { readonly fresh: FreshRuns; readonly cache: RunCache; readonly left: LeftRuns }
  readonly #starter: RunStarter

  constructor(parts: RunParts) {
    this.parts = {
      ...parts,
      startHere: (run, guards) => this.#startHere(run, guards),
      firstTask: (path) => this.firstTask(path),
    }
    this.#runs = { fresh: new FreshRuns(parts.world), cache: new RunCache(), left: new LeftRuns(parts) }
    this.#starter = new RunStarter(parts, this.#runs.fresh)
  }

  /** Starts a worker. Returns a function that stops it, unless its definition has been replaced meanwhile. */
  drive(place: RunPlace, code: Code, options: DefinitionOptions): () => Promise<void> {
    const { parts } = this
    const { concurrency = 100, perKey, background = false } = options
    const queue = queueOf(place.name, place.step)
    const pathPrefixes = (place.family ?? [place.name]).map((name) => `${keySegment('name', name)}/`)
    if (typeof code.body !== 'function') throw invalidArgument('body', code.body, 'an async function')
    if (!replaces(options) && this.#workersByQueue.has(queue)) throw alreadyDefined(place.name)
    if (typeof background !== 'boolean') throw invalidArgument('background', background, 'true or false')
    const stated = statedIn(options)
    const definition = definitionOf(parts.world, code, options)
    const worker = this.#newWorker(queue, place.name, definition, concurrency)
    const task = this.#handlerOf(queue, pathPrefixes, worker)
    const run = withOutput(parts, options.output, task, (job) => this.#runs.fresh.isFirst(job))
    const pace = background ? new BackgroundPace(parts.world) : undefined
    const handle: Handler<RunJob> = pace === undefined ? run : (job) => pace.run(() => run(job))
    wholeNumber('concurrency', concurrency, 1, 10_000)
    worker.sharedOptions.define(definition, stated)
    const handleWithinLimit = parts.ownTasks?.share(queue, concurrency, handle) ?? handle
    parts.jobs.work(queue, concurrency, handleWithinLimit, this.#handleData, worker.sharedOptions)
    const { exclude: _, ...keyLimits } = perKey ?? {}
    parts.jobs.takeTurns?.(parts, queue, perKey && { concurrency, perKey: keyLimits })
    this.#workersByQueue.set(queue, worker)
    if (code.isUserFunction) dryStart()?.defined(place.name, dryReplayOf(parts.world, definition))
    this.#setLentSlots(queue, 0)
    return () => this.#stop(queue, worker)
  }

  #newWorker(queue: string, name: string, definition: WorkflowDefinition, concurrency: number): Worker {
    const sharedOptions =
      this.#workersByQueue.get(queue)?.sharedOptions ?? new SharedOptions(this.parts, name)
    const shares = new KeyShares(this.parts, concurrency, () => lent.count)
    const lent: LentSlots = new LentSlots(
      () => shares,
      () => {
        if (this.#workersByQueue.get(queue)?.lent === lent) this.#setLentSlots(queue, lent.count)
      },
    )
    return { definition, sharedOptions, shares, lent }
  }

  #handlerOf(queue: string, pathPrefixes: string[], { definition, shares, lent }: Worker): Handler<RunJob> {
    const handler = new JobHandler({ parts: this.parts, queue, definition, shares, ...this.#runs })
    return async (job) => {
      // The workflow `a/b` shares its queue with the step `b` of the choreography `a`.
      if (!pathPrefixes.some((prefix) => job.data.startsWith(prefix)))
        throw new Error(
          'the job belongs to another workflow whose name maps to the same queue, so this worker cannot run it',
        )
      job.slots = lent
      shares.taskBegan()
      try {
        await handler.handle(job)
      } finally {
        shares.taskEnded()
        lent.admit()
      }
    }
  }

  /** Some jobs carry data instead of a path: a schedule's start, or a start or signal from a SQL transaction. */
  readonly #handleData: DataHandler = (data, jobId) => {
    if ('repeats' in data) return storeRepeatedStart(this.parts, data, jobId)
    return 'signal' in data ? deliverStagedSignal(this.parts, data) : storeStagedStart(this.parts, data)
  }

  #setLentSlots(queue: string, count: number): void {
    this.parts.jobs.lend?.(queue, count)
    this.parts.ownTasks?.lend(queue, count)
  }

  async #stop(queue: string, worker: Worker): Promise<void> {
    const { parts } = this
    if (this.#workersByQueue.get(queue) !== worker) return
    worker.sharedOptions.close()
    this.#workersByQueue.delete(queue)
    parts.jobs.takeTurns?.(parts, queue, undefined)
    const stopped = Promise.all([parts.jobs.stop?.(queue), parts.ownTasks?.drain(queue)])
    worker.lent.drain()
    await stopped
  }

  /** Stores a new run. Resolves with false if its id is taken, or a condition of `userWrites` fails. */
  start(path: string, record: RunRecord, userWrites?: KeyWrites): Promise<boolean> {
    const { queue } = record.dispatch
    const definition = this.#workersByQueue.get(queue)?.definition
    return this.#starter.start({ path, record, userWrites }, definition, () => this.isBusy(queue))
  }

  #startHere(run: RunHead, { expect, fence }: RunCommit): Promise<boolean> | undefined {
    const { queue, turn } = run.record.dispatch
    const definition = this.#workersByQueue.get(queue)?.definition
    if (definition === undefined || definition.options.perKey || turn !== undefined) return undefined
    return this.#starter.start({ ...run, expect, fence }, definition, () => this.isBusy(queue))
  }

  /** Whether this process's worker for the queue is behind. A fast one may have free slots until its next claim. */
  isBusy(queue: string): boolean {
    const worker = this.#workersByQueue.get(queue)
    if (worker === undefined) return false
    return worker.shares.isFull || this.parts.jobs.hasBacklog?.(queue) === true
  }

  /** For a run that this process has just started: its ended record, or `undefined` if the store must be asked. */
  firstTask(path: string): Promise<RunRecord | undefined> | undefined {
    return this.#runs.fresh.get(path)?.end.promise
  }

  /** Counts a caller that waits for the end of a run, or for the reply with `replyId`. A drain finishes such runs. */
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
    for (const { lent } of this.#workersByQueue.values()) lent.drain()
    return drained
  }

  [drainWithin](budget: ShutdownBudget): Promise<void> {
    const { jobs, ownTasks } = this.parts
    return budget.wait(this.drain(), () => {
      const runningPaths = new Set([...(jobs.running?.() ?? []), ...(ownTasks?.running() ?? [])])
      return [...runningPaths].map(placeOf).map(({ name, id }) => ({ block: 'workflows', name, ids: [id] }))
    })
  }

  async close(): Promise<void> {
    for (const { sharedOptions } of this.#workersByQueue.values()) sharedOptions.close()
    await this.parts.jobs.close()
    this.#runs.fresh.close()
    this.#runs.cache.clear()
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
    ...checkedVersions(options),
    options: {},
    schema: options.schema,
    signals: options.signals && new Map(Object.entries(options.signals)),
    outputName: outputNameOf(options.output),
    refusals: new RefusalLog(world),
  }
}
