import { digestOf } from '../../../core/block/digest.ts'
import { keySegment, nameOfSegment } from '../../../core/block/names.ts'
import type { Outcome, Ownership } from '../../../core/block/owned-work.ts'
import type { StepEffect } from '../../../core/block/step-origin.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import type { ValueDialect } from '../../../core/contracts/values.ts'
import type { StoredError } from '../../../core/retries/stored-error.ts'

export const unresolvedReasons = [
  'no-compensation',
  'failed',
  'lost-race',
  'unfinished',
  'terminated',
  'unread-signal',
] as const

/** A step or child that may have taken effect, but is neither part of the workflow's result nor safely compensated. */
export interface UnresolvedEffect {
  /** The name of the step, child or signal. */
  readonly name: string
  /**
   * - `no-compensation`: the workflow was rolled back, and this step has no `compensate`.
   * - `failed`: the step failed, and the workflow caught the error and completed.
   * - `lost-race`: it lost a `race`, and the workflow completed.
   * - `unfinished`: it may still have been running when it was compensated, or when the workflow completed. Or its
   *   outcome is unknown, and its compensation got a 404.
   * - `terminated`: the workflow was terminated, which compensates nothing.
   * - `unread-signal`: a signal with this name was accepted, but the workflow ended without reading it. Or only
   *   a loser of `Promise.race` got it, which changed nothing.
   */
  readonly reason: (typeof unresolvedReasons)[number]
}

/** `NAME/ID`. Throws `invalid-argument`. */
export function pathOf(name: string, id: string): string {
  return `${keySegment('name', name)}/${keySegment('id', id)}`
}

export function placeOf(path: string): { readonly name: string; readonly id: string } {
  const [name = '', id = ''] = path.split('/').map(nameOfSegment)
  return { name, id }
}

/** The fields that name a run in a log line. */
export function logFieldsOf(path: string): Record<string, string> {
  const { name, id } = placeOf(path)
  return { workflow: name, id }
}

export function unknownRun(path: string): Error {
  const { name, id } = placeOf(path)
  return refusal('not-found', `there is no ${name} ${id}: it was never started, or ended too long ago`)
}

export function lostSteps(path: string): Error {
  return refusal('corrupt', `part of the history of ${decodeURIComponent(path)} was deleted from the store`)
}

export function queueOf(name: string, step?: string): string {
  return step === undefined ? `transactions/${name}` : `transactions/${name}/${step}`
}

/**
 * The retry state of a workflow step or of its compensation: the attempts made, the last error and when the next
 * is due.
 */
export interface Attempts {
  state: 'open' | 'done' | 'failed'
  attempts: number
  failures: number
  /** How many of the failures were thrown with `counts: false`. */
  uncounted?: number
  /** It has failed often, and has no limit or must succeed. The run shows as parked, while this is retried slowly. */
  isOverdue?: true | undefined
  /** When a resilience policy first refused one of its calls. */
  refusedSinceMs?: number
  /** How many values the workflow had drawn when it got this outcome. Present only if a step may have drawn some. */
  draws?: DrawCounts
  /** The number of consecutive attempts that were interrupted. */
  unended?: number
  /** How many whole calls of `work()` it has outlasted. */
  overruns?: number | undefined
  error?: string
  stack?: string
  /** JSON text of the last heartbeat. */
  progress?: string
  /** Wall time of the next attempt, or of the end of a sleep or wait. */
  dueMs?: number
}

export type DrawCounts = Readonly<Record<'random' | 'uuid', number>>

export interface Child {
  readonly path: string
  /** The id of the signal that its end sends to the parent. */
  readonly mail: string
  readonly state: 'new' | 'started' | 'cancelled' | 'ended'
  /** True if the child never started, or is certain not to complete. */
  readonly rollsBack?: boolean
  /** The step has only taken the outcome of a run that something else started, so it has nothing to undo. */
  readonly isJoined?: true
}

/** What to do with the steps that a resume lists as `undecided`. `'*'` stands for all that the other list does not name. */
export interface ResumeChoices {
  /** Steps to run again. A finished one gets a new idempotency key. Default: none. */
  readonly repeat?: readonly string[] | undefined
  /** Steps that keep their outcomes. Default: none. */
  readonly keep?: readonly string[] | undefined
}

