// The contract between the workflow engine and the storage of runs. The engine knows no key, revision or table.
// `run-store-cases.test-support.ts` is the conformance suite. Reads are many and narrow, because fewer, wider ones
// would cost the hot paths a request or a key.
//
// A "receipt" is a marker that expires, and makes a request idempotent. An "owner" is the actor or hook that awaits a
// run.
import { digestOf } from '../../../core/block/digest.ts'
import type { Outcome } from '../../../core/block/owned-work.ts'
import type { SealedFields } from '../../../core/encryption/encryption.ts'
import type { SqlTransaction } from '../../../core/contracts/sql-transaction.ts'
import type { CallOptions, Fence, WriteOptions } from '../../../core/contracts/store.ts'
import { type RunEnd, type RunRecord, type RunUpdate, type StepRecord, updated } from '../model/run-record.ts'
import type { StoredError } from '../../../core/retries/stored-error.ts'
import type { RunJob, Wake } from './run-jobs.ts'
import type { RunSearch } from './run-search.ts'
import type { KeyWrites } from './store-changes.ts'
import type { HeldLock } from './run-locks.ts'
import type { SenderMarks } from '../../../core/schemas/received-data.ts'
import { type CancelReason, isOpen } from '../model/run-status.ts'
import type { FlatRun } from '../model/flat-run.ts'

/** One version of a run, perhaps without older steps and a large input. Pass it only to the store that returned it. */
export interface RunHead {
  /** `NAME/ID`. */
  readonly path: string
  readonly record: RunRecord
}

/** A run with all its steps. Its one reader may change and save it, and each save moves it to the new version. */
export interface StoredRun extends RunHead {
  /** The steps that the next save must write. The engine adds to it, and the store takes from it. */
  readonly changed: Set<StepRecord>
  /** The run's approximate size in the store. */
  readonly bytes: number
  /** True if loading the run costs more than reading its head, so that it is worth keeping in memory. */
  readonly isLong: boolean
}

/** An entry of a run's inbox: a signal, an update, or the end of a child. */
export interface StoredSignal extends SenderMarks, SealedFields {
  /** The signal's name. Absent for the end of a child. */
  readonly signal?: string
  /** JSON text. */
  readonly value?: string
  /** Set if the child did not complete: why. */
  readonly error?: string
  readonly cause?: StoredError | undefined
  /** Set by `signalWithStart`: the run to start if the current one ends without reading this signal. */
  readonly start?: FlatRun | undefined
  /** True if this signal has started the current run. */
  readonly hasStarted?: boolean
  /** Set if a restart has put this message back. `after` names the step that had ended last when a handler took it. */
  readonly redelivery?:
    | { readonly batch: string; readonly position: number; readonly after?: string }
    | undefined
  /** For an update that may be withdrawn: the wall time at which its caller gives up. */
  readonly untilMs?: number | undefined
  /** For a message with a key: the id of its receipt. */
  readonly sentId?: string | undefined
}

/** The fields of an entry that its sender gave. Only these are copied when a signal moves. */
export function contentOf({ signal, value, isInput, checkedBy, sentId }: StoredSignal): StoredSignal {
  return { signal, value, isInput, checkedBy, sentId }
}

export type InboxEntry = readonly [id: string, signal: StoredSignal]

/** The id under which a failed run keeps an unread signal. One that was stored by name has none of its own. */
export function keptIdOf([id, { signal }]: InboxEntry): string {
  return id || `signal-${digestOf(signal).slice(0, 32)}`
}

/** A signal that came after its run had failed. */
export interface LateSignal extends SenderMarks, Pick<StoredSignal, 'sentId'> {
  /** The digest of its key, if it has one. */
  readonly id: string
  readonly signal: string
  readonly value: string
}

