// The types of `step` and `transaction` in a workflow's function. Their results show what storing a value loses.
import type { Stored } from '../../../core/base/stored.ts'
import type { SqlDatabase } from '../sql/sql-database.ts'
import type { StoreChanges } from '../storage/store-changes.ts'
import type {
  RunningStep,
  StepContext,
  TransactionOptions,
  WorkflowStepOptions,
} from '../engine/workflow-context.ts'

type StepResult<Result> = unknown extends Result
  ? Result
  : Result extends { readonly ok: boolean; readonly status: number; readonly bodyUsed: boolean }
    ? Pick<Result, 'ok' | 'status'>
    : Stored<Result>

export interface StoredSteps {
  /**
   * Runs a function with retries, and returns its result as it was stored: up to 16 MiB, without methods. It runs at
   * least once, so pass `key` on as an idempotency key. See `WorkflowContext.step`.
   */
  step<Result>(
    name: string,
    run: (context: RunningStep) => Result | Promise<Result>,
    options?: WorkflowStepOptions<StepResult<Result>>,
  ): Promise<StepResult<Result>>
  /** Runs a step whose writes to `althing.store` commit together with its result. See `WorkflowContext.transaction`. */
  transaction<Result>(
    name: string,
    run: (data: StoreChanges, context: StepContext) => Result | Promise<Result>,
    options?: TransactionOptions<StoreChanges, StepResult<Result>>,
  ): Promise<StepResult<Result>>
  /** Runs a step that takes effect exactly once, in a transaction of your SQL database. */
  transaction<Connection, Result>(
    name: string,
    database: SqlDatabase<Connection>,
    run: (connection: Connection, context: StepContext) => Result | Promise<Result>,
    options?: TransactionOptions<Connection, StepResult<Result>>,
  ): Promise<StepResult<Result>>
}