/** One attempt of a step. */
export interface StepTry {
  /** The start time, in Unix milliseconds. */
  readonly atMs: number
  /** The end time, in Unix milliseconds. Absent while it runs, and after a crash. */
  readonly endMs?: number | undefined
  /** The start of its error message. */
  readonly error?: string | undefined
}

export const stepKinds = ['step', 'sleep', 'wait', 'child'] as const

export interface StepRecord extends Attempts {
  /** The step's name, unique within its workflow. Repeated names get the suffixes `#2`, `#3` and so on. */
  readonly name: string
  readonly kind: (typeof stepKinds)[number]
  /** The step's position in start order. */
  index: number
  /** The step's position in completion order, which a replay follows. */
  order?: number
  atMs: number
  endMs?: number
  /** For a failed step: the number of steps that had begun when the function got the failure. */
  failedAt?: number | undefined
  /**
   * Unless the function catches its failure, the step is reopened for this wall time. Its refusal may be a proxy's.
   * Or it has reached its own limit past the point of no return, and must then succeed.
   */
  retryAtMs?: number | undefined
  /** Its latest attempts, once one of them has failed. */
  tries?: readonly StepTry[] | undefined
  /** The steps that were running when something other than the workflow's function made this call. */
  readonly within?: readonly string[] | undefined
  /** The function made this call after a timer or I/O of its own, so a replay has to wait for it. */
  readonly isLate?: true | undefined
  /** For a child that runs again after its compensation: the `mail` of the ended child whose id it may take. */
  readonly replaces?: string | undefined
  /** True if the step was cancelled because another member of a `workflow.race()` finished first. */
  isLost?: boolean
  /** True if the step did not win its `race`, but has succeeded or is to be compensated. */
  isUnused?: boolean
  /** For a wait that got a signal after it had lost a `Promise.race`: the name of that signal. */
  lateSignal?: string | undefined
  /** For a step that is not done: whether an attempt may have taken effect. */
  isUncertain?: boolean
  /**
   * For a child workflow: true once any deployed version of the workflow's code has given it a `compensate`
   * function.
   */
  hasCompensation?: boolean
  /** True if its compensation proves nothing: an attempt may still be running, or both have had no clear answer. */
  isAbandoned?: boolean
  /** True if Althing added this step, such as for the reply to an update. It runs no application code. */
  isInternal?: boolean
  /** Set by `althing/ai`: `none` for a step that needs no manual check, and `external` for a tool. */
  readonly effect?: StepEffect | undefined
  /** For the wait of a token: the name of the signal that answers it. */
  readonly token?: string | undefined
  /** The error with which the step failed for good. */
  cause?: StoredError
  /** Its own code has rejected it, which is no error to log. */
  isDeclined?: true | undefined
  /** True if the step calls a participant of a distributed transaction. */
  isBranch?: boolean
  /** True if the step also stores its result in the application's SQL database. */
  readonly isSql?: boolean
  /** The step's idempotency key, if it ran before a restart or a resume. */
  key?: string
  child?: Child
  /** The lock that the step takes, and how long it waits for that. A stored step may lack the wait. */
  lock?: { readonly key: string; readonly waitMs?: number } | undefined
  /** How many values the workflow had drawn when it made this call. Absent if it drew none since its previous call. */
  readonly drawn?: Partial<DrawCounts>
  /** The step's result, serialized as JSON so that the saga's code cannot mutate it. */
  result?: string
  /** The attempts to compensate the step, if it has a compensation. */
  undo?: Attempts
  /** In a choreography, the queue of the service that ran the step. */
  readonly queue?: string
}

export const runKinds = ['saga', 'choreography', '2pc', '3pc', 'tcc'] as const
export const runStates = ['running', 'compensating', 'completed', 'aborted', 'terminated'] as const

export type CancelReason = 'cancelled' | 'parent-cancelled'

/** Why a run rolls back, or has ended without completing. */
export type EndReason = CancelReason | 'timed-out' | 'failed' | 'terminated' | 'parent-terminated'