export interface UpdateReply extends SealedFields {
  /** JSON text. */
  readonly value?: string
  readonly error?: StoredError
  /** True if a schema or validator has refused the update. It has had no effect, so its key can be sent again. */
  readonly isRefusal?: true
  /** Set if the update was withdrawn: the id under which a repeat with its key is sent. */
  readonly next?: string
}

/** One reader's position in the inbox of a run. */
export interface InboxReader {
  /** Whether the run has been sent anything, as far as this reader has seen. */
  readonly exists: boolean
  /** True if `see` has shown signals that `read` has not returned yet. */
  readonly hasUnread: boolean
  /** Signals that an older release stored by name instead of queuing them. Each stays until the run ends. */
  readonly named: ReadonlyMap<string, string>
  see(task: TaskStart): void
  /**
   * Returns the new entries, oldest first, without the caller's `heldCount` entries, which `isKnown` identifies. Their
   * values may be sealed.
   */
  read(heldCount: number, isKnown: (id: string) => boolean): Promise<InboxEntry[]>
  /** Whether at least this many signals are unread. Ends of children do not count. */
  holds(count: number, options?: CallOptions): Promise<boolean>
}

/** What a worker reads, from one snapshot, when it gets a job. */
export interface TaskStart {
  /** Absent unless the run is open. */
  readonly head: RunHead | undefined
  readonly cancel: CancelReason | undefined
  readonly hasInbox: boolean
  /** Whether the signal that the job announces is still unread. */
  readonly hasSignal: boolean
}

/** What the sender of a signal reads, from one snapshot. */
export interface Recipient {
  readonly head: RunHead | undefined
  readonly inbox: InboxReader
  readonly hasReceipt: boolean
}

export type RunCondition =
  /** Nobody has written the run since this version. */
  | { readonly is: 'unchanged'; readonly run: RunHead }
  /** The run is open, and has not ended since this version. Its steps may have advanced. */
  | { readonly is: 'still-open'; readonly run: RunHead }
  | { readonly is: 'open' | 'not-open' | 'not-ended' | 'not-cancelled'; readonly path: string }
  /** No signal has come since the reader's last read. */
  | { readonly is: 'inbox-unchanged'; readonly inbox: InboxReader }
  | { readonly is: 'no-signal'; readonly path: string; readonly id: string }
  | { readonly is: 'no-receipt'; readonly id: string }
  | { readonly is: 'still-held'; readonly lock: HeldLock }

export type RunChange =
  /** Stores a new run. Its owner can find it from this commit on. */
  | { readonly do: 'start'; readonly path: string; readonly record: RunRecord; readonly replacesEnded?: true }
  | SaveRun
  | EndRun
  /** A run without steps takes this one's place. It keeps the inbox, and the locks are released. */
  | { readonly do: 'continue'; readonly run: StoredRun; readonly record: RunRecord }
  /** A run with these steps takes the place of an open or ended one, and its cancellation is dropped. */
  | { readonly do: 'replace'; readonly run: StoredRun; readonly record: RunRecord }
  /** Adds unresolved effects to an ended run. It expires when it would have. */
  | { readonly do: 'amend'; readonly run: StoredRun; readonly fields: EndedFields }
  /** Deletes an ended run with its steps and notes. */
  | { readonly do: 'erase'; readonly run: StoredRun }
  /** Asks for a rollback. The run itself stays as it is. */
  | { readonly do: 'cancel'; readonly path: string; readonly reason: CancelReason }
  | { readonly do: 'send'; readonly path: string; readonly id: string; readonly signal: StoredSignal }
  /** Removes an entry that `InboxReader.read` has returned. */
  | { readonly do: 'take'; readonly path: string; readonly id: string; readonly signal: StoredSignal }
  /** These two record a late request on a failing or failed run, and expire with it. The signals are bounded. */
  | { readonly do: 'note-signal'; readonly run: RunHead; readonly signal: LateSignal }
  | { readonly do: 'note-cancel'; readonly run: RunHead }
  | { readonly do: 'receipt'; readonly id: string; readonly untilMs: number; readonly value?: object }
  | { readonly do: 'reply'; readonly id: string; readonly reply: UpdateReply; readonly untilMs: number }
  | { readonly do: 'erase-reply'; readonly id: string }

