import type { Duration } from '../../../core/base/duration.ts'
import type { Fence } from '../../../core/block/fencing.ts'

export interface StepContext {
  /** The same for all attempts of this step: pass it on as an idempotency key. A compensation has its own. */
  readonly key: string
  /** 1 at first. */
  readonly attempt: number
  /** Grows whenever another process takes the saga over. */
  readonly token: number
  readonly signal: AbortSignal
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
}

/**
 * What the function of a saga works with. After a crash or a wait the function runs again from its start, and finished steps return their stored results. So do
 * everything inside steps, and await nothing else. Each name may be used once.
 */
export interface Saga {
  readonly id: string
  /** Runs at least once. The result is JSON of up to 64 KiB. Use `Promise.all` for parallel steps. */
  step<Result>(
    name: string,
    run: (context: StepContext) => Result | Promise<Result>,
    options?: SagaStepOptions<Result>,
  ): Promise<Result>
  /** Holds no process meanwhile. */
  sleep(name: string, duration: Duration): Promise<void>
  /** The value of `signal(id, name, value)`, even if that came first. Rejects with `timeout`. */
  waitFor<Value = unknown>(name: string, options?: { readonly timeout?: Duration }): Promise<Value>
  /** From here on nothing is undone: a failing step is retried, and at last parked for an operator. */
  pointOfNoReturn(): Promise<void>
  /** Marks a record as half done until the saga ends, also across crashes. Waits 30 s by default, then fails. */
  lock(name: string, options?: { readonly waitTimeout?: Duration }): Promise<Fence>
}
