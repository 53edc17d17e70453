import type { Overruns } from '../../../core/serverless/attempt-meter.ts'
import { digestOf } from '../../../core/block/digest.ts'
import { keySegment, nameOfSegment } from '../../../core/block/names.ts'
import type { Outcome, Ownership } from '../../../core/block/owned-work.ts'
import type { StepEffect } from '../../../core/block/step-origin.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import type { ValueDialect } from '../../../core/contracts/values.ts'
import type { StoredError } from '../../../core/retries/stored-error.ts'
import { type ChangedFact, type EndedStatus, isOpen, type RunStatus } from './run-status.ts'

export const unresolvedReasons = [
  'no-compensation',
  'failed',
  'lost-race',
  'unfinished',
  'terminated',
  'unread-signal',
  'skipped-cleanup',
] as const

/** A step or child that may have taken effect, but is neither part of the workflow's result nor safely compensated. */
export interface UnresolvedEffect {
  /** The name of the step, child or signal. */
  readonly name: string
  /**
   * - `no-compensation`: the workflow was rolled back, and this step has no `compensate`.
   * - `failed`: the step failed, and the workflow completed. A step whose only attempt was refused, as with a 402, is
   *   not listed if the workflow caught that.
   * - `lost-race`: it lost a `race`, and the workflow completed.
   * - `unfinished`: it may still have been running when it was compensated, or when the workflow completed. Or its
   *   outcome is unknown, and its compensation got a 404.
   * - `terminated`: the workflow was terminated, which compensates nothing.
   * - `unread-signal`: a signal with this name was accepted, but the workflow ended without reading it. Or only
   *   a loser of `Promise.race` got it, which changed nothing.
   * - `skipped-cleanup`: this step never ran. It is in a `finally` block of a run that was stopped, or it was
   *   deferred in a run that was terminated or restarted.
   */
  readonly reason: (typeof unresolvedReasons)[number]
}

/** A run's path, `NAME/ID`, which identifies it in every store. Throws `invalid-argument`. */
export function pathOf(name: string, id: string): string {
  return `${keySegment('name', name)}/${keySegment('id', id)}`
}