export type EndedFields = Pick<RunUpdate, 'effects' | 'output'>

/** The record of an ended run after the change `amend`. */
export function amended(record: RunRecord, fields: EndedFields): RunRecord {
  const { status } = record
  return { ...updated(record, fields), status: isOpen(status) ? status : { ...status, hasUnresolved: true } }
}

/** Stores the record and its changed steps. */
export interface SaveRun {
  readonly do: 'save'
  readonly run: StoredRun
  /** Values to store in place of the record's own. */
  readonly fields?: RunUpdate | undefined
  /** An operator has reset the failures of all steps, also of those that are not in `changed`. */
  readonly isRetried?: boolean | undefined
  /** Whether to notify the run's owner if this save parks the run. */
  readonly reportsParked?: boolean | undefined
  /** What the owner is then told, if the record is sealed. */
  readonly parkedText?: string | undefined
}

/** Ends the run, releases its locks and notifies its owner. The run is kept for `end.keepMs`. */
export interface EndRun {
  readonly do: 'end'
  readonly run: StoredRun
  readonly end: RunEnd
  /** `pass-on` leaves the queued signals to the next run of this id. */
  readonly inbox: 'empty' | 'clear' | 'pass-on'
  /** The signals to keep for `restoreSignals`, unless the store is full. The status then has `hasKeptSignals`. */
  readonly unread?: readonly InboxEntry[] | undefined
  /** Allows notifying the owner without a job. That adds a condition, so repeat a refused commit without this. */
  readonly mayShortcut?: boolean
  /** What the owner is told, if the record is sealed. */
  readonly outcome?: Outcome | undefined
}

/** An atomic change. It takes effect as a whole if every condition holds, and otherwise not at all. */
export interface RunCommit {
  readonly expect?: readonly RunCondition[]
  readonly changes?: readonly RunChange[]
  /** A further condition: this job is still the caller's. */
  readonly fence?: Fence | undefined
  readonly wake?: Wake | undefined
  /** The user's own reads and writes of the store, or those of a binding. */
  readonly userWrites?: KeyWrites | undefined
}

/** A commit of these changes that is refused if the run was written since this version. */
export function ifUnchanged(run: RunHead, ...changes: RunChange[]): RunCommit {
  return { expect: [{ is: 'unchanged', run }], changes }
}

/** A commit that is refused if one with this id came before. Its receipt lasts until this wall time. */
export function onlyOnce(id: string, untilMs: number, value?: object): RunCommit {
  return { expect: [{ is: 'no-receipt', id }], changes: [{ do: 'receipt', id, untilMs, value }] }
}

/** Reads one run, or one message. `open`, `signal` and `cancellation` share a request per turn of the event loop. */
interface RunReads {
  /** The open run, or else the ended one. */
  head(path: string, options?: CallOptions): Promise<RunHead | undefined>
  /** Like `head`, but only an open run. */
  open(path: string): Promise<RunHead | undefined>
  /** Adds the steps to a head, reading only what `earlier` lacks. `undefined` if the run was replaced or expired. */
  load(head: RunHead, options?: CallOptions, earlier?: StoredRun): Promise<StoredRun | undefined>
  /** Like `head`, but with all steps. Throws `corrupt` if a part of the run is lost. */
  read(path: string, options?: CallOptions): Promise<StoredRun | undefined>
  /** Like `read`, but it may leave out the input and all results, except the short ones of internal steps. */
  outline(path: string, options?: CallOptions): Promise<RunHead | undefined>
  /** The result of a completed run, as JSON text. Throws `not-found` if the run has expired meanwhile. */
  result(head: RunHead, options?: CallOptions): Promise<string | undefined>
  inbox(path: string): InboxReader
  signal(path: string, id: string): Promise<StoredSignal | undefined>
  cancellation(path: string): Promise<CancelReason | undefined>
  recipient(path: string, receiptId: string | undefined, options?: CallOptions): Promise<Recipient>
  hasReceipt(id: string): Promise<boolean>
  reply(id: string): Promise<UpdateReply | undefined>
  /** Reads through the user's open SQL transaction, and so sees what that sees. */
  within(transaction: SqlTransaction): SqlReads
}

