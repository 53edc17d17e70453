import type { Duration } from '../../../core/base/duration.ts'
import type { Fence } from '../../../core/block/fencing.ts'
import type { BackoffOption } from '../../../core/retries/retry-policy.ts'
import type { StoreChanges } from '../storage/store-changes.ts'
import type { SqlDatabase } from '../sql/sql-database.ts'
import type { IsolationLevel } from '../sql/transaction-options.ts'

/** The context passed to a step's function. */
export interface StepContext {
  /**
   * An idempotency key to pass to the services that you call. It is the same for all attempts of this step.
   * The compensation has a different key.
   */
  readonly key: string
  /** The number of this attempt, starting at 1. */
  readonly attempt: number
  /** A fencing token that increases whenever another process takes over the workflow. */
  readonly token: number
  /** Fires when this attempt should stop, for example after its timeout or a cancellation. */
  readonly signal: AbortSignal
}

/** The context passed to a step's function. */
export interface RunningStep extends StepContext {
  /** The last value that an earlier attempt passed to `heartbeat`. Heartbeats from its final second may be missing. */
  readonly progress: unknown
  /** Reports that the step is alive, with optional JSON progress. After a cancellation, `signal` then fires. */
  heartbeat(this: void, progress?: unknown): void
}

/** The context passed to a step's `compensate` function. */
export interface CompensationContext extends StepContext {
  /** The idempotency `key` of the original step. Use it to find the effect to undo. */
  readonly stepKey: string
}

/** Retry, timeout and compensation options of a step. */
export interface StepOptions<Result = unknown> {
  /** Undoes the step. `result` is `undefined` if the step failed or was interrupted: it may or may not have happened. */
  compensate?(result: Result | undefined, context: StepContext): unknown
  /**
   * The maximum number of attempts. Throw `reject(reason)` to fail without further retries. By default
   * there is no limit: after 10, the run shows as parked until one succeeds.
   */
  readonly attempts?: number
  /**
   * The delay between attempts of the step, and of its compensation. It doubles after each failure. By default, a
   * step's delays go from 1 s to 5 minutes, or to 1 h if it has `attempts`. Those of a compensation, or of a step
   * past the point of no return, go from 200 ms to 30 s.
   */
  readonly backoff?: BackoffOption
  /** The time limit for each attempt. Default: none. After five minutes without a heartbeat, a step is named as stuck. */
  readonly timeout?: Duration
}

/** The option of a step, child or sleep that has been renamed. */
export interface Renamed {
  /** Its name in earlier code, or several. A run that has reached it under such a name keeps that name. Default: none. */
  readonly formerly?: string | readonly string[]
}

/** Options for `workflow.step`. */
export interface WorkflowStepOptions<Result = unknown> extends StepOptions<Result>, Renamed {
  /**
   * Undoes the step when the workflow rolls back. `result` is `undefined` if the step failed or was interrupted,
   * so its effect may or may not have happened.
   */
  compensate?(result: Result | undefined, context: CompensationContext): unknown
  /**
   * The values that the step sends out, such as an amount. If a replay computes others, the run parks before it acts.
   * Default: none, and nothing is compared.
   */
  readonly args?: unknown
  /**
   * An attempt fails after this long without a heartbeat. A chunk of its live output
   * counts as one. If it is set, the definition's `stepTimeout` does not apply.
   */
  readonly heartbeatTimeout?: Duration
  /**
   * A failure is not retried once this time has passed since the step began, or if its `Retry-After` reaches
   * beyond that. It interrupts no attempt. Default: no limit.
   */
  readonly retryFor?: Duration
  /**
   * How long a timed-out attempt may take to stop. The next attempt and the compensation wait for it. After
   * that it is abandoned, and a rollback lists it in `status.unresolved`. Default: the step's `timeout`, but
   * between 10 seconds and 1 minute.
   */
  readonly stopTimeout?: Duration
}

/** An update whose sender is waiting. Await `reply` or `reject`; only the first call counts. */
export interface Update<Value = unknown, Reply = unknown> {
  /** The payload passed to `handle.update`. */
  readonly value: Value
  /** Makes `handle.update` return this result: JSON of up to 64 KiB. */
  reply(this: void, result: Reply): Promise<void>
  /** Makes `handle.update` throw `failed`, with a copy of this error as its `cause`. The workflow continues. */
  reject(this: void, error: unknown): Promise<void>
}