/** The ways in which a stored run must differ from a new one, because its history or its code depends on them. */
export interface RunQuirks {
  /** A compensation gets the idempotency key of its step. */
  readonly sharesUndoKeys?: true
  /** The code may add, remove or rename the steps that the run has passed. */
  readonly matchesStepsByName?: true
  /** A step that is called inside another step runs, with a warning. */
  readonly allowsNesting?: true
  /** The error of an async helper that the function never awaits does not fail the run. */
  readonly ignoresUnawaitedErrors?: true
  /** How its results and state are written. Such a dialect may turn a `Date` into text, and a `Map` into `{}`. */
  readonly valueDialect?: ValueDialect
  /** A step may lack `isLate`, although the function called it after a timer or I/O of its own. */
  readonly hasUnmarkedLateCalls?: true
  /** A `patched` guard that was false stays false, until the run continues as new. */
  readonly keepsGuards?: true
  /** Tools and models from the AI SDK's `prepareCall` are not steps. */
  readonly skipsLateTools?: true
  /** The function gets the stored input as it is, even if the schema refuses it. */
  readonly toleratesRefusedInput?: true
  /** If `keepMs` has this value, nobody chose it. */
  readonly defaultKeepMs?: number
  /** The newer version of Althing that has begun the run. Workers leave the run to it. */
  readonly neededVersion?: string
  /** The stored fields from which the quirks derive. Only the store reads them. */
  readonly marks: object
}

