import type {
  NamedSchemas,
  SchemaInput,
  SchemaOutput,
  StandardSchema,
} from '../../../core/schemas/standard-schema.ts'
import type { WorkflowContext } from '../engine/workflow-context.ts'
import type { Workflow, SignalOptions } from './workflow.ts'
import type { SignalOutcome } from '../engine/signals.ts'

/** A {@link WorkflowContext} with typed signals. `Signals` maps each signal's name to its payload. */
export interface TypedWorkflowContext<Signals, NextInput = unknown>
  extends Omit<WorkflowContext<NextInput>, 'waitFor' | 'onSignal'> {
  /** Handles every signal with this name. See {@link WorkflowContext.onSignal}. */
  onSignal<Name extends keyof Signals & string>(name: Name, handler: (value: Signals[Name]) => unknown): void
  /** Waits for a signal, and returns its payload. See {@link WorkflowContext.waitFor}. */
  waitFor<Name extends keyof Signals & string>(
    name: Name,
    options?: Parameters<WorkflowContext['waitFor']>[1],
  ): Promise<Signals[Name]>
}

/** A {@link Workflow} with typed signals. Only the option `signals` validates payloads at run time. */
export interface TypedWorkflow<Input, Result, Signals>
  extends Omit<Workflow<Input, Result>, 'signal' | 'sendSignal' | 'signalWithStart'> {
  /** Sends a signal to a running workflow. See {@link Workflow.signal}. */
  signal<Name extends keyof Signals & string>(
    id: string,
    name: Name,
    ...rest: undefined extends Signals[Name]
      ? [value?: Signals[Name], options?: SignalOptions]
      : [value: Signals[Name], options?: SignalOptions]
  ): Promise<boolean>
  /** Sends a signal, and returns its outcome. See {@link Workflow.sendSignal}. */
  sendSignal<Name extends keyof Signals & string>(
    id: string,
    name: Name,
    ...rest: undefined extends Signals[Name]
      ? [value?: Signals[Name], options?: SignalOptions]
      : [value: Signals[Name], options?: SignalOptions]
  ): Promise<SignalOutcome>
  /** Sends a signal, and starts the workflow if needed. See {@link Workflow.signalWithStart}. */
  signalWithStart<Name extends keyof Signals & string>(
    id: string,
    name: Name,
    value: Signals[Name],
    options?: Parameters<Workflow<Input>['signalWithStart']>[3],
  ): ReturnType<Workflow['signalWithStart']>
}

/** The schemas of a workflow. A worker checks every value that it gets, and a handle with schemas refuses a bad one at once. */
export interface WorkflowSchemas<Input = unknown> {
  /**
   * Validates the input of each start, and the run gets what it returns. It accepts any Standard Schema, such as
   * Zod, Valibot or ArkType. Default: none.
   */
  readonly schema?: StandardSchema<Input>
  /** The schema of each signal's payload. This handle refuses other signals. It also checks updates of these names. Default: none. */
  readonly signals?: NamedSchemas
}

/** The context of a workflow whose signals have these schemas, if any. */
export type ContextWith<Signals, NextInput = unknown> = Signals extends NamedSchemas
  ? TypedWorkflowContext<{ [Name in keyof Signals]: SchemaOutput<Signals[Name]> }, NextInput>
  : WorkflowContext<NextInput>

/** The handle of a workflow whose signals have these schemas, if any. */
export type WorkflowWith<Input, Result, Signals> = Signals extends NamedSchemas
  ? TypedWorkflow<Input, Result, { [Name in keyof Signals]: SchemaInput<Signals[Name]> }>
  : Workflow<Input, Result>
