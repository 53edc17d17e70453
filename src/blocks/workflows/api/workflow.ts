import type { Expiry } from '../../../core/block/expiry.ts'
import { checkedName, shortText } from '../../../core/block/names.ts'
import {
  type Ending,
  type EndingHook,
  ownershipIn,
  type Shortcut,
  type WorkPort,
} from '../../../core/block/owned-work.ts'
import { awaitingPendingStarts, reachingPendingStarts } from '../../../core/block/pending-starts.ts'
import type { EraseStream, FollowsRun, RunOutput } from '../../../core/block/run-output.ts'
import { checkLoss } from '../../../core/contracts/check-loss.ts'
import {
  AlthingError,
  ifError,
  invalidArgument,
  isAlthingError,
  refusal,
} from '../../../core/contracts/errors.ts'
import { assertKnownOptions, callNames, callOptions } from '../../../core/contracts/known-options.ts'
import type { SqlTransaction } from '../../../core/contracts/sql-transaction.ts'
import type { CallOptions, Store, WriteOptions } from '../../../core/contracts/store.ts'
import { abortedError } from '../../../core/contracts/waiting.ts'
import { checkedKey } from '../../../core/block/idempotency-key.ts'
import { checkedData } from '../../../core/messages/types/checked-data.ts'
import { senderMarks } from '../../../core/schemas/received-data.ts'
import { inputText } from '../model/json-text.ts'
import type { SqlDatabase } from '../sql/sql-database.ts'
import { endText } from '../commits/ending.ts'
import { erase } from '../repair/erase.ts'
import { restart } from '../repair/restart.ts'
import {
  hasEnded,
  pathOf,
  queueOf,
  runNumberOf,
  runOutcome,
  type ResumeChoices,
  type RunRecord,
  unknownRun,
} from '../model/run-record.ts'
import { maxValueBytes, stateErrorIn, valueIn } from '../model/values.ts'
import { firstWake, generatedId, newRecord, type WorkflowForm } from '../commits/run-start.ts'
import { type WorkflowStatus, statusOf } from '../model/workflow-status.ts'
import { sendSignal, type Signal, type SignalOutcome } from '../engine/signals.ts'
import { requireKey } from '../storage/value-coders.ts'
import { terminationTexts } from '../model/run-status.ts'
import { SqlSteps } from '../sql/sql-steps.ts'
import { stageSignal } from '../engine/staged-signal.ts'
import { takeStagedStart } from '../engine/staged-start.ts'
import { accept, cancel, retry, skip, terminate } from '../repair/operator-actions.ts'
import { revivedError } from '../../../core/retries/stored-error.ts'
import { historyOf, type WorkflowHistory } from './workflow-history.ts'
import { sendUpdate, type UpdateParts } from '../engine/updates.ts'
import { traceWorkflow } from '../commits/workflow-trace.ts'
import type { StartOptions, StartResult } from '../commits/start-options.ts'
import { readPeriod, startAfter } from '../commits/periods.ts'
import { wholeNumber } from '../../../core/contracts/whole-number.ts'
import type { RerunPlan } from '../repair/rerun.ts'
import { planSkip, type SkipPlan } from '../repair/skip-plan.ts'
import { resume } from '../repair/resume.ts'
import { awaitResult, type ResultOptions } from '../../../core/block/result-wait.ts'
import { endOutput, reopenOutput, storeShownOutput } from '../engine/run-output.ts'
import { Endings, type OpenNotices } from '../../queues/endings.ts'
import type { MissedPolicy } from '../../cron/cron-types.ts'
import { repeatData, type RepeatedJob, type RepeatOption, repeatOptionNames } from '../../queues/repeats.ts'
import { type Listing, listing } from '../../../core/contracts/listing.ts'
import { type RepeatedStart, type Schedules, stagedJobOf } from '../storage/run-jobs.ts'
import type { RunHead } from '../storage/run-store.ts'
import type { JobStaging } from '../storage/job-staging.ts'
import { QueueKeys } from '../../queues/queue-keys.ts'
import { toFlatRun } from '../model/flat-run.ts'
import type { RunSearch } from '../storage/run-search.ts'
import { requestUpgrade, type Upgrade } from '../engine/upgrade.ts'
import type { KeyWrites } from '../storage/store-changes.ts'
import { releaseNow } from '../engine/delayed-start.ts'
import { checkedVersions } from '../engine/versions.ts'

/** The schedule of `Workflow.repeat`, and the options of each run. Set either `cron` or `every`. */
export interface RepeatedStartOptions
  extends RepeatOption,
    Omit<StartOptions, 'id' | 'replaceEnded' | 'delay' | 'at' | 'signal'> {
  /**
   * How to handle occurrences that are over a minute late, because no worker was running: `'skip'` them,
   * `'run-once'` for the newest, or `'run-all'`, oldest first. Default `'run-once'`.
   */
  readonly missed?: MissedPolicy
  /** The maximum number of missed occurrences that `'run-all'` catches up on, from 1 to 500. Default 100. */
  readonly maxMissed?: number
  /** Cancels the call. */
  readonly signal?: AbortSignal
}