export function placeOf(path: string): { readonly name: string; readonly id: string } {
  const slash = path.indexOf('/')
  if (slash < 0) return { name: nameOfSegment(path), id: '' }
  return { name: nameOfSegment(path.slice(0, slash)), id: nameOfSegment(path.slice(slash + 1)) }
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

/** The retry state of a step or of its compensation. */
export interface Attempts extends Overruns {
  state: 'open' | 'done' | 'failed'
  attempts: number
  failures: number
  /** How many of the failures were thrown with `counts: false`. */
  uncounted?: number
  /** Set after many failures of work that has no limit or must succeed. Retries slow down; the run shows as parked. */
  isOverdue?: true | undefined
  /** Set with `isOverdue` for a compensation that only an operator may retry. Read it with `awaitsOperator`. */
  isParked?: true | undefined
  /** When a resilience policy first refused one of its calls. */
  refusedSinceMs?: number
  /** How many values the workflow had drawn when it got this outcome. Present only if a step may have drawn some. */
  draws?: DrawCounts
  /** The number of consecutive attempts that were interrupted. */
  unended?: number
  error?: string
  stack?: string
  /** JSON text of the last heartbeat. */
  progress?: string
  /** See `sealed` in `RunStatus`. */
  sealed?: string | undefined
  /** Wall time of the next attempt, or of the end of a sleep or wait. */
  dueMs?: number
}

export type DrawCounts = Readonly<Record<'random' | 'uuid', number>>

export interface Child {
  readonly path: string
  /** The id of the message that the child's end sends to the parent. */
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
   * For a failed step: when it is retried, unless the function catches its failure. Set if its refusal may be a
   * proxy's, or if it has reached its own limit past the point of no return.
   */
  retryAtMs?: number | undefined
  /** The step's latest attempts. Set once one of them has failed. */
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
  /** For a child workflow: true once any deployed version of the code has given it a `compensate` function. */
  hasCompensation?: boolean
  /**
   * True if the compensation proves nothing: an attempt may still be running, or neither got a clear answer. Also true
   * for a declined step whose error the function has ignored.
   */
  isAbandoned?: boolean
  /** True if Althing added this step, such as for the reply to an update. It runs no application code. */
  isInternal?: boolean
  /** Set by `althing/ai`: `none` for a step that needs no manual check, and `external` for a tool. */
  readonly effect?: StepEffect | undefined
  /** For the wait of a token: the name of the signal that answers it. */
  readonly token?: string | undefined
  /** For a message that a handler has taken: the stored name of its signal or update. */
  readonly handles?: string | undefined
  /** True once that handler has finished. */
  isHandled?: true | undefined
  /** True once the function no longer waits for that handler, because its work has stalled. */
  isOvertaken?: true | undefined
  /**
   * For a handler's step: what its idempotency keys have in place of `name`, which counts the calls of all messages.
   * For a message without a `sentId`: its id in the inbox, from which its steps derive that.
   */
  readonly keyName?: string | undefined
  /** For a wait that has taken a message with a key: the id of that key's receipt. */
  sentId?: string | undefined
  /** `condition` marks the wait of `workflow.until`, and `cleanup` the step of `workflow.defer`. */
  readonly role?: 'condition' | 'cleanup' | undefined
  /** The reply, child's input or declared arguments that have left the run with this step. See `facts.ts`. */
  sent?: string | undefined
  /** The error with which the step failed for good. */
  cause?: StoredError
  /** True if the step's own code has rejected it, which is not logged as an error. Or it took an update that was refused. */
  isDeclined?: true | undefined
  /** True if the step calls a participant of a distributed transaction. */
  isBranch?: boolean
  /** True if the step also stores its result in the application's SQL database. */
  readonly isSql?: boolean
  /** The step's idempotency key, if it ran before a restart or a resume, or a binding has given it one. */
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

/** The names of the internal steps that run compensations while the run goes on. */
export const compensateLosers = 'compensate losers'
export const runCleanups = 'run cleanups'

export const runKinds = ['saga', 'choreography', '2pc', '3pc', 'tcc'] as const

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
  /** How the run's results and state are written. Such a dialect may turn a `Date` into text, and a `Map` into `{}`. */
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

/**
 * One run of a workflow or transaction. `flat-run.ts` maps it to its stored form.
 * A change replaces a whole group, so a shallow copy of a record is independent of it, except for `steps`.
 */
export interface RunRecord {
  readonly kind: (typeof runKinds)[number]
  status: RunStatus
  identity: Identity
  origin: Origin
  input: Input
  timing: Timing
  retention: Retention
  dispatch: Dispatch
  code: Code
  replay: ReplayMarks
  repair: Repair
  signals: Signals
  output: Output
  effects: Effects
  /** The steps, in start order. */
  readonly steps: StepRecord[]
  /** Labels for searches: those of the start, and after them those of the last `setTags`. */
  tags?: readonly string[] | undefined
  /** Set on reading a run that an older release began. Cleared if a worker finds the run without steps. */
  quirks?: RunQuirks | undefined
  /** Stored fields that the engine does not know: those of an adapter, or of a newer release. A save keeps them. */
  extra?: object | undefined
}

/** What tells this run from others with its id, and what its idempotency keys and random values derive from. */
interface Identity {
  /** Idempotency keys start with it. Set at the start, and replaced by a rerun and by the first compensation. */
  readonly nonce: string
  /** Set by the first compensation: the earlier `nonce`, from which the steps' keys still derive. */
  readonly stepNonce?: string | undefined
  /** Set by a store that replaces `nonce` to stage a large input: the first nonce, from which keys still derive. */
  readonly keyNonce?: string | undefined
  /**
   * The seed of the random values: the first nonce, a dash and a secret, since keys reveal the nonce. Set at the start.
   * A run of an older release lacks the secret, and gets a seed only when it is rerun.
   */
  readonly seed?: string | undefined
  /** The run's number within its id, and its own start time. Set after an earlier run or a delay, and by a schedule. */
  readonly period?: { readonly number: number; readonly atMs: number } | undefined
}

/** Who started the run, and who is told of its end. All fields are set at the start. */
interface Origin extends Ownership {
  /** The parent workflow, the id of the message that tells it of this run's end, and the key that both share. */
  readonly parent?: { readonly path: string; readonly mail: string; readonly key?: string | undefined }
  /** The tags of the steps that started this run and its nearest ancestors. */
  readonly lineage?: readonly string[] | undefined
  /** True if a schedule started this run or an ancestor. The nonces of its children then derive from its own. */
  readonly isScheduled?: true | undefined
}

interface Input {
  /** JSON text. Set at the start. */
  readonly text: string
  /** Set if the schema cannot check the stored input, which it has converted, or if an operator accepts that input. */
  readonly isUnchecked?: true | undefined
  /** Set by a starter without the schema, so that workers apply theirs. Cleared if that leaves the input as it is. */
  readonly isRaw?: true | undefined
}

/** Times are in Unix milliseconds. */
interface Timing {
  /** Set at the start. A rerun and `continueAsNew` keep it. */
  readonly startMs: number
  /** When the run rolls back by itself. Set from `timeout` at the start, or after the delay, and again by a rerun. */
  readonly deadlineMs?: number | undefined
  /** The `timeout` of the start. Set once a delay or a rerun moves the deadline. */
  readonly timeoutMs?: number | undefined
  /** Set by a start with a delay, and cleared when a worker finds the run due. It stays if the run ends before that. */
  readonly dueMs?: number | undefined
}

/** How long the run is kept after its end. See `retention.ts`. */
interface Retention {
  /** Set at the start, then by each replay while `isUnset`, and last by the end. */
  readonly keepMs: number
  /** Set if the starter chose no `keepFor`, so workers apply their definition's. A commit protocol then clears it. */
  readonly isUnset?: true | undefined
  /** Set while nobody has chosen `keepMs`, so that a failed run is kept for longer. */
  readonly isDefault?: true | undefined
  /** Set at the start of a child: the `keepFor` of its parent, or 0 if nobody chose that. */
  readonly inheritedMs?: number | undefined
}

/** The jobs and workers that advance the run. */
interface Dispatch {
  /** The queue of the run's jobs. Set at the start. A choreography changes it for each service. */
  readonly queue: string
  /** The priority of the run's jobs, which its children inherit. Set at the start. */
  readonly priority?: number | undefined
  /** The id of the job that advances the run, or `queuedJob`. Set by each task, and cleared when the task ends. */
  readonly job?: string | undefined
  /** The worker that keeps this long run in memory. Others offer it the run's jobs. Set when a task ends. */
  readonly worker?: string | undefined
  /** The id of the delayed job that wakes the run. Set when a task ends, and cleared when that job arrives. */
  readonly timer?: string | undefined
  /** When `timer` is due. A retry or a skip clears it, so that the next task sets a new timer. */
  readonly timerMs?: number | undefined
  /** Set by a start with a `key`: that key, and the id of the job that holds the run's turn among the key's runs. */
  readonly turn?: { readonly key: string; readonly job: string } | undefined
}

/** Which code may advance the run. A restart and a resume keep these fields. */
interface Code {
  /** Set by a starter that knows the definition's `version`, or else by the first worker. Changed by an upgrade. */
  readonly version?: number | undefined
  /** True if the starter had a schema, but not the function. Without a `version`, the run then takes the newest. */
  readonly isUndecided?: true | undefined
  /** The changes of facts that an operator has accepted. */
  readonly accepted?: readonly ChangedFact[] | undefined
  /** Set in the store if the run may have sealed values. The engine sees it only if it has no way to open them. */
  readonly isEncrypted?: true | undefined
}

/** What the workflow's code must match when it is replayed. */
interface ReplayMarks {
  /** The index of the first step that the code must reach again. Set by the first replay, and raised by repairs. */
  readonly checkedFrom?: number | undefined
  /** A range of steps before `checkedFrom` that the code must reach too. Set by a resume, and cleared by a skip. */
  readonly expected?: readonly [from: number, end: number] | undefined
  /** Steps that ran while the function passed its failure on. Other code may reuse the names. Set like `expected`. */
  readonly cleanups?: readonly string[] | undefined
  /** Added by `workflow.patched()`, each with the number of steps before it, and of its calls that returned false. */
  readonly patches?: readonly (readonly [name: string, steps: number, falseCalls?: number])[] | undefined
  /** The number of steps before the point of no return. Set at that point, and kept through a forced rollback. */
  readonly finalAt?: number | undefined
}

interface Repair {
  /** Set by a resume after the end: how often that has happened, and the nonce from which the steps' keys derive. */
  readonly resumed?: { readonly times: number; readonly nonce: string } | undefined
  /** Set by each resume, for the children that a worker has yet to resume. */
  readonly choices?: ResumeChoices | undefined
  /** Set once a step has used up its attempts. Cleared by a rerun. */
  readonly hasExhaustedStep?: true | undefined
}

interface Signals {
  /** The names of the `InboxReader.named` signals that the run has received. They stay in the store until its end. */
  readonly taken?: readonly string[] | undefined
  /** The id of a signal that the schema refuses. Set by a skip, and cleared once a worker has dropped the signal. */
  readonly dropped?: string | undefined
  /** The latest restarts that have put messages back into the inbox, oldest first. See `repair/redelivery.ts`. */
  readonly batches?: readonly string[] | undefined
}

/** What the run shows to the outside before its end. */
interface Output {
  /** Set by `setState`: its value, as JSON text. */
  readonly state?: string | undefined
  /** The state's anchor: the `order` of the function's last outcome before it set the state, plus 1. Or `unanchored`. */
  readonly stateAt?: number | undefined
  /** Set once a step may have called `setState`. A replay must then not replace the state with an older one. */
  readonly isStateFromStep?: boolean | undefined
  /** How many of the run's last `tags` are from `setTags`. */
  readonly ownTags?: number | undefined
  /** Set once a step has called `setTags`: the function's own calls count again from this anchor on. */
  readonly tagsAt?: number | undefined
  /** Set at the start, or by a worker, if the definition has an `output` stream. */
  readonly hasStream?: true | undefined
  /** The name of that stream. Set by each task. */
  readonly streamName?: string | undefined
  /** Grows by a short hash for each callback of an agent framework that has run, and for each decision of its loop. */
  readonly reported?: string | undefined
  /** Set by an agent framework: the W3C `traceparent` of its spans. */
  readonly trace?: string | undefined
}

/** Where a step has stored data outside its run's record. See `remnants.ts`. */
export type Remnant =
  | readonly [kind: 'child', path: string, mail: string]
  | readonly [kind: 'sql', key: string, step: string]
  | readonly [kind: 'reply', updateId: string]

/** What the run leaves in other systems, beyond its steps. */
interface Effects {
  /** The keys of the locks that the run has requested. Its end releases them. */
  readonly locks?: readonly string[] | undefined
  /** What may need a manual check: steps that earlier runs left uncompensated, and signals unread at the end. */
  readonly unresolved?: readonly UnresolvedEffect[] | undefined
  /** Set by a repair that discards steps: their remnants. Also set if the run replaces one that had earlier periods. */
  readonly discarded?: readonly Remnant[] | undefined
}

type RunGroup = Exclude<keyof RunRecord, 'kind' | 'status' | 'steps' | 'tags' | 'quirks' | 'extra'>

/** New values for some fields of some groups. */
export type RunUpdate = { readonly [Group in RunGroup]?: Partial<RunRecord[Group]> }

/** What the end of a run sets. */
export interface RunEnd {
  readonly status: EndedStatus
  readonly keepMs: number
}

/** The groups that an update names, each with its new values. */
export function updatedGroups(record: RunRecord, update: RunUpdate): Partial<RunRecord> {
  const groups: Partial<Record<RunGroup, object>> = {}
  for (const group of Object.keys(update) as RunGroup[])
    groups[group] = { ...record[group], ...update[group] }
  return groups as Partial<RunRecord>
}

export function updated(record: RunRecord, update: RunUpdate): RunRecord {
  return { ...record, ...updatedGroups(record, update) }
}

/** Returns a copy of the record, as this end leaves it. */
export function endedRecord(
  record: RunRecord,
  { status, keepMs }: RunEnd,
  hasKeptSignals = false,
): RunRecord {
  const ended = updated(record, { retention: { keepMs }, dispatch: { job: undefined } })
  ended.status = hasKeptSignals && status.state !== 'completed' ? { ...status, hasKeptSignals } : status
  return ended
}

/** What the run's owner is told of its end. */
export function runOutcome({ status }: RunRecord, result = ''): Outcome {
  const { state, error, reason = 'failed' } = status
  if (state === 'completed') return { state, result }
  if (reason === 'parent-terminated') return { state: 'terminated', error }
  return { state: reason === 'parent-cancelled' ? 'cancelled' : reason, error }
}

export function mayBeCancelled({ status }: RunRecord): boolean {
  return status.state === 'running' && status.isFinal !== true
}

/** When the run rolls back by itself. */
export function deadlineOf(record: RunRecord): number {
  return mayBeCancelled(record) ? (record.timing.deadlineMs ?? Infinity) : Infinity
}

/** Whether the run's steps call the participants of a commit protocol. */
export function isCommit({ steps }: RunRecord): boolean {
  return steps[0]?.isBranch === true
}

/** The `order` of the next outcome that the function gets. */
export function nextOrderIn({ steps }: RunRecord): number {
  return steps.reduce((next, { order = -1 }) => Math.max(next, order + 1), 0)
}

export function hasEnded({ status }: RunRecord): boolean {
  return !isOpen(status)
}

export function runNumberOf({ identity }: RunRecord): number {
  return identity.period?.number ?? 1
}

/** When this run began, which is later than `timing.startMs` after a delay or a `continueAsNew`. */
export function periodStartOf({ identity, timing }: RunRecord): number {
  return identity.period?.atMs ?? timing.startMs
}

/** Whether the run still waits for the `delay` or `at` of its start. */
export function isDelayed({ status, timing }: RunRecord): boolean {
  return timing.dueMs !== undefined && status.state === 'running'
}

export function versionOf({ code }: RunRecord): number {
  return code.version ?? 1
}

/** The anchor of a state that a replay need not set again, such as one from a step or from an earlier run. */
export const unanchored = -1

/** An older release stored no anchor. The function has then set the state at some point, unless it is inherited. */
export function stateAnchorOf(record: RunRecord): number {
  const { stateAt, isStateFromStep } = record.output
  const mayBeInherited = runNumberOf(record) > 1 || wasRerun(record)
  return stateAt ?? (mayBeInherited || isStateFromStep === true ? unanchored : 0)
}

/** The value of `dispatch.job` until a worker has begun a run that has a key. */
export const queuedJob = 'queued'

/** The nonce that identifies the run. It stays the same when the compensations get their own. */
export function stepNonceOf({ identity }: RunRecord): string {
  return identity.stepNonce ?? identity.nonce
}

/** Whether the run has another nonce than at its start, as after a resume or restart. */
export function wasRerun(record: RunRecord): boolean {
  return record.identity.seed?.startsWith(stepNonceOf(record)) === false
}

/** For a run that must get the same keys and random values after a restore. `source` must survive the restore. */
export function derivedIdentity(nonce: string, source: string): Pick<Identity, 'nonce' | 'seed'> {
  return { nonce, seed: `${nonce}-${digestOf(['seed', source, nonce]).slice(0, nonce.length)}` }
}

/** What follows the nonce in a step's idempotency keys. */
export function keySuffixOf({ name, keyName = name }: Pick<StepRecord, 'name' | 'keyName'>): string {
  return `.${encodeURIComponent(keyName)}`
}

/** The idempotency key of a step or its compensation. Actors recognise this shape, and remember such keys for a day. */
export function stepKeyOf(record: RunRecord, step: StepRecord, isUndo = false): string {
  const suffix = keySuffixOf(step)
  if (isUndo && record.identity.stepNonce !== undefined) return record.identity.nonce + suffix
  return step.key ?? stepNonceOf(record) + suffix
}

/** What to do about a run that has outgrown a limit. */
export function sizeAdvice({ steps }: RunRecord): string {
  const children = steps.filter(({ kind }) => kind === 'child').length
  return 2 * children > steps.length
    ? 'each child counts, so group them: start one child for each batch, and let it start the children of that batch'
    : 'use continueAsNew or child workflows'
}

/** `replay.expected`, unless a repeated step has failed again. The function may then take another course. */
export function expectedRange({ replay, steps }: RunRecord): ReplayMarks['expected'] {
  const { expected, checkedFrom = 0 } = replay
  const hasFailedAgain =
    expected && steps.slice(...expected).some(({ failedAt = -1 }) => failedAt >= checkedFrom)
  return hasFailedAgain ? undefined : expected
}

/** False for the commit protocols. */
export function isWorkflow({ kind }: Pick<RunRecord, 'kind'>): boolean {
  return kind === 'saga' || kind === 'choreography'
}

/** Whether the run is rolling back, or has ended without completing. It then keeps late requests for a resume. */
export function awaitsRepair({ kind, status }: RunRecord): boolean {
  return kind === 'saga' && status.state !== 'running' && status.state !== 'completed'
}

/** Whether an error has caused the run's rollback. Such a run is kept for a resume. */
export function isFailure(record: RunRecord): boolean {
  return awaitsRepair(record) && record.status.reason === 'failed'
}