/** Options for `workflow.onUpdate`. */
export interface UpdateHandlerOptions<Value = unknown> {
  /**
   * Refuses a new update by throwing, or by returning a falsy value other than `undefined`. It may read the function's
   * variables and `workflow.now()`, but must not change them, nor be async. A refusal adds no step, and a replay never
   * calls it. Default: every update is taken.
   */
  validate?(this: void, value: Value): unknown
}

/** Options for `workflow.defer`. A cleanup is retried until it succeeds, like a compensation. */
export interface CleanupOptions extends Pick<StepOptions, 'backoff' | 'timeout'>, Renamed {}

/** Options for `workflow.createToken`. */
export interface WorkflowTokenOptions {
  /** How long the token takes an answer, counted from its creation. Default `'7d'`, after which an uncaught `timeout` parks the run until the answer comes. */
  readonly timeout?: Duration
}

/** A question that a run has asked, and that takes one answer. */
export interface WorkflowToken<Value = unknown> {
  /** The secret to pass to `workflows.resolveToken`. It is safe in a URL, and reveals the run's name and id. */
  readonly token: string
  /** When it expires, in Unix milliseconds. */
  readonly expiresAtMs: number
  /**
   * Waits for the answer, which may have come already. Every call returns the same one. It can be a member of a `race`.
   * @throws `timeout` once the token has expired without an answer.
   */
  wait(this: void): Promise<Value>
}

/** Options for `workflow.transaction`. */
export interface TransactionOptions<Data, Result> extends Omit<StepOptions, 'compensate'>, Renamed {
  /** Undoes the step, once, in a transaction of its own. It runs only if the step has committed. */
  compensate?(data: Data, result: Result): unknown
  /**
   * The isolation level of a SQL step and its compensation. If it is set, a serialization failure or deadlock
   * reruns the transaction up to 50 times within one attempt. Default: the database's own level.
   */
  readonly isolation?: IsolationLevel
}

/** Options for `workflow.child`. */
export interface ChildOptions<Result> extends Renamed {
  /**
   * The child's id. If a run has it already, the step gets that run's outcome, and never cancels or compensates it.
   * Default: a generated id.
   */
  readonly id?: string
  /** Groups the child with other runs, for `search` and any `perKey` limits of its definition. Default: none. */
  readonly key?: string
  /** Up to 10 labels by which `search` finds the child. It does not inherit its parent's. Default: none. */
  readonly tags?: readonly string[]
  /** The version of the child's workflow that takes this input. Default: that of its handle. */
  readonly version?: number
  /** Rolls the child back unless it has ended or passed its point of no return within this time. Default: no limit. */
  readonly timeout?: Duration
  /** Undoes a child that has completed. One that is still running is cancelled, and undoes its own steps. */
  compensate?(result: Result, context: CompensationContext): unknown
}

/** A handle from `workflows.open`, `choreography` or `coordinator`. */
export interface ChildWorkflow<Input, Result> {
  readonly name: string
  /** Starts the workflow and waits for its result. */
  run(input: Input): Promise<Result>
}

/** Options for `workflow.race`. */
export interface RaceOptions {
  /** Waits for the losers to stop, and runs their `compensate` functions before the race settles. Default false. */
  readonly compensateLosers?: boolean
}

/** The result of a race: the branch that finished first. */
export type Winner<Members> = {
  [Name in keyof Members]: { readonly name: Name; readonly value: Awaited<Members[Name]> }
}[keyof Members]

/**
 * The context of a workflow. After a crash or a wait, the workflow function is replayed from its
 * start, and finished steps return their stored results. It must therefore be deterministic: put all I/O
 * inside steps, and await only calls of this context. Reusing a step name, as in a loop, creates a new step.
 */