/** Options for sending a signal or an update. */
export interface SignalOptions extends CallOptions {
  /** An idempotency key. Further signals with the same name and key are dropped while the run is open, and for at least its `keepFor`. */
  readonly key?: string
  /**
   * Your open SQL transaction. The signal is sent only if it commits. Requires the PostgreSQL engine, on the same
   * database.
   */
  readonly transaction?: SqlTransaction
}

/** Options for resuming a workflow. */
export interface ResumeOptions extends CallOptions, ResumeChoices {
  /** Returns the plan, and changes nothing. Default false. */
  readonly dryRun?: boolean
  /** A failed step that you have done by hand. It returns `result` instead of running again. Default: none. */
  readonly skip?: string
  /** The result of the skipped step. Default: `undefined`. */
  readonly result?: unknown
}

export type Swept = Pick<Expiry, 'sweep'>

/** What a `Workflow` handle needs from its service. `WorkflowEngine` provides it. */
export interface HandleParts extends UpdateParts {
  /** The key-value store, for `onEnd` hooks and for starts that actors have committed. Runs come only from `runs`. */
  readonly store: Store
  readonly search: RunSearch
  readonly openQueue: OpenNotices
  readonly eraseStream: EraseStream | undefined
  assertOpen(): void
  isBusy(queue: string): boolean
  /** Replaces the earlier sweep of this workflow's binding. */
  keepSwept(name: string, swept: Swept): void
  /** Stores a new run. Returns false if its id already has one. */
  start(path: string, record: RunRecord, writes?: KeyWrites): Promise<boolean>
  /** Waits for the run's end. Resolves with `undefined` if there is no such run. */
  ended(path: string, signal: AbortSignal | undefined): Promise<RunHead | undefined>
}

const callOptionNames = ['signal', 'timeoutMs', 'fence']
const runOptionNames = ['key', 'tags', 'priority', 'timeout', 'keepFor', 'onEnd', 'signal']
const startOptionNames = ['id', 'replaceEnded', 'delay', 'at', ...runOptionNames, 'transaction']

/**
 * Starts, queries and controls the workflows or transactions of one name, from any process. Calls
 * with an unknown id reject with `not-found`.
 */
export class Workflow<Input = unknown, Result = unknown> {
  /** The name that the workflow or coordinator was defined with. */
  readonly name: string
  readonly #parts: HandleParts
  /** The definition's settings that callers need too: queue, schemas, defaults and output stream. */
  readonly #form: WorkflowForm
  readonly #endings: Endings
  readonly #workerStops: readonly (() => Promise<void>)[]
  #closed: Promise<unknown> | undefined
  #beforeErase: ((id: string) => Promise<void>) | undefined