/** One run of a workflow or transaction. Codes decide what happens to it, and texts are only for people. */
export interface RunRecord extends Ownership {
  readonly kind: (typeof runKinds)[number]
  /** Distinguishes this workflow from earlier ones with the same id. Idempotency keys start with it. */
  nonce: string
  /**
   * The original `nonce`, from which the steps' idempotency keys derive. It is set when `nonce` is changed to
   * give the compensations different keys.
   */
  stepNonce?: string
  /** A schedule started it or its ancestor. Its children's nonces then derive from its own. */
  readonly isScheduled?: true
  /** The input, as JSON text. */
  input: string
  /** The start time, in Unix milliseconds. */
  readonly atMs: number
  /** The end time, in Unix milliseconds. */
  endMs?: number
  readonly deadlineMs?: number
  /** Of a delayed run, until a worker has found it due. It stays if the run ends before that. */
  readonly dueMs?: number | undefined
  /** The priority of all its jobs. Its children inherit it. */
  readonly priority?: number | undefined
  /** The `timeout` of its start, once a delay, a restart or a resume has moved the deadline. */
  readonly timeoutMs?: number | undefined
  /** How often it was resumed after its end, and the nonce from which its steps' keys still derive. */
  readonly resumed?: { readonly times: number; readonly nonce: string } | undefined
  /** One of its steps has used up its attempts. */
  hasExhaustedStep?: true
  /** Steps before `checkedFrom` that a resumed run must reach before it begins a new one, as a range of indexes. */
  expected?: readonly [from: number, end: number] | undefined
  /** Kept steps that ran while the function was passing its failure on. Other code may use the same names. */
  cleanups?: readonly string[] | undefined
  /** Of the last resume, for the children that the worker has yet to resume. */
  choices?: ResumeChoices | undefined
  /** It has ended, and its unread signals are kept for a resume. */
  readonly hasKeptSignals?: true
  /** Its `key`, and the id of the jobs that give it its turn among that key's runs. */
  readonly turn?: { readonly key: string; readonly job: string } | undefined
  /** The labels that it was started with, for searches. */
  readonly tags?: readonly string[] | undefined
  /** The tags of the steps that started it and its nearest ancestors. */
  readonly lineage?: readonly string[] | undefined
  keepMs: number
  /** The starter chose no `keepFor`, so workers apply that of their definition. */
  isKeepUnset?: true | undefined
  /** Nobody chose `keepMs`, so a failure is kept for longer. */
  isKeepDefault?: true | undefined
  /** Of a child: the `keepFor` of its parent, or 0 if nobody chose that. */
  inheritedKeepMs?: number | undefined
  /** The steps, in start order. */
  readonly steps: StepRecord[]
  /** The worker that keeps this long run in memory. Others offer it the run's jobs. */
  worker?: string | undefined
  /** Absent for a run that behaves like a new one. It is dropped if a worker finds the run without steps. */
  quirks?: RunQuirks | undefined
  /**
   * The index of the first recorded step that the workflow's code must reach again when it is replayed.
   * Absent until a worker has run the workflow.
   */
  checkedFrom?: number
  /**
   * The code changes that the workflow has passed with `workflow.patched()`, each with the number of steps before it.
   * A guard in a loop also has the number of its calls that returned false.
   */
  patches?: readonly (readonly [name: string, steps: number, falseCalls?: number])[]
  /** The schema cannot judge the stored input, which it has converted. Or an operator has accepted that input. */
  isInputUnchecked?: true | undefined
  /** Its starter had no schema, so the worker applies its own. */
  isInputRaw?: true | undefined
  /** The id of a signal that the schema has refused, and that an operator has skipped. */
  droppedSignal?: string | undefined
  /** A short hash for each callback of an agent framework that has run, and that a replay must skip. */
  reported?: string | undefined
  /** The W3C `traceparent` of an agent framework's spans. */
  trace?: string | undefined
  /** The value last passed to `setState`, as JSON text. */
  shared?: string
  /** True if a step may have set that value, so a replay must not replace it with an older one. */
  isSharedByStep?: boolean
  /**
   * The seed of the saga's random values: its first nonce, a dash and a secret, since keys reveal the nonce. A stored
   * run may lack the secret, and then has a seed only after a restart.
   */
  readonly seed?: string | undefined
  /** What its steps' idempotency keys derive from, if that is not its `nonce`. */
  readonly keyNonce?: string | undefined
  /** The run's number and start time. Present only after an earlier run of its id or a delay, or on a schedule. */
  readonly run?: { readonly number: number; readonly atMs: number }
  /** The parent workflow, the id of the message that it gets when this workflow ends, and the key that they share. */
  readonly parent?: { readonly path: string; readonly mail: string; readonly key?: string | undefined }
  /** The signals that the workflow has already received. */
  takenSignals?: readonly string[]
  /**
   * The saga's state. `compensating` means that it is rolling back, and `aborted` that it has rolled back.
   */
  state: (typeof runStates)[number]
  /** True once the workflow has passed its point of no return. */
  isFinal?: boolean
  /** The number of steps before the point of no return. */
  finalAt?: number
  reason?: EndReason | undefined
  /** The reason for the rollback. */
  error?: string
  /** The step whose failure the function has passed on. */
  culprit?: string | undefined
  /** The stack trace of the error that the saga's function threw. */
  stack?: string
  /** The error that caused the rollback. */
  cause?: StoredError
  /**
   * Items that may need a manual check and are not in `steps`: uncompensated steps of earlier runs, and
   * unread signals.
   */
  unresolved?: readonly UnresolvedEffect[]
  /**
   * True if the workflow ended with steps that may have taken effect without being compensated, so an operator
   * should check them.
   */
  hasUnresolved?: boolean
  /** The reason why the workflow is parked (paused for an operator). */
  parked?: string
  /** With `parked`: the step that it has stopped at, if any. */
  parkedAt?: string | undefined
  /** This task has parked it because of the size of its results. */
  isOverfull?: true | undefined
  /** Set while a programming error suspends the workflow. It is retried automatically. */
  bug?: {
    readonly text: string
    readonly passes: number
    readonly stack?: string
    readonly isMismatch?: boolean
    /** With `isMismatch`, if the code fits in other respects: the steps that it misses, and those that it would begin. */
    readonly gap?: { readonly missing: readonly string[]; readonly added: readonly string[] } | undefined
    /** With `isMismatch`: a skip may repeat an effect. */
    readonly isSkipUnsafe?: true | undefined
    /** The schema refuses the stored input. */
    readonly isOfInput?: true | undefined
    /** The wait whose signal the function had just got. A skip drops that signal. */
    readonly signalWait?: string | undefined
    /** With `signalWait`: the id of a signal that the schema refuses. It is still in the inbox. */
    readonly refusedSignal?: string | undefined
    /** The error refused a wait whose time had passed. See `Replay.wasPassedOver`. */
    readonly isPastWait?: true | undefined
  }
  result?: string
  /** The keys of the locks that the workflow has requested. */
  locks?: readonly string[]
  /** True if its definition has an `output`. */
  hasOutput?: true | undefined
  /** The name of that stream, once a worker has begun the run. */
  outputName?: string | undefined
  /** The queue whose jobs run this workflow. */
  queue: string
  /** The id of the delayed job that will resume the workflow. */
  timer?: string
  timerMs?: number
  /** The queue job whose worker last wrote this record. Absent if that worker then suspended the workflow. */
  job?: string
}