export interface WorkflowContext<NextInput = unknown> {
  /** The id of this workflow. */
  readonly id: string
  /** The `version` of the definition that this run follows, or 1. With it, one function can serve several versions. */
  readonly version: number
  /**
   * Runs a function with retries, and stores its result: JSON of up to 16 MiB. It runs at least once, so pass
   * `key` on as an idempotency key. Use `Promise.all` for parallel steps.
   * @throws `failed` after the last attempt. Its `cause` has the original error's name, code and message.
   *
   * @example
   * ```ts
   * declare function charge(cents: number, key: string): Promise<string>
   * declare function refund(chargeKey: string): Promise<void>
   * althing.workflows.open('pay', async (workflow, cents: number) => {
   *   return await workflow.step('charge', ({ key }) => charge(cents, key), {
   *     compensate: (_receipt, { stepKey }) => refund(stepKey),
   *   })
   * })
   * ```
   */
  step<Result>(
    name: string,
    run: (context: RunningStep) => Result | Promise<Result>,
    options?: WorkflowStepOptions<Result>,
  ): Promise<Result>
  /**
   * Runs a step that takes effect exactly once: its writes to `althing.store` commit together with its result.
   *
   * @example
   * ```ts
   * althing.workflows.open('count', async (workflow) => {
   *   await workflow.transaction('add', async (data) => {
   *     data.put('total', ((await data.get<number>('total')) ?? 0) + 1)
   *   })
   * })
   * ```
   */
  transaction<Result>(
    name: string,
    run: (data: StoreChanges, context: StepContext) => Result | Promise<Result>,
    options?: TransactionOptions<StoreChanges, Result>,
  ): Promise<Result>
  /**
   * Runs a step that takes effect exactly once, in a transaction of your SQL database. That transaction also
   * stores the result in the table `althing_steps`.
   */
  transaction<Connection, Result>(
    name: string,
    database: SqlDatabase<Connection>,
    run: (connection: Connection, context: StepContext) => Result | Promise<Result>,
    options?: TransactionOptions<Connection, Result>,
  ): Promise<Result>
  /**
   * Starts a child workflow exactly once, and waits for its result.
   * @throws `failed` if the child is rolled back.
   *
   * @example
   * ```ts
   * const shipping = althing.workflows.open<string, string>('shipping')
   * althing.workflows.open('order', (workflow, sku: string) => workflow.child('ship', shipping, sku))
   * ```
   */
  child<Input, Result>(
    name: string,
    workflow: ChildWorkflow<Input, Result>,
    input: Input,
    options?: ChildOptions<Result>,
  ): Promise<Result>
  /**
   * Waits on a durable timer, which survives restarts and occupies no worker. A negative number ends
   * the sleep at once, so `atMs - workflow.now()` is safe for a time that has passed.
   *
   * @example
   * ```ts
   * althing.workflows.open('trial', async (workflow, user: string) => {
   *   await workflow.sleep('trial period', '14d')
   *   await workflow.step('remind', () => console.log(`remind ${user}`))
   * })
   * ```
   */
  sleep(name: string, duration: Duration, options?: Renamed): Promise<void>
  /**
   * Waits for a signal with this name, and returns its payload. Signals sent earlier are buffered, and
   * received oldest first.
   * @throws `timeout` if none arrives within `timeout`. By default there is no limit.
   *
   * @example
   * ```ts
   * type Signals = { approved: { by: string } }
   * const reviews = althing.workflows.open<void, string, Signals>('review', async (workflow) => {
   *   return (await workflow.waitFor('approved', { timeout: '3d' })).by
   * })
   * const { id } = await reviews.start()
   * await reviews.signal(id, 'approved', { by: 'ada' })
   * ```
   */
  waitFor<Value = unknown>(name: string, options?: { readonly timeout?: Duration }): Promise<Value>
  /**
   * Waits for an update with this name, sent by `handle.update`. Unlike a signal, it gets a reply. It can be a
   * member of a `race`. An error that you throw before your next call refuses only the
   * update, unless it is `reject(error)`.
   * @throws `timeout` if none arrives within `timeout`. By default there is no limit.
   *
   * @example
   * ```ts
   * althing.workflows.open('booking', async (workflow, nights: number) => {
   *   const update = await workflow.waitForUpdate<number, number>('add nights')
   *   if (update.value < 1) await update.reject(new RangeError('add at least one night'))
   *   else await update.reply(nights + update.value)
   * })
   * ```
   */
  waitForUpdate<Value = unknown, Reply = unknown>(
    name: string,
    options?: { readonly timeout?: Duration },
  ): Promise<Update<Value, Reply>>
  /**
   * Handles every signal with this name, whatever the function is doing. Handlers run one at a time, in order of
   * arrival, and may call steps. The function waits for those, however slow they are. But it goes on beside a step that
   * keeps failing. An error counts as the function's.
   *
   * @example
   * ```ts
   * althing.workflows.open('export', async (workflow) => {
   *   let isPaused = false
   *   workflow.onSignal<boolean>('pause', (value) => (isPaused = value))
   *   await workflow.until('not paused', () => !isPaused)
   * })
   * ```
   */
  onSignal<Value = unknown>(name: string, handler: (value: Value) => unknown): void
  /**
   * Handles every update with this name, like {@link onSignal}. The sender gets the handler's result. It gets an error
   * instead if the handler throws `reject(error)`, passes on a step's failure, or throws before its first call.
   * The function waits for the handler's steps, sleeps and children, even through an outage.
   *
   * @example
   * ```ts
   * althing.workflows.open('cart', async (workflow) => {
   *   const items: string[] = []
   *   workflow.onUpdate<string>('add', (item) => items.push(item), { validate: () => items.length < 50 })
   *   await workflow.waitFor('checkout')
   * })
   * ```
   */
  onUpdate<Value = unknown>(
    name: string,
    handler: (value: Value) => unknown,
    options?: UpdateHandlerOptions<Value>,
  ): void
  /**
   * Waits until a condition on the function's variables holds, as after a handler has changed them. It can be a member
   * of a `race`.
   * @throws `timeout` if it does not hold within `timeout`. By default there is no limit.
   */
  until(name: string, condition: () => unknown, options?: { readonly timeout?: Duration }): Promise<void>
  /**
   * Registers cleanup that runs when this run ends: by a return, `continueAsNew` or a rollback.
   * The newest runs first. Call it before the step that needs it. `terminate` skips it, and lists it as unresolved.
   *
   * @example
   * ```ts
   * althing.workflows.open('support', async (workflow, user: string) => {
   *   workflow.defer('revoke', () => althing.store.delete(`admins/${user}`))
   *   await workflow.step('grant', () => althing.store.put(`admins/${user}`, true))
   *   await workflow.waitFor('done')
   * })
   * ```
   */
  defer(name: string, run: (context: StepContext) => unknown, options?: CleanupOptions): void
  /**
   * Creates an unguessable token, with which any process can answer this run once, as for an approval.
   *
   * @example
   * ```ts
   * althing.workflows.open('refund', async (workflow) => {
   *   const { token, wait } = await workflow.createToken<boolean>('approval', { timeout: '3d' })
   *   await workflow.step('ask', () => console.log(`https://example.com/approve/${token}`))
   *   return await wait()
   * })
   * ```
   */
  createToken<Value = unknown>(name: string, options?: WorkflowTokenOptions): Promise<WorkflowToken<Value>>
  /**
   * Waits for the first of several `step`, `sleep`, `waitFor` or `child` calls to settle, and cancels the
   * others. A cancelled `waitFor` consumes no signal. A losing step may still take effect: a rollback
   * compensates it, and a workflow that completes lists it in `status.unresolved`. A losing sleep or wait can join
   * a later race, and keeps its deadline.
   *
   * @example
   * ```ts
   * althing.workflows.open('invoice', async (workflow) => {
   *   const first = await workflow.race({ paid: workflow.waitFor('paid'), late: workflow.sleep('due', '30d') })
   *   return first.name
   * })
   * ```
   */
  race<Members extends Readonly<Record<string, Promise<unknown>>>>(
    members: Members,
    options?: RaceOptions,
  ): Promise<Winner<Members>>
  /**
   * Disables rollback from here on. A step that fails afterwards is retried, and eventually parked for an
   * operator. A step that is refused or reaches its own limit throws first, and parks
   * the run only if you do not catch that.
   */
  pointOfNoReturn(): Promise<void>
  /**
   * Acquires an application-level lock by name, which the workflow holds until it ends, even across crashes.
   * It waits until the lock is free, or for `waitTimeout` if you set that. A deadlock fails it.
   */
  lock(name: string, options?: { readonly waitTimeout?: Duration }): Promise<Fence>
  /**
   * Ends this run as if it had completed, and starts the function again with an empty history. It keeps the id, the
   * published state and unread signals, and takes the newest version. If a handler may sleep or wait, pass a function
   * that returns the input. It is called once the handler has finished.
   */
  continueAsNew(input?: NextInput | (() => NextInput)): Promise<never>
  /**
   * Versions a change to the workflow's code. Returns false in workflows that passed this point before the
   * change, and true in all others. A later call returns true once the run is past its
   * history, as in a loop's next round. So keep the result if two places depend on it.
   */
  patched(name: string): boolean
  /**
   * Publishes JSON, which others read with `state(id)`. Above 256 KiB the run goes on, but they get `too-large`.
   * A replay that computes another state parks the run.
   */
  setState(value: unknown): void
  /** Replaces the tags of an earlier call, for `search`. Those of the run's start stay. A run has at most 10 in all. */
  setTags(tags: readonly string[]): void
  /**
   * A replay-safe `Date.now()`. Returns the time at which the latest step or wait ended. A delayed or scheduled
   * run begins with its due time, even if it is late.
   */
  now(): number
  /** A replay-safe `Math.random()`. */
  random(): number
  /** A replay-safe `crypto.randomUUID()`. It cannot be computed from the run's id or keys. */
  uuid(): string
}
