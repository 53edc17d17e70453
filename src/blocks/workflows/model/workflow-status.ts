import {
  hasEnded,
  isDelayed,
  mayBeCancelled,
  placeOf,
  queuedJob,
  type RunRecord,
  type StepRecord,
  type UnresolvedEffect,
} from './run-record.ts'
import { unresolvedOf } from './unresolved.ts'
import type { runStates } from './run-status.ts'
import { judgeFailure } from '../../../core/retries/judge-failure.ts'
import { overdueSteps, parkedReason, parkedStep } from './parked-work.ts'

export const stepStates = [
  'running',
  'retrying',
  'waiting',
  'done',
  'failed',
  'undoing',
  'undone',
  'dropped',
  'deferred',
] as const
const openStates: readonly string[] = ['running', 'retrying', 'waiting', 'undoing']
const maxNamedSteps = 5
const keptKeyAdvice =
  '. Retries keep the idempotency key, so the service may repeat a stored refusal. If the step had no effect, restart from it to get a new key. That repeats all later steps too, so do a dry run first'
export const runActions = ['cancel', 'retry', 'skip', 'accept'] as const

/** A run is in exactly one of these. The SQL view `workflow_runs` has the same. */
export const workflowStates = [
  'queued',
  'running',
  'parked',
  'compensating',
  'completed',
  'failed',
  'cancelled',
  'timed-out',
  'terminated',
] as const

/** The state of a run in its status, in a search, in the command, in the console and in SQL. */
export type WorkflowState = (typeof workflowStates)[number]

/** The current state of one step, wait or child. */
export interface StepStatus {
  /** The step's name. Repeated names get the suffixes `#2`, `#3` and so on. */
  readonly name: string
  /**
   * The step's state. `undoing` and `undone` mean that its compensation is running or has finished. `dropped`
   * means that the step lost a race, or that the workflow stopped first. `deferred` is a cleanup that has yet to run.
   */
  readonly state: (typeof stepStates)[number]
  /** The number of attempts so far. */
  readonly attempts: number
  /** The error of the last attempt, if it failed. */
  readonly error?: string
  /** When the next attempt starts, or the sleep or wait ends, in Unix milliseconds. */
  readonly dueMs?: number
}

export const shownKinds = ['workflow', 'choreography', '2pc', '3pc', 'tcc'] as const

/** A workflow, a choreography, or the protocol of a distributed transaction. */
export type WorkflowKind = (typeof shownKinds)[number]

/** The current state of a workflow or transaction. */
export interface WorkflowStatus {
  /** The saga's state. `compensating` means that it is rolling back, and `aborted` that it has rolled back. */
  state: (typeof runStates)[number]
  /** The start time, in Unix milliseconds. */
  readonly atMs: number
  /** The end time, in Unix milliseconds. */
  endMs?: number
  /** The reason for the rollback. */
  error?: string
  /** The reason why the workflow is parked (paused for an operator). */
  parked?: string
  /** The handler, such as `on update raise`, for whose step or child the main function has paused. */
  readonly pausedBy?: string
  readonly kind: WorkflowKind
  /**
   * Where the run stands. `queued` waits for its key's turn, and `parked` for a fix or an operator. `failed`,
   * `cancelled` and `timed-out` have rolled back. `state` has fewer values, and calls those three `aborted`.
   */
  readonly runState: WorkflowState
  /** The name that the workflow or coordinator was defined with. */
  readonly name: string
  readonly id: string
  /** The version of the workflow that runs it. Absent if its definition has none. */
  readonly version?: number
  /** The `key` that it was started with. */
  readonly key?: string
  /** The `tags` that it was started with, and those of its last `setTags`. */
  readonly tags?: readonly string[]
  /** The workflow that started it with `workflow.child`. */
  readonly parent?: { readonly name: string; readonly id: string }
  /** For a run with a key: true until its turn has come. */
  readonly isQueued?: boolean
  /** While it waits for its `delay` or `at`: when it is due, in Unix milliseconds. */
  readonly dueMs?: number
  /** The `priority` that it was started with, unless that is 0. */
  readonly priority?: number
  /** Whether the transaction commits or aborts. Absent until that is decided. */
  readonly decision?: 'commit' | 'abort'
  /** The steps so far. In a commit protocol, each step is one call to a participant. */
  readonly steps: readonly StepStatus[]
  /**
   * Once the workflow has ended: the steps and children that may have taken effect, but are neither part of its
   * result nor safely compensated. Absent if there are none.
   */
  readonly unresolved?: readonly UnresolvedEffect[]
  /** The names of the steps in progress. */
  readonly openSteps: readonly string[]
  /** The actions that an operator can currently take without breaking a guarantee. */
  readonly actions: readonly (typeof runActions)[number][]
}

