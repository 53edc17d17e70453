// Where runs are kept. The engine asks only this contract, and knows no key, revision or table.
// `run-store-cases.test-support.ts` is its conformance suite.
//
//   workflow function -> engine -> RunStore -> keys of any Store (adapters/keys)
import type { SqlTransaction } from '../../../core/contracts/sql-transaction.ts'
import type { CallOptions, Fence, WriteOptions } from '../../../core/contracts/store.ts'
import { type RunEnd, type RunRecord, type RunUpdate, type StepRecord, updated } from '../model/run-record.ts'
import type { StoredError } from '../../../core/retries/stored-error.ts'
import type { RunJob, Wake } from './run-jobs.ts'
import type { RunSearch } from './run-search.ts'
import type { StoreChanges } from './store-changes.ts'
import type { HeldLock } from './run-locks.ts'
import type { SenderMarks } from '../../../core/schemas/received-data.ts'
import { type CancelReason, isOpen } from '../model/run-status.ts'
import type { FlatRun } from '../model/flat-run.ts'

/** One version of a run. The record may lack older steps and a large input. Only the store that gave it out takes it back. */
export interface RunHead {
  /** `NAME/ID`. */
  readonly path: string
  readonly record: RunRecord
}

/** A whole run, which its one reader may change and save. Each save moves it to the new version. */
export interface StoredRun extends RunHead {
  /** The steps that the next save must write. The engine adds to it, and the store takes from it. */
  readonly changed: Set<StepRecord>
  /** Roughly what it takes in the store. */
  readonly bytes: number
  /** Loading it costs more than reading its head, so it is worth keeping in memory. */
  readonly isLong: boolean
}

/** An entry of a run's inbox: a signal, an update, or the end of a child. */
export interface StoredSignal extends SenderMarks {
  /** Its name. Absent for the end of a child. */
  readonly signal?: string
  /** JSON text. */
  readonly value?: string
  /** The child did not complete. */
  readonly error?: string
  readonly cause?: StoredError | undefined
  /** Of `signalWithStart`: the run to start if the current one ends without reading this. */
  readonly start?: FlatRun | undefined
  /** This signal has started the current run. */
  readonly hasStarted?: boolean
  /** Of an update that may be withdrawn: the wall time at which its caller gives up. */
  readonly untilMs?: number | undefined
}

/** The part of an entry that its sender gave, for a copy in another place. */
export function contentOf({ signal, value, isInput, checkedBy }: StoredSignal): StoredSignal {
  return { signal, value, isInput, checkedBy }
}

export type InboxEntry = readonly [id: string, signal: StoredSignal]

/** A signal that came after its run had failed. */
export interface LateSignal extends SenderMarks {
  /** The digest of its key, if it has one. */
  readonly id: string
  readonly signal: string
  readonly value: string
}

export interface UpdateReply {
  /** JSON text. */
  readonly value?: string
  readonly error?: StoredError
  /** The update was withdrawn. A repeat with its key goes on under this id. */
  readonly next?: string
}

/** One reader's position in the inbox of a run. */
export interface InboxReader {
  /** Whether the run has been sent anything, as far as this reader has seen. */
  readonly exists: boolean
  /** The start of its task has shown signals that `read` has not returned yet. */
  readonly hasUnread: boolean
  /** Signals that were stored by name instead of queued. There is one of each name, and it stays until the run ends. */
  readonly named: ReadonlyMap<string, string>
  see(task: TaskStart): void
  /** The entries since the last read, oldest first. One call at a time. The caller holds `heldCount`, and those that `isKnown`. */
  read(heldCount: number, isKnown: (id: string) => boolean): Promise<InboxEntry[]>
  /** Whether at least this many signals are unread. Ends of children do not count. */
  holds(count: number, options?: CallOptions): Promise<boolean>
}

/** What a worker reads when it gets a job, all at one moment. */
export interface TaskStart {
  /** Absent unless the run is open. */
  readonly head: RunHead | undefined
  readonly cancel: CancelReason | undefined
  readonly hasInbox: boolean
  /** Whether the signal that the job announces is still unread. */
  readonly hasSignal: boolean
}

/** What a sender reads, all at one moment. */
export interface Recipient {
  readonly head: RunHead | undefined
  readonly inbox: InboxReader
  readonly hasReceipt: boolean
}

export type RunCondition =
  /** Nobody has written the run since this version. */
  | { readonly is: 'unchanged'; readonly run: RunHead }
  /** It is still open, and has not ended in between. Its steps may have gone on. */
  | { readonly is: 'still-open'; readonly run: RunHead }
  | { readonly is: 'open' | 'not-open' | 'not-ended' | 'not-cancelled'; readonly path: string }
  /** No signal has come since the reader last looked. */
  | { readonly is: 'inbox-unchanged'; readonly inbox: InboxReader }
  | { readonly is: 'no-signal'; readonly path: string; readonly id: string }
  | { readonly is: 'no-receipt'; readonly id: string }
  | { readonly is: 'still-held'; readonly lock: HeldLock }

export type RunChange =
  /** Opens a run. Its owner can find it from this commit on. */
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
  /** Notes on a failing or failed run. They go with it. A run keeps a bounded number of signals. */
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
  /** Stored in place of the record's own. */
  readonly fields?: RunUpdate | undefined
  /** An operator has reset the failures of all steps, also of those that are not in `changed`. */
  readonly isRetried?: boolean | undefined
  /** If this parks the run, its owner hears of it. */
  readonly reportsParked?: boolean | undefined
}

