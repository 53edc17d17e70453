// The types that `open` adds under `compatibility: '0.6'`. They are further overloads, so the plain types still fit.
import type { Stored } from '../../../core/base/stored.ts'
import type {
  NamedSchemas,
  SchemaInput,
  SchemaOutput,
  StandardSchema,
} from '../../../core/schemas/standard-schema.ts'
import type { SqlDatabase } from '../sql/sql-database.ts'
import type { StoreChanges } from '../storage/store-changes.ts'
import type {
  ContextWith,
  TypedWorkflow,
  TypedWorkflowContext,
  WorkflowSchemas,
  WorkflowWith,
} from './typed-signals.ts'
import type { Workflow } from './workflow.ts'
import type {
  RunningStep,
  StepContext,
  TransactionOptions,
  WorkflowContext,
  WorkflowStepOptions,
} from '../engine/workflow-context.ts'
import type { WorkflowOptions } from '../engine/workflow-options.ts'

type StepResult<Result> = unknown extends Result
  ? Result
  : Result extends { readonly ok: boolean; readonly status: number; readonly bodyUsed: boolean }
    ? Pick<Result, 'ok' | 'status'>
    : Stored<Result>

interface StoredSteps {
  /**
   * Runs a function with retries, and returns its result as it was stored: up to 16 MiB, without methods. It runs at
   * least once, so pass `key` on as an idempotency key. See {@link WorkflowContext.step}.
   */
  step<Result>(
    name: string,
    run: (context: RunningStep) => Result | Promise<Result>,
    options?: WorkflowStepOptions<StepResult<Result>>,
  ): Promise<StepResult<Result>>
  /** Runs a step whose writes to `althing.store` commit together with its result. See {@link WorkflowContext.transaction}. */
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

/** The input of `continueAsNew`. */
type NextInput<Setting, Input> = '0.6' extends Setting ? unknown : NoInfer<Input>

/** `althing.workflows` under `compatibility: '0.6'`: the type of a step's result shows what storing it loses. */
export interface StoredWorkflows<Setting = '0.6'> {
  /** Defines a durable workflow whose input is validated by `schema`, and takes its types from there and from `signals`. */
  open<Schema extends StandardSchema, Result = unknown, Signals extends NamedSchemas | undefined = undefined>(
    name: string,
    body:
      | ((
          workflow: StoredSteps & ContextWith<Signals, NextInput<Setting, SchemaOutput<Schema>>>,
          input: SchemaOutput<Schema>,
        ) => Promise<Result>)
      | undefined,
    options: WorkflowOptions & { readonly schema: Schema; readonly signals?: Signals },
  ): WorkflowWith<SchemaInput<Schema>, Result, Signals>
  /** Defines a durable workflow whose signals are validated by `signals`, and take their types from there. */
  open<Signals extends NamedSchemas, Input = unknown, Result = unknown>(
    name: string,
    body:
      | ((
          workflow: StoredSteps & ContextWith<Signals, NextInput<Setting, Input>>,
          input: Input,
        ) => Promise<Result>)
      | undefined,
    options: WorkflowOptions & { readonly signals: Signals },
  ): WorkflowWith<Input, Result, Signals>
  /**
   * Defines a durable workflow, and starts a worker for it in this process. If a step fails for good and `body` does
   * not catch the error, the steps are compensated. `body` must be deterministic: see {@link WorkflowContext}. Omit it
   * to get a handle without a worker.
   */
  open<Input = unknown, Result = unknown>(
    name: string,
    body?: (
      workflow: StoredSteps & WorkflowContext<NextInput<Setting, Input>>,
      input: Input,
    ) => Promise<Result>,
    options?: WorkflowOptions & WorkflowSchemas<Input>,
  ): Workflow<Input, Result>
  /** Defines a durable workflow with typed signals. `Signals` maps each signal's name to its payload. */
  open<Input, Result, Signals>(
    name: string,
    body?: (
      workflow: StoredSteps & TypedWorkflowContext<Signals, NextInput<Setting, Input>>,
      input: Input,
    ) => Promise<Result>,
    options?: WorkflowOptions & WorkflowSchemas<Input>,
  ): TypedWorkflow<Input, Result, Signals>
}

/** Nothing for a setting that the compiler does not know to be `'0.6'` or later, such as `any`. */
export type TypesOfSetting<Setting> = unknown extends Setting
  ? unknown
  : [Setting] extends [never]
    ? unknown
    : [Setting] extends ['0.6' | '0.7']
      ? { readonly workflows: StoredWorkflows<Setting> }
      : unknown
