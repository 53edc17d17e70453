// Turns the options that a user gives to a step or transaction into what an `Activity` needs: the code to run, its
// limits and its compensation. It checks the values, and fills the gaps from the workflow's definition.
import { stepLife, type WithStepLife } from '../../../core/block/step-origin.ts'
import { durationArgument } from '../../../core/contracts/duration-argument.ts'
import { wholeNumber } from '../../../core/contracts/whole-number.ts'
import { patientRetries } from '../../../core/retries/retry-policy.ts'
import { backoffFrom } from '../../queues/queue-settings.ts'
import type { RetryOptions } from '../model/after-failure.ts'
import { isWorkflow, type RunRecord, stepKeyOf, type StepRecord } from '../model/run-record.ts'
import { valueIn } from '../model/values.ts'
import type { SqlSteps } from '../sql/sql-steps.ts'
import type { RunChange } from '../storage/run-store.ts'
import type { StoreChanges } from '../storage/store-changes.ts'
import type { AttemptLimits } from './attempt.ts'
import type { Components } from './components.ts'
import type { RunningStep, StepContext, TransactionOptions, WorkflowStepOptions } from './workflow-context.ts'

export interface ActivityOptions extends AttemptLimits, RetryOptions {
  /** Only an atomic activity gets `data`. */
  readonly run: (context: RunningStep, data: StoreChanges) => unknown
  /** True for an ordinary step, which may run again whatever became of an earlier attempt. */
  readonly isRepeatable?: boolean
  /** True if its only effects are writes to the store, which commit with its result. */
  readonly isAtomic?: boolean
  /** For an atomic activity: the engine's own changes, which commit with it. */
  readonly changes?: () => readonly RunChange[]
  /** Runs before a SQL step fails for good. It keeps the attempts from committing late, or finds that one has. */
  readonly fenceOff?: (context: RunningStep) => Promise<{ readonly result: unknown } | undefined>
}

/** Returns the compensation of a step when that is due, or `undefined` if there turns out to be nothing to undo. */
export type Undo = (step: StepRecord) => ActivityOptions | undefined

type TransactionCode = (data: never, context: StepContext) => unknown
type AnyTransactionOptions = TransactionOptions<never, never>
type Limits = Omit<ActivityOptions, 'run'>

export function limitsOf(
  { journal, definition }: Pick<Components, 'journal' | 'definition'>,
  { attempts, backoff, timeout, heartbeatTimeout }: Omit<WorkflowStepOptions, 'compensate'>,
): Limits {
  const defaults = definition.options
  const heartbeatMs =
    heartbeatTimeout === undefined ? undefined : durationArgument('heartbeatTimeout', heartbeatTimeout, 1)
  const limit = timeout ?? (heartbeatMs === undefined ? defaults.stepTimeout : undefined)
  return {
    timeoutMs: limit === undefined ? Infinity : durationArgument('timeout', limit),
    heartbeatMs,
    backoff: backoff === undefined ? defaults.backoff : backoffFrom(backoff),
    attempts: wholeNumber('attempts', attempts ?? defaults.attempts ?? patientRetries.attempts, 1, 1e6),
    isOpenEnded: isWorkflow(journal.record) && (attempts ?? defaults.attempts) === undefined,
  }
}

/** The compensation of an ordinary step or of a child. */
export function undoOf(
  record: RunRecord,
  options: Pick<WorkflowStepOptions, 'compensate'>,
  limits: Limits,
): Undo | undefined {
  if (!options.compensate) return undefined
  return (step) => ({
    ...limits,
    run: (context) =>
      options.compensate?.(valueIn(step.result), { ...context, stepKey: stepKeyOf(record, step) }),
  })
}

export function storeTransaction(
  code: TransactionCode,
  options: AnyTransactionOptions,
  limits: Limits,
): readonly [ActivityOptions, Undo] {
  const atomic = { ...limits, isAtomic: true }
  const undo: Undo = ({ state, result }) =>
    state === 'done'
      ? { ...atomic, run: (_, data) => options.compensate?.(data as never, valueIn(result) as never) }
      : undefined
  return [{ ...atomic, run: (context, data) => code(data as never, context) }, undo]
}

export function sqlTransaction(
  { record, dialect }: Components['journal'],
  steps: SqlSteps<never>,
  code: TransactionCode,
  options: AnyTransactionOptions,
  limits: Limits,
): readonly [ActivityOptions, Undo] {
  const settings = { isolation: options.isolation, signalWithinMs: limits.timeoutMs }
  const activity: ActivityOptions = {
    ...limits,
    run(context) {
      const work = afterLock(context, (connection: never) => code(connection, context))
      return steps.run(context.key, context.signal, work, settings, dialect)
    },
    fenceOff: ({ key, signal }) => steps.shutOut(key, { ...settings, signal }),
  }
  const undo: Undo = (step) => ({
    ...limits,
    run: (context) =>
      steps.undo(
        stepKeyOf(record, step),
        step.state === 'done' ? { result: valueIn(step.result) } : undefined,
        afterLock(context, (connection, result) => options.compensate?.(connection, result as never)),
        { ...settings, signal: context.signal },
      ),
  })
  return [activity, undo]
}

/** A SQL step first waits for its row, which a frozen attempt may still hold. That wait is not the step's own work. */
function afterLock<Args extends unknown[]>(
  context: RunningStep & WithStepLife,
  work: (...args: Args) => unknown,
): typeof work {
  const life = context[stepLife]?.()
  life?.awaitLock()
  return (...args) => {
    life?.touch()
    return work(...args)
  }
}