/** Ends the run, releases its locks and tells its owner. It is kept for its `keepMs`. */
export interface EndRun {
  readonly do: 'end'
  readonly run: StoredRun
  readonly end: RunEnd
  /** `pass-on` leaves the queued signals to the next run of this id. */
  readonly inbox: 'empty' | 'clear' | 'pass-on'
  /** Kept for `restoreSignals`, unless the store is full. The ended record then has `hasKeptSignals`. */
  readonly unread?: readonly InboxEntry[]
  /** It may tell its owner without a job. That adds a condition, so the caller must repeat a refused commit without this. */
  readonly mayShortcut?: boolean
}

/** Everything that must agree. It takes effect as a whole if every condition holds, and otherwise not at all. */
export interface RunCommit {
  readonly expect?: readonly RunCondition[]
  readonly changes?: readonly RunChange[]
  /** A further condition: this job is still the caller's. */
  readonly fence?: Fence | undefined
  readonly wake?: Wake | undefined
  /** The user's own reads and writes of the store. */
  readonly passenger?: StoreChanges | undefined
}

/** Commits these changes unless the run was written since this version. */
export function ifUnchanged(run: RunHead, ...changes: RunChange[]): RunCommit {
  return { expect: [{ is: 'unchanged', run }], changes }
}

/** A receipt that refuses a second commit with this id, until this wall time. */
export function onlyOnce(id: string, untilMs: number): RunCommit {
  return { expect: [{ is: 'no-receipt', id }], changes: [{ do: 'receipt', id, untilMs }] }
}

export interface RunStore {
  readonly search: RunSearch

  /** The open run, or else the ended one. */
  head(path: string, options?: CallOptions): Promise<RunHead | undefined>
  /** Like `head`, for an open run. Calls in one turn of the event loop share a request, as do those of the next three. */
  open(path: string): Promise<RunHead | undefined>
  beginTask(path: string, signalId: string | undefined): Promise<TaskStart>
  signal(path: string, id: string): Promise<StoredSignal | undefined>
  cancellation(path: string): Promise<CancelReason | undefined>
  recipient(path: string, receiptId: string | undefined, options?: CallOptions): Promise<Recipient>
  inbox(path: string): InboxReader

  /** Reads only what `earlier` lacks. `undefined`: the steps are gone, since the run has been replaced or has expired. */
  load(head: RunHead, options?: CallOptions, earlier?: StoredRun): Promise<StoredRun | undefined>
  /** The open run, or else the ended one. Throws `corrupt` if a part of it is lost. */
  read(path: string, options?: CallOptions): Promise<StoredRun | undefined>
  /** The run that this process has just started with this record, without a read. */
  started(path: string, record: RunRecord): StoredRun
  /** Whether `head` is what the last save of `run` stored. If so, `run` moves to that version. */
  reuse(run: StoredRun, head: RunHead): boolean
  /** The result of a completed run, as JSON text. Throws `not-found` if the run has expired meanwhile. */
  result(head: RunHead, options?: CallOptions): Promise<string | undefined>

  /** False: a condition did not hold. */
  commit(commit: RunCommit, options?: WriteOptions): Promise<boolean>
  /**
   * The commit of a task, whose first change is that of its run. A save reads the run before this returns.
   * With `maxOutage` it is repeated until the job is lost, and applied once. Throws `stale-token`.
   * `again`: the run has moved within the store, and nothing was written. Make the commit anew.
   */
  advance(job: RunJob, commit: RunCommit): Promise<boolean | 'again'>

  hasReceipt(id: string): Promise<boolean>
  reply(id: string): Promise<UpdateReply | undefined>
  /** Oldest first. */
  lateSignals(run: RunHead): Promise<LateSignal[]>
  wasCancelledLate(run: RunHead, options?: CallOptions): Promise<boolean>
  /** Puts the kept signals of this ended run back into its inbox, in order, unless it has changed. Idempotent. */
  restoreSignals(run: RunHead): Promise<void>

  /** Takes the lock for this open run if it is free, and returns it as it is held afterwards. Throws `stale-token`. */
  lock(key: string, path: string, fence: Fence): Promise<HeldLock | undefined>
  /** Lends a fence that breaks when this ended run is resumed, replaced or erased. If it has broken, `write` may not be called. */
  whileEnded(ended: RunHead, write: (fence: Fence) => Promise<void>): Promise<void>

  /** Calls `look` when such a thing may have come, until `signal` fires. */
  listen(path: string, what: 'signal' | 'cancel', look: () => void, signal: AbortSignal): void
  /** Reports the changes of an open run, perhaps late, and `undefined` if it may have ended. Returns what stops that. */
  follow(path: string, hear: (record: RunRecord | undefined) => void): () => void
  /** Waits for the end. `undefined`: there is no such run. */
  ended(path: string, signal: AbortSignal): Promise<RunHead | undefined>
  /** Waits for the reply. `undefined`: no update has this id. */
  replied(id: string, signal: AbortSignal): Promise<UpdateReply | undefined>

  /** Reads as the user's open SQL transaction sees the store. */
  within(transaction: SqlTransaction): SqlReads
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