/** What a worker needs for one task, which advances a run until it ends or has to wait. */
interface TaskAccess {
  /** Tasks that begin in one turn of the event loop share a request. */
  beginTask(path: string, signalId: string | undefined): Promise<TaskStart>
  /** The run that this process has just started with this record, without a read. */
  started(path: string, record: RunRecord): StoredRun
  /** Whether `head` is what the last save of `run` stored. If so, `run` moves to that version, and needs no load. */
  reuse(run: StoredRun, head: RunHead): boolean
  /**
   * Like `commit`, for a task. The first change must be that of the task's run, which a save encodes synchronously.
   * With `maxOutage`, the commit is repeated until the job is lost, and applied once. Throws `stale-token`.
   * `again` means that the run has moved within the store and nothing was written, so the caller must repeat the call.
   */
  advance(job: RunJob, commit: RunCommit): Promise<boolean | 'again'>
  /** Takes the lock for this open run if it is free, and returns its holder afterwards. Throws `stale-token`. */
  lock(key: string, path: string, fence: Fence): Promise<HeldLock | undefined>
}

/** Waits for changes that other processes make. */
interface RunWatching {
  /** Calls `check` whenever a signal or a cancellation may have come, until `signal` fires. */
  listen(path: string, what: 'signal' | 'cancel', check: () => void, signal: AbortSignal): void
  /** Reports an open run's changes, perhaps late, and `undefined` if it may have ended. The result stops that. */
  follow(path: string, onChange: (record: RunRecord | undefined) => void): () => void
  /** Waits for the run's end. Resolves with `undefined` if there is no such run. */
  ended(path: string, signal: AbortSignal): Promise<RunHead | undefined>
  /** Waits for an update's reply. Resolves with `undefined` if no update has this id. */
  replied(id: string, signal: AbortSignal): Promise<UpdateReply | undefined>
}

/** What is kept with a failed or ended run. */
interface EndedRuns {
  /** The signals that came after the run had failed, oldest first. */
  lateSignals(run: RunHead): Promise<LateSignal[]>
  wasCancelledLate(run: RunHead, options?: CallOptions): Promise<boolean>
  /** Puts the kept signals of this ended run back into its inbox, in order, unless the run has changed. Idempotent. */
  restoreSignals(run: RunHead): Promise<void>
  /** Calls `write` with a fence that a resume, replacement or erasure of the run breaks. It may skip a broken one. */
  whileEnded(ended: RunHead, write: (fence: Fence) => Promise<void>): Promise<void>
}

/** What the engine needs of a store. It concerns one run at a time. */
export interface RunStore extends RunReads, TaskAccess, RunWatching, EndedRuns {
  /** Returns false, and changes nothing, if a condition does not hold. */
  commit(commit: RunCommit, options?: WriteOptions): Promise<boolean>
}

/** What an adapter implements: the engine's store, the operators' listings, and expiry. */
export interface RunAdapter extends RunStore {
  readonly search: RunSearch
  /** Removes the runs, receipts and replies whose time is up. Any number of processes may do so at once. */
  sweep(nowMs: number, signal: AbortSignal): Promise<void>
}

export interface SqlReads {
  record(path: string): Promise<RunRecord | undefined>
  hasReceipt(id: string): Promise<boolean>
}

/** A run that no store has, for a replay that writes nothing. */
export function unstoredRun(path: string, record: RunRecord): StoredRun {
  return { path, record, changed: new Set(), bytes: 0, isLong: false }
}