  constructor(
    parts: HandleParts,
    name: string,
    form: WorkflowForm,
    workerStops: readonly (() => Promise<void>)[] = [],
  ) {
    this.name = checkedName('name', name)
    this.#parts = parts
    this.#form = form
    this.#workerStops = workerStops
    this.#endings = new Endings({
      store: parts.store,
      world: parts.world,
      openQueue: parts.openQueue,
      shortcuts: parts.jobs.shortcuts,
      isBusy: () => parts.isBusy(form.queue),
      kind: 'workflow',
      name,
      queue: queueOf(name),
      find: async (id) => {
        const head = await parts.runs.head(pathOf(name, id))
        const outcome =
          head && hasEnded(head.record) ? runOutcome(head.record, await parts.runs.result(head)) : undefined
        return head && { owner: head.record.origin.owner, outcome }
      },
      endOutput: (id) => endOutput(parts, form.output, pathOf(name, id)),
      erase: async (id) => {
        await this.terminate(id, { reason: 'its owner was erased' }).catch(ifError('not-found'))
        await this.erase(id)
      },
    })
  }

  /** @internal Lets a binding erase its own data about a run. `erase` awaits the hook before anything else. */
  static beforeErase(workflow: Workflow<never>, hook: (id: string) => Promise<void>): void {
    workflow.#beforeErase = hook
  }

  /** @internal Lets a binding delete its own expired data, whenever this process sweeps the runs. */
  static keepSwept(workflow: Workflow<never>, swept: Swept): void {
    workflow.#parts.keepSwept(workflow.name, swept)
  }

  /** @internal Starts a run in one commit with a binding's keys. Returns false if nothing was written. */
  static startWith<Input>(
    workflow: Workflow<Input>,
    input: Input,
    options: StartOptions & { readonly id: string },
    writes: KeyWrites,
  ): Promise<boolean> {
    const record = workflow.#recordOf(input, options)
    return workflow.#parts.start(workflow.#pathOf(options.id), record, writes)
  }

  /** @internal Ends the delay of a run, in one commit with a binding's keys. Returns false if nothing was written. */
  static releaseWith(workflow: Workflow<never>, id: string, writes: KeyWrites): Promise<boolean> {
    return releaseNow(workflow.#parts, workflow.#pathOf(id), writes)
  }

  /** @internal Like `onEnd`. A run that ends in this process skips the hook if `isNeedless` says so in its last commit. */
  static onEndUnless<Result>(
    workflow: Workflow<never, Result>,
    name: string,
    handler: (ending: Ending<Result>) => unknown,
    isNeedless: (id: string) => boolean,
  ): EndingHook {
    const shortcut: Shortcut = ({ id, state }) =>
      state === 'completed' && isNeedless(id) ? { compare: [], then: [] } : undefined
    return workflow.#endings.hook(name, handler, shortcut)
  }

  /** @internal Ends the output stream of an ended run now, ahead of its last task. */
  static endOutput(workflow: Workflow<never>, id: string): Promise<void> {
    return endOutput(workflow.#parts, workflow.#form.output, workflow.#pathOf(id))
  }

  /** @internal */
  get workflowForm(): WorkflowForm {
    return this.#form
  }

  /** @internal The interface through which an actor controls the work that it starts here. */
  get workPort(): WorkPort {
    return this.#endings
  }

  /**
   * Starts a workflow if your open SQL transaction commits, and the id does not exist by then. The store must be
   * on the same PostgreSQL database. The result has no `isNew`, since that is decided after the commit.
   * @throws `invalid-argument` for a pool, or another engine or database; `too-large` if the input does not
   * fit in a job.
   */
  start(
    input: Input,
    options: StartOptions & { readonly transaction: SqlTransaction },
  ): Promise<{ readonly id: string }>
  /**
   * Starts a workflow without waiting for its result. Once this resolves, the workflow is stored and survives a
   * crash. If the id already has a run, `isNew` is false, and `existing` says whether that is open or has ended.
   *
   * @example
   * ```ts
   * const orders = althing.workflows.open<{ sku: string }>('order')
   * await orders.start({ sku: 'book' }, { id: 'order-42' })
   * ```
   */
  start(input: Input, options?: StartOptions): Promise<StartResult>
  async start(
    input: Input,
    options: StartOptions & { readonly transaction?: SqlTransaction } = {},
  ): Promise<{ readonly id: string; readonly isNew?: boolean }> {
    assertKnownOptions(options, startOptionNames)
    const { signal, transaction, replaceEnded = false } = options
    if (typeof replaceEnded !== 'boolean')
      throw invalidArgument('replaceEnded', replaceEnded, 'true or false')
    if (replaceEnded && transaction !== undefined)
      throw invalidArgument(
        'replaceEnded',
        replaceEnded,
        'false in a transaction; start the run after the commit',
      )
    this.#parts.assertOpen()
    if (signal?.aborted === true) throw abortedError(signal)
    const checked = this.#form.schema ? await checkedData(this.#form.schema, input, 'input') : input
    const record = this.#recordOf(checked, options)
    const { id = generatedId(record) } = options
    const path = this.#pathOf(id)
    if (transaction === undefined) return { id, ...(await this.#start(path, record, options)) }
    // In the user's transaction the start is staged: it is written as a job, and a worker stores the run later.
    const staging = await this.#staging('start')
    const job = { path, id: stagedJobOf(path), priority: record.dispatch.priority }
    await staging.add(transaction, { path, record }, [job], { signal })
    return { id }
  }

  #recordOf(input: unknown, options: StartOptions): RunRecord {
    const { world } = this.#parts
    return { ...newRecord(world, this.#form, input, options), origin: ownershipIn(world, options) ?? {} }
  }

  /** Stores the run, or reports the one that has its id. It starts over if another call wins a replacement. */
  async #start(
    path: string,
    record: RunRecord,
    { replaceEnded, signal }: StartOptions,
  ): Promise<Omit<StartResult, 'id'>> {
    const { runs } = this.#parts
    for (;;) {
      if (await this.#parts.start(path, record)) return { isNew: true }
      const head = await runs.head(path, { signal })
      if (head !== undefined && !hasEnded(head.record)) return { isNew: false, existing: 'open' }
      if (replaceEnded !== true) return { isNew: false, existing: 'ended' }
      const commit = head && (await startAfter(runs, head, record, { signal }))
      if (commit && (await runs.commit({ ...commit, wake: firstWake(this.#parts, path, record) })))
        return { isNew: true }
    }
  }

  /**
   * Starts a workflow and waits for its result.
   * @throws `failed` if the workflow is rolled back or terminated. Its `cause` is a copy of the original error.
   *
   * @example
   * ```ts
   * const orders = althing.workflows.open<{ sku: string }, string>('order')
   * console.log(await orders.run({ sku: 'book' }))
   * ```
   */
  async run(input: Input, options: StartOptions = {}): Promise<Result> {
    if ((options as { readonly transaction?: unknown } | null)?.transaction !== undefined)
      throw refusal(
        'invalid-argument',
        'run cannot join a transaction; call start in it, and result after the commit',
        { field: 'transaction' },
      )
    return await this.result((await this.start(input, options)).id, { signal: options.signal })
  }

  /**
   * Starts a run on a cron schedule or at a fixed interval, once for each occurrence. It replaces any schedule
   * with this id. Each run has the id `<id>@<time>`.
   * @throws `too-large` if the input does not fit in a job.
   *
   * @example
   * ```ts
   * await althing.workflows.open('report').repeat('nightly', {}, { cron: '0 3 * * *' })
   * ```
   */
  async repeat(id: string, input: Input, options: RepeatedStartOptions): Promise<void> {
    assertKnownOptions(options, [...repeatOptionNames, ...runOptionNames])
    const { store, world } = this.#parts
    const schedules = this.#schedules()
    const { cron, timeZone, every, missed, maxMissed, standalone, signal } = options
    const checked = this.#form.schema ? await checkedData(this.#form.schema, input, 'input') : input
    const ownership = ownershipIn(world, options)
    // Each run derives a seed of its own, and takes the version that is newest then.
    const template = {
      ...toFlatRun(newRecord(world, this.#form, checked, options)),
      ...ownership,
      seed: undefined,
      version: undefined,
    }
    // Idempotency keys derive from the nonce. Keeping it lets an occurrence that a restore brings back keep its keys.
    const stored = await repeatData<RepeatedStart>(store, new QueueKeys(this.#form.queue), id, { signal })
    template.nonce = stored?.each.nonce ?? template.nonce
    const schedule = {
      cron,
      timeZone,
      every,
      missed,
      maxMissed,
      standalone,
      signal,
      priority: template.priority,
    }
    await schedules.repeat(id, { repeats: this.name, each: template }, schedule)
  }

  /** Removes a schedule, and returns whether it existed. Runs that it already started remain. */
  async stopRepeating(id: string, options?: WriteOptions): Promise<boolean> {
    return await this.#schedules().stopRepeating(id, this.#checkedOptions(options, []))
  }

  /** Lists the schedules created with {@link repeat}. */
  repeats(options?: CallOptions): Listing<RepeatedJob> {
    return listing(async () => await this.#schedules().repeats(options))
  }

  /**
   * Waits for a workflow to end, and returns its result. It keeps waiting while the workflow is parked for an
   * operator. `timeout` limits the wait, but not the workflow.
   * @throws `failed` if the workflow was rolled back or terminated. Its `cause` is a copy of the original error.
   */
  async result(id: string, options: ResultOptions = {}): Promise<Result> {
    return await awaitResult(this.#parts.world, options, (signal) => this.#result(id, signal))
  }

  async #result(id: string, signal: AbortSignal | undefined): Promise<Result> {
    const path = this.#pathOf(id)
    traceWorkflow(path)
    const head = await this.#withRun(id, { signal }, () => this.#parts.ended(path, signal))
    const { record } = head
    if (record.status.state === 'completed')
      return valueIn(await this.#parts.runs.result(head, { signal })) as Result
    throw new AlthingError('failed', `${this.name} ${id} ${endText(record.status)}`, {
      cause: record.status.cause && revivedError(record.status.cause),
      details: { id, reason: record.status.error },
    })
  }

  /** Returns the current state of a workflow and its steps. */
  async status(id: string, options?: CallOptions): Promise<WorkflowStatus> {
    options = callOptions(options)
    const { path, record } = await this.#withRun(id, options, (path) =>
      this.#parts.runs.outline(path, options),
    )
    return statusOf(path, record)
  }

  /**
   * Returns the status with timestamps, input, results and stack traces, as JSON. You can pass it to
   * `replayWorkflow`. `run` selects an earlier run of this id by its number. Those are
   * kept for `keepFor` after they have continued as new or ended. Default: the latest.
   */
  async history(id: string, options?: CallOptions & { readonly run?: number }): Promise<WorkflowHistory> {
    options = callOptions(options, ['run', ...callNames])
    const run = options?.run
    const record = await (run === undefined
      ? this.#read(id, options)
      : this.#readRun(id, run, callOf(options ?? {})))
    return historyOf(this.#pathOf(id), record)
  }

  async #readRun(id: string, run: number, options: CallOptions): Promise<RunRecord> {
    wholeNumber('run', run, 1, Number.MAX_SAFE_INTEGER)
    const latest = await this.#read(id, options).catch(ifError('not-found'))
    if (latest !== undefined && runNumberOf(latest) === run) return latest
    const isEarlier = latest === undefined || run < runNumberOf(latest)
    const record = isEarlier ? await readPeriod(this.#parts.runs, this.#pathOf(id), run) : undefined
    if (record !== undefined) return record
    throw refusal('not-found', `${this.name} ${id} has no run ${run}: it never began, or ended too long ago`)
  }

  /**
   * Returns the value that the workflow last passed to `setState`. This needs no worker, and also works after the
   * workflow ends.
   * @throws `too-large` if that value has over 256 KiB as JSON.
   */
  async state<State = unknown>(id: string, options?: CallOptions): Promise<State | undefined> {
    options = callOptions(options)
    const { record } = await this.#withRun(id, options, (path) => this.#parts.runs.head(path, options))
    const error = stateErrorIn(record.output.state)
    if (error !== undefined) throw refusal('too-large', `cannot read ${this.name} ${id}: ${error}`)
    return valueIn(record.output.state) as State | undefined
  }

  /**
   * Sends a signal, which is stored until the workflow calls `waitFor(name)`. Returns false if the workflow has ended
   * or is rolling back, or if `key` was already used. {@link sendSignal} tells these apart.
   *
   * @example
   * ```ts
   * await althing.workflows.open('order').signal('order-42', 'approved', { by: 'ada' })
   * ```
   */
  async signal(id: string, name: string, value?: unknown, options: SignalOptions = {}): Promise<boolean> {
    options = this.#checkedOptions(options, ['key', 'transaction'])
    // The snapshot of the user's transaction may be older than the run, so a miss there needs a fresh read.
    const readLatest = () => this.#read(id, callOf(options))
    const checked = this.#form.signals ? await this.#checkedPayload(name, value) : value
    const signal = this.#signalOf(name, value, checked, options.key)
    return (await this.#send(id, signal, options, readLatest)) === 'accepted'
  }

  /**
   * Sends a signal like {@link signal}, but returns `accepted`, `duplicate` or `ended`. Use it in a webhook
   * handler, to tell a redelivery from an event that came too late.
   *
   * @example
   * ```ts
   * const outcome = await althing.workflows.open('order').sendSignal('order-42', 'paid', 30, { key: 'event-7' })
   * if (outcome === 'ended') console.log('refund the payment')
   * ```
   */
  async sendSignal(
    id: string,
    name: string,
    value?: unknown,
    options: SignalOptions = {},
  ): Promise<SignalOutcome> {
    options = this.#checkedOptions(options, ['key', 'transaction'])
    const checked = this.#form.signals ? await this.#checkedPayload(name, value) : value
    return await this.#send(id, this.#signalOf(name, value, checked, options.key), options)
  }

  async #send(
    id: string,
    signal: Parameters<typeof sendSignal>[2],
    options: SignalOptions,
    readLatest?: () => Promise<RunRecord>,
  ): Promise<SignalOutcome> {
    const path = this.#pathOf(id)
    const { transaction } = options
    if (transaction === undefined)
      return (await this.#afterPendingStart(id, options, () =>
        sendSignal(this.#parts, path, signal, callOf(options)),
      )) as SignalOutcome
    const parts = { ...this.#parts, staging: await this.#staging('be signalled') }
    const staged = { path, signal: { ...signal, key: signal.key ?? parts.jobs.newId() } }
    return await this.#afterPendingStart(id, options, () =>
      stageSignal(parts, transaction, staged, callOf(options), readLatest),
    )
  }

  /**
   * Sends a signal. If no workflow with this id is running, it atomically starts one with `input`, replacing any
   * that has ended. If the running workflow ends without reading the signal, the signal starts the next run.
   * @throws `conflict` while the workflow is rolling back. You can retry the call.
   * It also throws if the workflow has failed, until you resume or cancel it.
   */
  async signalWithStart(
    id: string,
    name: string,
    value: unknown,
    options: Omit<SignalOptions, 'transaction' | 'timeout'> &
      Pick<StartOptions, 'tags' | 'timeout' | 'keepFor'> & {
        readonly input?: Input
        /** The `key` of the run that it starts, for `search` and `perKey`. `key` itself is the signal's. Default: none. */
        readonly runKey?: string
      } = {},
  ): Promise<{ readonly id: string; readonly isNew: boolean }> {
    options = this.#checkedOptions(options, ['input', 'key', 'runKey', 'tags', 'timeout', 'keepFor'])
    if (options.runKey !== undefined) checkedName('runKey', options.runKey)
    const input = this.#form.schema
      ? await checkedData(this.#form.schema, options.input, 'input')
      : options.input
    const checked = this.#form.signals ? await this.#checkedPayload(name, value) : value
    const start = newRecord(this.#parts.world, this.#form, input, { ...options, key: options.runKey })
    const signal = { ...this.#signalOf(name, value, checked, options.key), start }
    const outcome = await sendSignal(this.#parts, this.#pathOf(id), signal, callOf(options))
    return { id, isNew: outcome === 'started' }
  }

  /**
   * Sends an update, and waits for the workflow to reply. The workflow receives it with `waitForUpdate(name)`. Calls
   * with the same `key` send one update, and all get its reply. `timeout` defaults to 30 seconds.
   * @throws `failed` if the workflow or its schema rejects the update, `conflict` if it ends without a reply, or `timeout`.
   * A timeout or abort withdraws an update that the run has not taken, and the error's
   * `outcome` is `'none'`. Otherwise the update stays queued.
   *
   * @example
   * ```ts
   * const bookings = althing.workflows.open('booking')
   * console.log(await bookings.update<number>('booking-42', 'add nights', 2, { key: 'request-17' }))
   * ```
   */
  async update<Reply = unknown>(
    id: string,
    name: string,
    value?: unknown,
    options: Omit<SignalOptions, 'transaction'> = {},
  ): Promise<Reply> {
    options = this.#checkedOptions(options, ['key'])
    const checked = this.#form.signals?.has(name) ? await this.#checkedPayload(name, value) : value
    const update = this.#signalOf(name, value, checked, options.key)
    return (await this.#afterPendingStart(id, options, () =>
      sendUpdate(this.#parts, this.#pathOf(id), update, callOf(options)),
    )) as Reply
  }

  /**
   * Rolls a workflow back once its running steps have ended. Returns false if it has ended, is already rolling
   * back, or is past its point of no return. `force` ignores the point of no return.
   * A workflow that has failed can be cancelled too, so that a bulk resume leaves it alone.
   *
   * @example
   * ```ts
   * await althing.workflows.open('order').cancel('order-42')
   * ```
   */
  async cancel(id: string, options: CallOptions & { readonly force?: boolean } = {}): Promise<boolean> {
    options = this.#checkedOptions(options, ['force'])
    return await this.#withRun(id, options, (path) =>
      this.#stopWithPendingStart(id, options, () =>
        cancel(this.#parts, path, options.force === true, callOf(options)),
      ),
    )
  }

  /**
   * Retries a parked or failing step now, or restarts a wait whose timeout parked the workflow. Returns false if
   * there is nothing to retry.
   */
  async retry(id: string, options?: CallOptions): Promise<boolean> {
    options = this.#checkedOptions(options, [])
    return await this.#rerun(id, options, (path) => retry(this.#parts, path, options))
  }

  /**
   * Marks the parked step or compensation as done by hand. With `step`, it marks that unfinished step, which
   * then returns `result`. If the code no longer matches the history, the workflow continues without the missing
   * steps, and runs any new ones: try `dryRun` first. Returns false if there is nothing to skip.
   */
  skip(
    id: string,
    options?: CallOptions & { readonly step?: string; readonly result?: unknown; readonly dryRun?: false },
  ): Promise<boolean> // First, so that options of the type `any` get this result.
  /** Returns what a skip would do, and changes nothing. */
  skip(
    id: string,
    options: CallOptions & { readonly step?: string; readonly result?: unknown; readonly dryRun: true },
  ): Promise<SkipPlan>
  async skip(
    id: string,
    options: CallOptions & {
      readonly step?: string
      readonly result?: unknown
      readonly dryRun?: boolean
    } = {},
  ): Promise<boolean | SkipPlan> {
    options = this.#checkedOptions(options, ['step', 'result', 'dryRun'])
    if (isDryRun(options))
      return await this.#withRun(id, options, (path) =>
        planSkip(this.#parts, path, options.step, callOf(options)),
      )
    const request = { name: options.step, result: this.#resultText(options.result) }
    return await this.#withRun(id, options, (path) => skip(this.#parts, path, request, callOf(options)))
  }

  /**
   * Lets a workflow go on although its code now computes another reply, state, input or `args` than it has sent. This
   * covers the changes that its status names. Returns false if there are none.
   */
  async accept(id: string, options?: CallOptions): Promise<boolean> {
    options = this.#checkedOptions(options, [])
    return await this.#rerun(id, options, (path) => accept(this.#parts, path, options))
  }

  /**
   * Moves an open workflow to another `version`, by default the newest. A worker first replays it with that version,
   * without running any step. With `dryRun`, it does only that.
   * @throws `conflict`, with the difference, if that version cannot replay it. `timeout` after 30 s without an answer.
   */
  async upgrade(
    id: string,
    options: CallOptions & { readonly version?: number; readonly dryRun?: boolean } = {},
  ): Promise<Upgrade> {
    options = this.#checkedOptions(options, ['version', 'dryRun'])
    const { version = this.#form.version } = checkedVersions(options)
    const request = { version, isDry: isDryRun(options) }
    return await this.#withRun(id, options, (path) =>
      requestUpgrade(this.#parts, path, request, callOf(options)),
    )
  }

  /**
   * Continues a workflow that was rolled back, terminated or parked, and its failed children. Finished steps keep
   * their results, and failed ones their idempotency keys. Compensated steps run again under new keys.
   * With `dryRun`, it only returns that plan.
   * @throws `conflict`, with the reason, if the workflow has not failed, or if the plan has `undecided` steps.
   *
   * @example
   * ```ts
   * const { repeats } = await althing.workflows.open('order').resume('order-42', { dryRun: true })
   * ```
   */
  async resume(id: string, options: ResumeOptions = {}): Promise<RerunPlan> {
    options = this.#checkedOptions(options, ['dryRun', 'repeat', 'keep', 'skip', 'result'])
    const { skip: name, result } = options
    if (name === undefined && result !== undefined)
      throw invalidArgument('skip', name, 'the step that has this result')
    const skip = name === undefined ? undefined : { name, result: this.#resultText(result) }
    const request = { isDry: isDryRun(options), choices: checkedChoices(options), skip }
    return await this.#rerun(id, options, (path) => resume(this.#parts, path, request, callOf(options)))
  }

  /** Returns the steps that a restart would repeat and keep, and changes nothing. */
  restart(
    id: string,
    options: CallOptions & { readonly step?: string; readonly dryRun: true },
  ): Promise<RerunPlan>
  /**
   * Runs a workflow again from `step`, or from its start, whatever its state. The repeated steps get new
   * idempotency keys, and their earlier effects are not undone. The run gets the signals and updates that they took
   * again, except those under `drops` in a dry run. To repeat only what failed, use {@link resume}.
   */
  restart(id: string, options?: CallOptions & { readonly step?: string }): Promise<void>
  async restart(
    id: string,
    options: CallOptions & { readonly step?: string; readonly dryRun?: boolean } = {},
  ): Promise<RerunPlan | void> {
    options = this.#checkedOptions(options, ['step', 'dryRun'])
    const request = { from: options.step, isDry: isDryRun(options) }
    const plan = await this.#rerun(id, options, (path) =>
      restart(this.#parts, path, request, callOf(options)),
    )
    return request.isDry ? plan : undefined
  }

  /**
   * Stops a workflow and its children immediately and releases their locks, without compensation. Returns false
   * if it has already ended.
   */
  async terminate(id: string, options: CallOptions & { readonly reason?: string } = {}): Promise<boolean> {
    options = this.#checkedOptions(options, ['reason'])
    const reason = shortText('reason', options.reason, 300) ?? terminationTexts.byOperator
    const hasStopped = await this.#withRun(id, options, async (path) => {
      await storeShownOutput(this.#parts, this.#form.output, id)
      return await this.#stopWithPendingStart(id, options, () =>
        terminate(this.#parts, path, reason, callOf(options)),
      )
    })
    await endOutput(this.#parts, this.#form.output, pathOf(this.name, id))
    return hasStopped
  }

  /**
   * Deletes an ended workflow, its earlier runs, its children and their `output` now, instead of after `keepFor`.
   * Its id can then be started again. Returns false if there is no such workflow. SQL steps keep their results in your `databases`, so list those.
   * @throws `conflict` if it, or one of its children, has not ended, and `invalid-argument` if it needs `databases`.
   */
  async erase(
    id: string,
    options: CallOptions & { readonly databases?: readonly SqlDatabase<unknown>[] } = {},
  ): Promise<boolean> {
    if (this.#beforeErase !== undefined) await this.#beforeErase(id)
    options = callOptions(options, ['databases', 'signal', 'timeoutMs'])
    const { runs, world, eraseStream } = this.#parts
    const { databases, ...call } = options
    if (databases !== undefined && !Array.isArray(databases))
      throw invalidArgument('databases', typeof databases, 'a list, such as [postgres(pool)]')
    const tables = options.databases?.map((database) => SqlSteps.of(world, database))
    const path = this.#pathOf(id)
    await requireKey(this.#parts.encryption)
    await takeStagedStart(this.#parts, this.#form.queue, path, call)
    const output: (RunOutput & Partial<FollowsRun>) | undefined = this.#form.output?.(id)
    const erasure = { runs, world, tables, eraseStream, doneStreams: new Set([output?.name]) }
    const isErased = await this.#stopWithPendingStart(id, call, () => erase(erasure, path, call))
    // The run's last step may not have opened its stream yet, and only an ended stream refuses that step's write.
    if (isErased) await output?.end()
    await output?.erase()
    return isErased
  }

  /**
   * Runs a durable hook for the runs that were started with `onEnd: name`. Each ending reaches one process that runs
   * the hook, also one that an operator caused. The handler is retried if it throws or its process dies.
   *
   * @example
   * ```ts
   * const orders = althing.workflows.open<string>('order')
   * orders.onEnd('audit', ({ id, state }) => console.log(id, state))
   * await orders.start('book', { onEnd: 'audit' })
   * ```
   */
  onEnd(name: string, handler: (ending: Ending<Result>) => unknown): EndingHook {
    return this.#endings.hook(name, handler)
  }

  /**
   * Drains the worker that this definition started, and frees its name in this process. Unfinished workflows continue
   * on other workers, and the handle's other calls still work. Does nothing if the definition was replaced.
   */
  async close(): Promise<void> {
    await (this.#closed ??= Promise.all(this.#workerStops.map((stop) => stop())))
  }

  /** Calls `close()` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  #checkedOptions<Options extends object | undefined>(
    options: Options,
    extraNames: readonly string[],
  ): Options {
    return callOptions(options, [...extraNames, ...callOptionNames])
  }

  /** Calls `find`, and waits if an actor has committed the start of this id but not delivered it yet. */
  #afterPendingStart<T>(id: string, call: CallOptions, find: () => Promise<T>): Promise<T> {
    return awaitingPendingStarts(this.#parts, { kind: 'workflow', name: this.name, id }, call, find)
  }

  /** Calls `stop`, and also reaches a start of this id that an actor has committed but not delivered yet. */
  #stopWithPendingStart<Outcome extends boolean | undefined>(
    id: string,
    call: CallOptions,
    stop: () => Promise<Outcome>,
  ): Promise<Outcome> {
    return reachingPendingStarts(
      this.#parts,
      { kind: 'workflow', name: this.name, id, handle: this },
      call,
      stop,
    )
  }

  /** Runs a retry, resume or restart, and reopens the run's output, so that readers do not get its earlier end. */
  async #rerun<T>(
    id: string,
    options: (CallOptions & { readonly dryRun?: boolean }) | undefined,
    call: (path: string) => Promise<T | undefined>,
  ): Promise<T> {
    const outcome = await this.#withRun(id, options, call)
    if (options?.dryRun !== true) await reopenOutput(this.#parts, this.#form.output, pathOf(this.name, id))
    return outcome
  }

  #schedules(): Schedules {
    this.#parts.assertOpen()
    return this.#parts.jobs.schedules(this.#form.queue)
  }

  async #staging(action: string): Promise<JobStaging> {
    const staging = await this.#parts.jobs.staging?.(this.#form.queue)
    if (staging !== undefined) return staging
    throw refusal(
      'invalid-argument',
      `a workflow can ${action} in an SQL transaction only if the store is on PostgreSQL; use an outbox`,
      { field: 'transaction' },
    )
  }

  async #read(id: string, options: CallOptions | undefined): Promise<RunRecord> {
    return (await this.#withRun(id, options, (path) => this.#parts.runs.read(path, options))).record
  }

  /**
   * Calls `call` with the run's path, and throws `not-found` if it returns `undefined`. First it stores any run that
   * a SQL transaction has started and that no worker has seen yet.
   */
  async #withRun<T>(
    id: string,
    options: CallOptions | undefined,
    call: (path: string) => Promise<T | undefined>,
  ): Promise<T> {
    const path = this.#pathOf(id)
    const find = async (): Promise<T> => (await call(path)) ?? (await Promise.reject(unknownRun(path)))
    try {
      return await this.#afterPendingStart(id, options ?? {}, find)
    } catch (error) {
      if (!isAlthingError(error, 'not-found')) throw error
      if (!(await takeStagedStart(this.#parts, this.#form.queue, path, options))) throw error
      return await find()
    }
  }

  #resultText(result: unknown): string {
    return inputText('result', checkLoss('result', result), maxValueBytes)
  }

  #pathOf(id: string): string {
    this.#parts.assertOpen()
    return pathOf(this.name, id)
  }

  /** Checks a signal's payload. Callers skip it for a handle without `signals`, which saves an await. */
  #checkedPayload(name: string, value: unknown): Promise<unknown> {
    const schema = this.#form.signals?.get(name)
    if (schema !== undefined) return checkedData(schema, value, 'value')
    throw invalidArgument('signal', name, `one of ${[...(this.#form.signals?.keys() ?? [])].join(', ')}`)
  }

  #signalOf(name: string, unchecked: unknown, value: unknown, key: string | undefined): Signal {
    return {
      queue: this.#form.queue,
      name: checkedName('signal', name),
      value: inputText('value', checkLoss('value', value), maxValueBytes),
      ...senderMarks(this.#form.signals?.get(name), unchecked, value),
      key: key === undefined ? undefined : checkedKey('key', key),
    }
  }
}

function checkedChoices({ repeat = [], keep = [] }: ResumeChoices): ResumeChoices {
  for (const [field, names] of Object.entries({ repeat, keep }))
    if (!Array.isArray(names) || names.some((name) => typeof name !== 'string'))
      throw invalidArgument(field, names, 'a list of step names')
  const both = keep.find((name) => repeat.includes(name))
  if (both !== undefined) throw invalidArgument('keep', both, 'a step that is not under repeat too')
  return { repeat, keep }
}

function isDryRun({ dryRun = false }: { readonly dryRun?: boolean }): boolean {
  if (typeof dryRun !== 'boolean') throw invalidArgument('dryRun', dryRun, 'true or false')
  return dryRun
}

function callOf({ signal, timeoutMs, fence }: WriteOptions): WriteOptions {
  return { signal, timeoutMs, fence }
}