/** A run's public status. It leaves out inputs and results, which may hold data that an operator should not see. */
export function statusOf(path: string, record: RunRecord): WorkflowStatus {
  const { kind, tags, origin, timing } = record
  const { state, endMs, error, bug } = record.status
  const { turn, job, priority } = record.dispatch
  const pausedBy = pausingHandler(record)
  const pauseNote = pausedBy === undefined ? '' : `. The main function is paused until "${pausedBy}" ends`
  const parked = parkedReason(record)?.concat(pauseNote, parkedDetail(record))
  const { name, id } = placeOf(path)
  const isForward = state === 'running' || state === 'completed'
  const steps = record.steps.map((step) => stepStatus(step, record))
  const isDue = steps.some((step) => step.error !== undefined && step.dueMs !== undefined)
  const isSafe = {
    cancel: mayBeCancelled(record),
    retry: !hasEnded(record) && (parked !== undefined || isDue),
    skip:
      parkedStep(record) !== undefined ||
      (state === 'running' && bug?.isMismatch === true && !bug.isSkipUnsafe),
    accept: !hasEnded(record) && bug?.changedFacts !== undefined,
  }
  const direction = isForward ? 'commit' : 'abort'
  const decision = mayBeCancelled(record) || state === 'terminated' ? undefined : direction
  const unresolved = unresolvedOf(record)
  return {
    name,
    id,
    kind: kind === 'saga' ? 'workflow' : kind,
    state,
    runState: runStateOf(record),
    atMs: timing.startMs,
    endMs,
    error,
    parked,
    decision,
    ...(pausedBy && { pausedBy }),
    ...(turn && { key: turn.key, isQueued: job === queuedJob }),
    ...(isDelayed(record) && { dueMs: timing.dueMs }),
    ...(record.code.version && { version: record.code.version }),
    ...(priority && { priority }),
    ...(tags && { tags }),
    ...(origin.parent && { parent: placeOf(origin.parent.path) }),
    steps,
    ...(unresolved.length > 0 && { unresolved }),
    openSteps: steps.filter((step) => openStates.includes(step.state)).map((step) => step.name),
    actions: runActions.filter((action) => isSafe[action]),
  }
}

/** A handler pauses the main function while it has an open step or child, or holds back an outcome. */
function pausingHandler({ status, steps }: RunRecord): string | undefined {
  const message = steps.findLast(({ handles }) => handles !== undefined)
  if (status.state !== 'running' || message?.state !== 'done' || message.isHandled) return undefined
  const isWorking = ({ state, keyName, index }: StepRecord): boolean =>
    state === 'open' && keyName !== undefined && index > message.index && !message.isOvertaken
  const isHeld = ({ state, order }: StepRecord): boolean => state !== 'open' && order === undefined
  return steps.some((step) => isWorking(step) || isHeld(step)) ? message.name : undefined
}

/** What an operator should know besides the error: the other stuck compensations, or how to get past a refusal. */
function parkedDetail(record: RunRecord): string {
  const { state, isFinal, bug } = record.status
  const step = parkedStep(record)
  if (step === undefined || bug !== undefined) return ''
  if (state !== 'running') {
    const others = overdueSteps(record).filter((other) => other !== step)
    const names = others.slice(0, maxNamedSteps).map(({ name }) => `"${name}"`)
    const more = others.length > maxNamedSteps ? ` and ${others.length - maxNamedSteps} more` : ''
    return others.length === 0 ? '' : `. Also stuck: ${names.join(', ')}${more}`
  }
  if (step.kind !== 'step' || step.isSql === true || step.isUnused === true) return ''
  // A step that is retried although it has failed has lost its `cause`.
  const mayBeExhausted = isFinal === true && record.repair.hasExhaustedStep === true
  const isRetriedRefusal = !mayBeExhausted && step.retryAtMs !== undefined
  const isFinalRefusal = step.state === 'failed' && judgeFailure(step.cause).status !== undefined
  return isRetriedRefusal || (isFinalRefusal && step.retryAtMs === undefined) ? keptKeyAdvice : ''
}

export function runStateOf(record: RunRecord): WorkflowState {
  const { state, reason } = record.status
  if (state === 'aborted') return reason === 'failed' || reason === 'timed-out' ? reason : 'cancelled'
  if (hasEnded(record)) return state
  if (parkedReason(record) !== undefined) return 'parked'
  return state === 'running' && record.dispatch.job === queuedJob ? 'queued' : state
}

export function isFailing({ steps }: WorkflowStatus): boolean {
  return steps.some(
    ({ state, error }) => error !== undefined && (state === 'retrying' || state === 'undoing'),
  )
}

function stepStatus(step: StepRecord, record: RunRecord): StepStatus {
  const { name, undo } = step
  const work = undo !== undefined && (undo.attempts > 0 || undo.state === 'done') ? undo : step
  const { attempts, error, dueMs } = work
  if (step.role === 'cleanup' && work === step)
    return { name, attempts: 0, state: hasEnded(record) ? 'dropped' : 'deferred' }
  if (step.role === 'cleanup' && work.state === 'done') return { name, attempts, state: 'done' }
  if (work.state === 'done') return { name, attempts, state: work === undo ? 'undone' : 'done' }
  if (step.child?.state === 'cancelled' && record.status.state === 'compensating')
    return { name, attempts, state: 'undoing' }
  if (work === step && step.isLost === true) return { name, attempts, state: 'dropped' }
  if (work.state === 'failed') return { name, attempts, error, state: 'failed' }
  if (work === undo && !hasEnded(record)) return { name, attempts, error, dueMs, state: 'undoing' }
  if (record.status.state !== 'running') return { name, attempts, error, state: 'dropped' }
  if (step.kind !== 'step') return { name, attempts, error, dueMs, state: 'waiting' }
  return { name, attempts, error, dueMs, state: error === undefined ? 'running' : 'retrying' }
}