/** What the end of a run sets. */
export type RunEnd = Pick<
  RunRecord,
  'state' | 'result' | 'error' | 'reason' | 'hasUnresolved' | 'endMs' | 'job' | 'parked'
> & { readonly keepMs?: number }

export function runOutcome({ state, error, reason = 'failed' }: RunRecord, result = ''): Outcome {
  if (state === 'completed') return { state, result }
  if (reason === 'parent-terminated') return { state: 'terminated', error }
  return { state: reason === 'parent-cancelled' ? 'cancelled' : reason, error }
}

export function mayBeCancelled({ state, isFinal }: RunRecord): boolean {
  return state === 'running' && isFinal !== true
}

/** When it rolls back by itself. */
export function deadlineOf(record: RunRecord): number {
  return mayBeCancelled(record) ? (record.deadlineMs ?? Infinity) : Infinity
}

/** Whether its steps call the participants of a commit protocol. */
export function isCommit({ steps }: RunRecord): boolean {
  return steps[0]?.isBranch === true
}

export function hasEnded({ state }: RunRecord): boolean {
  return state !== 'running' && state !== 'compensating'
}

export function runNumberOf({ run }: RunRecord): number {
  return run?.number ?? 1
}

/** It waits for the time that its start has set. */
export function isDelayed({ state, dueMs }: RunRecord): boolean {
  return dueMs !== undefined && state === 'running'
}

/** Stands in `job` until a worker has begun a run that has a key. */
export const queuedJob = 'queued'

/** It names the run, and stays when the compensations get their own. */
export function stepNonceOf({ stepNonce, nonce }: RunRecord): string {
  return stepNonce ?? nonce
}

/** Whether it has another nonce than at its start, as after a resume or restart. */
export function wasRerun(record: RunRecord): boolean {
  return record.seed?.startsWith(stepNonceOf(record)) === false
}

/** For a run that must get the same keys and random values again after a restore. `source` is the same then. */
export function derivedIdentity(nonce: string, source: string): Pick<RunRecord, 'nonce' | 'seed'> {
  return { nonce, seed: `${nonce}-${digestOf(['seed', source, nonce]).slice(0, nonce.length)}` }
}

/** Actors know these keys by their shape, and remember them for a day. */
export function stepKeyOf(record: RunRecord, step: StepRecord, isUndo = false): string {
  const suffix = `.${encodeURIComponent(step.name)}`
  if (isUndo && record.stepNonce !== undefined) return record.nonce + suffix
  return step.key ?? stepNonceOf(record) + suffix
}

/** None once a repeated step has failed, since the function may then take another course. */
export function expectedRange({ expected, steps, checkedFrom = 0 }: RunRecord): RunRecord['expected'] {
  return expected && steps.slice(...expected).some(({ failedAt = -1 }) => failedAt >= checkedFrom)
    ? undefined
    : expected
}

/** False for the commit protocols. */
export function isWorkflow({ kind }: Pick<RunRecord, 'kind'>): boolean {
  return kind === 'saga' || kind === 'choreography'
}

/** It is failing or has failed, and notes for a resume what callers ask of it meanwhile. */
export function awaitsRepair({ kind, state }: RunRecord): boolean {
  return kind === 'saga' && state !== 'running' && state !== 'completed'
}

/** It rolls back because of an error, and is then kept for a resume. */
export function isFailure(record: RunRecord): boolean {
  return awaitsRepair(record) && record.reason === 'failed'
}
