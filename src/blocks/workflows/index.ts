/** Durable workflows. Programs get the service as `althing.workflows`. */
export { reject, retryAfter } from '../../core/retries/retry-errors.ts'
export { mysql, postgres, sqlite } from './sql/sql-database.ts'
export type { ChoreographedStep, StepResults } from './api/choreographed-step.ts'
export type {
  ChildOptions,
  CompensationContext,
  RaceOptions,
  RunningStep,
  WorkflowContext,
  StepContext,
  StepOptions,
  WorkflowStepOptions,
  WorkflowToken,
  WorkflowTokenOptions,
  TransactionOptions,
  Update,
  Winner,
} from './engine/workflow-context.ts'
export type { WorkflowOptions } from './engine/workflow-options.ts'
export type { TypedWorkflowContext, TypedWorkflow, WorkflowSchemas } from './api/typed-signals.ts'
export type { Workflow, RepeatedStartOptions, ResumeOptions, SignalOptions } from './api/workflow.ts'
export type { StartOptions, StartResult } from './commits/start-options.ts'
export type { SignalOutcome } from './engine/signals.ts'
export type { TokenOutcome } from './engine/tokens.ts'
export type { StepTry, UnresolvedEffect } from './model/run-record.ts'
export type { WorkflowKind, WorkflowState, WorkflowStatus, StepStatus } from './model/workflow-status.ts'
export type { WorkflowPage, WorkflowQuery } from './api/workflow-search.ts'
export type { WorkflowHistory, StepHistory } from './api/workflow-history.ts'
export type { Unfinished } from './api/workflow-search.ts'
export type { RerunPlan } from './repair/rerun.ts'
export type { SkipPlan } from './repair/skip-plan.ts'
export type { Ending, EndingHook } from '../../core/block/owned-work.ts'
