import type { Duration } from '../../../core/base/duration.ts'
import type { Fence } from '../../../core/block/fencing.ts'
import type { StoreChanges } from '../commit/store-ledger.ts'
import type { SqlDatabase } from '../sql/sql-database.ts'

export interface StepContext {
  /** The same for all attempts of this step: pass it on as an idempotency key. A compensation has its own. */
  readonly key: string
  /** 1 at first. */
  readonly attempt: number
  /** Grows whenever another process takes the saga over. */
  readonly token: number
  readonly signal: AbortSignal
}

export interface RunningStep extends StepContext {
  /** What an earlier attempt last gave to `heartbeat`. It may be a second older than that attempt's end. */
  readonly progress: unknown
  /** Says that the step is alive, and how far it is, as JSON. If the saga was cancelled, `signal` then fires. */
  heartbeat(this: void, progress?: unknown): void
}

export interface CompensationContext extends StepContext {
  /** The `key` that the step had, to find the effect that is to be undone. */
  readonly stepKey: string
}

export interface StepOptions<Result = unknown> {
  /** Undoes the step. `result` is `undefined` if the step failed or was interrupted: it may or may not have happened. */
  compensate?(result: Result | undefined, context: StepContext): unknown
  /** Default 3. Throwing `reject(reason)` ends them at once. */
  readonly attempts?: number
  /** For each attempt. Default `'5m'`. */
  readonly timeout?: Duration
}

/** The options as `saga.step` takes them: the compensation also gets `stepKey`. */
export interface SagaStepOptions<Result = unknown> extends StepOptions<Result> {
  compensate?(result: Result | undefined, context: CompensationContext): unknown
  /** An attempt fails after so long without a heartbeat. With this, `timeout` has no default. */
  readonly heartbeatTimeout?: Duration
}

export interface TransactionOptions<Data, Result> extends Omit<StepOptions, 'compensate'> {
  /** Undoes the step, once, in a transaction of its own. It runs only if the step has committed. */
  compensate?(data: Data, result: Result): unknown
}

export interface ChildOptions<Result> {
  /** The step fails if this id is taken. Default: a new one. */
  readonly id?: string
  /** As in `start`. */
  readonly timeout?: Duration
  /** Undoes a child that has completed. One that is still running is cancelled, and undoes its own steps. */
  compensate?(result: Result, context: CompensationContext): unknown
}

/** A handle from `transactions.saga`, `choreography` or `coordinator`. */
export interface ChildSaga<Input, Result> {
  readonly name: string
  run(input: Input): Promise<Result>
}

/** The member of a race that came first. */
export type Winner<Members> = {
  [Name in keyof Members]: { readonly name: Name; readonly value: Awaited<Members[Name]> }
}[keyof Members]

/**
 * What the function of a saga works with. After a crash or a wait the function runs again from its start, and finished steps return their stored results in the
 * order in which they came. So do everything inside steps, and await nothing else. A name that is used again, as in a loop, is a new step.
 */
export interface Saga {
  readonly id: string
  /** Runs at least once. The result is JSON of up to 64 KiB. Use `Promise.all` for parallel steps. */
  step<Result>(
    name: string,
    run: (context: RunningStep) => Result | Promise<Result>,
    options?: SagaStepOptions<Result>,
  ): Promise<Result>
  /** A step that takes effect exactly once: its writes to `althing.store` commit together with its result. */
  transaction<Result>(
    name: string,
    run: (data: StoreChanges, context: StepContext) => Result | Promise<Result>,
    options?: TransactionOptions<StoreChanges, Result>,
  ): Promise<Result>
  /** The same in a transaction of your SQL database, which also stores the result in table `althing_steps`. */
  transaction<Connection, Result>(
    name: string,
    database: SqlDatabase<Connection>,
    run: (connection: Connection, context: StepContext) => Result | Promise<Result>,
    options?: TransactionOptions<Connection, Result>,
  ): Promise<Result>
  /** Starts another saga, once, and gives its result. Rejects with `failed` if that is rolled back. */
  child<Input, Result>(
    name: string,
    saga: ChildSaga<Input, Result>,
    input: Input,
    options?: ChildOptions<Result>,
  ): Promise<Result>
  /** Holds no process meanwhile. */
  sleep(name: string, duration: Duration): Promise<void>
  /** Takes the oldest signal of this name, even if that came first. Rejects with `timeout`. */
  waitFor<Value = unknown>(name: string, options?: { readonly timeout?: Duration }): Promise<Value>
  /** The first outcome among calls of `step`, `sleep`, `waitFor` and `child`. The others are cancelled: a wait that has lost takes no signal. */
  race<Members extends Readonly<Record<string, Promise<unknown>>>>(members: Members): Promise<Winner<Members>>
  /** From here on nothing is undone: a failing step is retried, and at last parked for an operator. */
  pointOfNoReturn(): Promise<void>
  /** Marks a record as half done until the saga ends, also across crashes. Waits 30 s by default, then fails. */
  lock(name: string, options?: { readonly waitTimeout?: Duration }): Promise<Fence>
  /** Ends this run as if it had completed, and starts the function again with an empty history. The id, the state and waiting signals stay. */
  continueAsNew(input?: unknown): Promise<never>
  /** Guards a change of code: false in a saga that had passed this place before the change, otherwise true. */
  patched(name: string): boolean
  /** Publishes JSON of up to 64 KiB, which others read with `state(id)`. */
  setState(value: unknown): void
  /** In place of `Date.now()`: when the latest step or wait ended. A replay gives the same. */
  now(): number
  /** In place of `Math.random()`. A replay gives the same sequence. */
  random(): number
  /** In place of `crypto.randomUUID()`. A replay gives the same sequence. */
  uuid(): string
}
