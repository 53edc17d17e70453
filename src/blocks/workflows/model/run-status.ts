// The state of a run, as a union. Each state lists the fields that it may have, and the compiler refuses all others.
//
//   running -> completed        running -> compensating -> aborted        running or compensating -> terminated
import type { StoredError } from '../../../core/retries/stored-error.ts'

export const runStates = ['running', 'compensating', 'completed', 'aborted', 'terminated'] as const

export type CancelReason = 'cancelled' | 'parent-cancelled'
export type RollbackReason = CancelReason | 'timed-out' | 'failed'
export type TerminationReason = 'terminated' | 'parent-terminated'

/** The `error` of a rollback that no failure has caused. The keys store these texts in place of the `reason`. */
export const reasonTexts = {
  cancelled: 'it was cancelled',
  'parent-cancelled': 'its parent cancelled it',
  'timed-out': 'its time was up',
} as const

export const terminationTexts = {
  byOperator: 'an operator ended it',
  byParent: 'its parent was terminated',
} as const

const ownTexts = new Set<unknown>([
  ...Object.values(reasonTexts),
  ...Object.values(terminationTexts).flatMap((text) => [text, `was terminated: ${text}`]),
])

/** True for an `error` in Althing's own words, which is never encrypted. */
export const isOwnText = (error: unknown): boolean => ownTexts.has(error)

/** Why a run is parked, which means stopped until an operator acts. */
export interface Parking {
  readonly text: string
  /** The name of the step at which the run stopped, if any. */
  readonly step?: string | undefined
  /** True if this task parked the run because its results are too large. Never stored. */
  readonly isOverfull?: true | undefined
}

/** A field that a replay computes differently, and a digest of its new values in all steps. */
export type ChangedFact = readonly [subject: string, digest: string]

/** An error in the workflow's code. It suspends the run, which workers then replay with a backoff. */
export interface Bug {
  readonly text: string
  /** How many replays in a row have ended in a bug. */
  readonly passes: number
  readonly stack?: string
  /** True if the code does not match the run's history. */
  readonly isMismatch?: boolean
  /** For a mismatch that only concerns steps: the stored steps that the code misses, and the new ones that it calls. */
  readonly gap?: { readonly missing: readonly string[]; readonly added: readonly string[] } | undefined
  /** For a mismatch: true if a skip may repeat an effect. */
  readonly isSkipUnsafe?: true | undefined
  /** The facts that the replay has changed. This also suspends a rollback. */
  readonly changedFacts?: readonly ChangedFact[] | undefined
  /** True if the schema refuses the stored input. */
  readonly isOfInput?: true | undefined
  /** The wait whose signal the function had just received. A skip drops that signal. */
  readonly signalWait?: string | undefined
  /** With `signalWait`: the id of a signal that the schema refuses. That signal is still in the inbox. */
  readonly refusedSignal?: string | undefined
  /** The wait for a token that has expired by default. The run still takes its answer. */
  readonly expiredWait?: string | undefined
  /** True if the error refused a wait whose time had passed. See `Replay.wasPassedOver`. */
  readonly isPastWait?: true | undefined
}

interface StatusFields {
  /** Set when work that must succeed cannot go on. Cleared by a retry, a skip, a rollback and the end. */
  readonly parked: Parking
  /** Set when the function throws because of a bug. Cleared by the next replay, and by a skip. */
  readonly bug: Bug
  /** Set at the point of no return, after which only a forced cancellation rolls back. That sets it to false. */
  readonly isFinal: boolean
  /** Set when the function fails: the stack trace of its own error. Past the point of no return, that parks the run. */
  readonly stack: string
  /** Set when a rollback begins, and replaced by a termination. This code decides what happens to the run. */
  readonly reason: RollbackReason | TerminationReason
  /** Set together with `reason`. This text is only for people. */
  readonly error: string
  /** Set when an error of the function begins the rollback: that error. */
  readonly cause: StoredError
  /** Set together with `cause` if the function passed on the failure of a step: the name of that step. */
  readonly culprit: string
  /** Set at the end, in Unix milliseconds. */
  readonly endMs: number
  /** Set on completion: what the function returned, as JSON text. Absent if the run continued as new. */
  readonly result: string
  /** Set at the end, or later, if steps may have had effects that nobody compensated. An operator should check them. */
  readonly hasUnresolved: boolean
  /** Set by the store at the end, if it has kept the unread signals for a resume. */
  readonly hasKeptSignals: true
  /** In an encrypted store: the errors, whose own fields then have placeholders. The engine never sees it. */
  readonly sealed: string
}

/** A state with its required fields, and the names of its optional ones. Other fields read as `undefined`. */
type State<Fields, Optional extends keyof StatusFields> = Readonly<Fields> &
  Partial<Pick<StatusFields, Optional | 'isFinal' | 'stack' | 'sealed'>> &
  Partial<
    Record<Exclude<keyof StatusFields, keyof Fields | Optional | 'isFinal' | 'stack' | 'sealed'>, undefined>
  >

type Stopped<Reason> = { reason: Reason; error: string }
type Rollback = Stopped<RollbackReason> & { isFinal?: false }
type Trouble = 'bug' | 'cause' | 'culprit'
type Leftovers = 'hasUnresolved' | 'hasKeptSignals'

export type OpenStatus =
  | State<{ state: 'running' }, 'parked' | 'bug'>
  | State<{ state: 'compensating' } & Rollback, 'parked' | Trouble>

export type EndedStatus =
  | State<{ state: 'completed'; endMs: number }, 'result' | 'hasUnresolved'>
  | State<{ state: 'aborted'; endMs: number } & Rollback, Trouble | Leftovers>
  | State<{ state: 'terminated'; endMs: number } & Stopped<TerminationReason>, Trouble | Leftovers>

/** `compensating` means that the run is rolling back, and `aborted` that it has rolled back. */
export type RunStatus = OpenStatus | EndedStatus

export function isOpen(status: RunStatus): status is OpenStatus {
  return status.state === 'running' || status.state === 'compensating'
}
