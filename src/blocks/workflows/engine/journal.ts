// Writes one run to the store while a worker holds its job. The engine changes the record in memory, through
// `lifecycle`, and the journal commits it: during a task, at a task's end, and at the run's end.
//
// Writes go one at a time. Each requires that nobody else has changed the run, and that nobody has cancelled it.
// A write that finds a cancellation begins the rollback. After a write has thrown, all later ones throw too.
// The inbox holds the run's unread signals. Each write also deletes those that the function has taken.
import { staleToken } from '../../../core/block/fencing.ts'
import { throughOutage } from '../../../core/block/outages.ts'
import type { StreamEnd } from '../../../core/block/run-output.ts'
import { isAlthingError, refusal } from '../../../core/contracts/errors.ts'
import type { ValueDialect } from '../../../core/contracts/values.ts'
import type { World } from '../../../core/contracts/world.ts'
import { hasOpenParent, joined, toParent } from '../commits/ending.ts'
import { keepPeriod, nextPeriodOf } from '../commits/periods.ts'
import { RunInbox } from '../commits/run-inbox.ts'
import type { RunParts } from '../commits/run-parts.ts'
import { countWorkflow } from '../commits/workflow-trace.ts'
import { History } from '../model/history.ts'
import { Lifecycle } from '../model/lifecycle.ts'
import { endedRecord, type RunRecord, type RunUpdate, type UnresolvedEffect } from '../model/run-record.ts'
import { alarmingOf, warnOfUnresolved } from '../model/unresolved.ts'
import type { RunJob } from '../storage/run-jobs.ts'
import type {
  EndRun,
  InboxEntry,
  RunChange,
  RunCommit,
  RunCondition,
  StoredRun,
  TaskStart,
} from '../storage/run-store.ts'
import { holderOf } from '../storage/run-tables.ts'
import type { KeyWrites } from '../storage/store-changes.ts'
import { firstIdOf } from './key-shares.ts'
import { settleUnreadSignals, startNextRun } from './next-run.ts'
import type { TaskJob } from './task-output.ts'
import type { CancelReason } from '../model/run-status.ts'

/** `refused`: the run is unchanged, but another condition of the commit did not hold. */
type CommitOutcome = 'written' | 'refused' | 'cancelled'

type Dispatch = RunRecord['dispatch']

/** With these codes the store refuses the user's own writes, and would do so again. */
const userErrorCodes: readonly string[] = [
  'invalid-argument',
  'too-large',
  'permission-denied',
  'lease-not-found',
]

const isRefusalOfWrites = (error: unknown): error is Error =>
  isAlthingError(error) && userErrorCodes.includes(error.code)

export class Journal {
  readonly parts: RunParts
  readonly world: World
  readonly run: StoredRun
  readonly path: string
  readonly history: History
  readonly record: RunRecord
  readonly lifecycle: Lifecycle
  readonly inbox: RunInbox
  /** The job of the current task. A dry replay has none. */
  job!: TaskJob
  /** The ended record, once that is stored. */
  ended: RunRecord | undefined
  /** True if this task's last commit has saved the open run. The worker may then keep the run in memory. */
  isSaved = false
  /** True until a task has stored its progress. The run's first steps may then have run without a record. */
  isUntouched: boolean
  /** True if an earlier delivery of this job may have crashed its process. Each start of a step is then stored. */
  isRedelivered = false
  /** True from this process's start of the run until its first write. The first step need not wait for a write. */
  isFresh = false
  #completionWrites: (() => Promise<KeyWrites | undefined>) | undefined
  readonly #reportsParked: boolean
  /** The signals whose waits have timed out since the last write. */
  readonly #timedOutSignals: string[] = []
  /** True while the store has the run as running, so a cancellation may come. */
  #isStoredAsRunning = false
  #lastWrite: Promise<unknown> = Promise.resolve()
  #queuedSave: Promise<void> | undefined

  /** `reportsParked`: the write that parks the run also tells its `onEnd` hook. */
  constructor(parts: RunParts, run: StoredRun, reportsParked = false) {
    this.parts = parts
    this.world = parts.world
    this.run = run
    this.path = run.path
    this.record = run.record
    this.history = new History(run)
    const wasReplayed = this.record.replay.checkedFrom !== undefined
    this.isUntouched = !wasReplayed && this.record.steps.length === 0
    this.lifecycle = new Lifecycle(this.history, parts.world)
    this.inbox = new RunInbox(parts, run.path, this)
    this.#reportsParked = reportsParked
  }

  /** How the run's results and published state are serialized. Absent for the usual way. */
  get dialect(): ValueDialect | undefined {
    return this.record.quirks?.valueDialect
  }

  /** `start` is what the worker has read for this task. The process that has just started the run reads nothing. */
  beginTask(job: RunJob, start?: TaskStart): void {
    this.job = job
    this.isFresh = start === undefined
    this.lifecycle.note({ dispatch: { job: job.id } })
    const isTimerJob = this.record.dispatch.timer === firstIdOf(job)
    if (isTimerJob) this.lifecycle.note({ dispatch: { timer: undefined, timerMs: undefined } })
    this.isRedelivered = job.attempt > 1 && !this.isSaved
    this.isSaved = false
    this.#isStoredAsRunning = this.record.status.state === 'running'
    if (start !== undefined) this.inbox.reader.see(start)
    if (start?.cancel !== undefined) this.#beginRollback(start.cancel)
  }

  /** Retries a call while the store is down. Failing would end the task, and lose the results of its running steps. */
  throughOutage<T>(call: () => Promise<T>): Promise<T> {
    return throughOutage(this.world, this.job.signal, call)
  }

  /** `writes` returns a binding's writes for the commit that completes the run. */
  completeWith(writes: () => Promise<KeyWrites | undefined>): void {
    this.#completionWrites = writes
  }

  noteTimeout(signal: string): void {
    this.#timedOutSignals.push(signal)
  }

  /** Stores the record. Callers share a write that has not begun. Afterwards the run may turn out to be cancelled. */
  save(): Promise<void> {
    this.#queuedSave ??= this.#enqueue(async () => {
      this.#queuedSave = undefined
      await this.#saveNow()
    })
    return this.#queuedSave
  }

  /**
   * Applies `change` to the record, and stores that together with `writes`, or neither. `change` returns a function
   * that reverts it. The result has an `error` if the store refuses `writes`, and would do so again.
   */
  saveWith(writes: RunCommit, change: () => () => void): Promise<{ isStored: boolean; error?: Error }> {
    return this.#enqueue(async () => {
      const { hasUnsavedChanges } = this.lifecycle
      const revert = change()
      // This write stores the change, so it needs no further save.
      this.lifecycle.hasUnsavedChanges = hasUnsavedChanges
      try {
        const isStored = (await this.#commit(this.#saveChange(), writes)) === 'written'
        if (!isStored) revert()
        return { isStored }
      } catch (error) {
        if (!isRefusalOfWrites(error)) throw error
        revert()
        return { isStored: false, error }
      }
    })
  }

  /**
   * Ends the task, and schedules a job for the wall time `dueMs`. At `Infinity`, only an event wakes the run.
   * `next` says where the next task runs, and whether the run keeps its place within its key's concurrency limit.
   */
  endTask(
    dueMs: number,
    next: Partial<Pick<Dispatch, 'queue' | 'worker' | 'turn' | 'priority'>> = {},
  ): Promise<void> {
    const { record, path, world } = this
    const { priority = record.dispatch.priority } = next
    const { queue = record.dispatch.queue, worker, turn = record.dispatch.turn } = next
    return this.#enqueue(async () => {
      const keepsTimer = record.dispatch.timerMs === dueMs && record.dispatch.queue === queue
      const needsTimer = !keepsTimer && dueMs !== Infinity
      const delayMs = Math.max(0, dueMs - world.clock.wallMs())
      const wake = needsTimer ? { queue, path, id: this.parts.jobs.newId(), delayMs, priority } : undefined
      const timer = keepsTimer ? record.dispatch.timer : wake?.id
      const timerMs = timer === undefined ? undefined : dueMs
      const fields = { dispatch: { queue, worker, timer, timerMs, turn, job: undefined } }
      if ((await this.#commit(this.#saveChange(fields), { wake })) === 'cancelled')
        return await this.#saveNow()
      if (!keepsTimer) this.#removeTimer()
      this.lifecycle.note(fields)
    })
  }

  /** Ends the run, unless a cancellation overtakes that. If a signal arrives meanwhile, it tries again. */
  endRun(state: 'completed' | 'aborted', result?: string): Promise<void> {
    const { parts, path, run, record, inbox } = this
    return this.#enqueue(async () => {
      // A run that has rolled back keeps its unread signals for a resume.
      const unread = new Map<string, InboxEntry>()
      for (let isFirstTry = true; ; isFirstTry = false) {
        if (!isFirstTry) await this.#storeLeftOutput()
        // The usual first try saves two reads: it assumes that no signal has come, and that the parent is still open.
        const mustRead = !isFirstTry || inbox.reader.hasUnread
        if (mustRead) await inbox.read()
        if (mustRead && state === 'completed') this.#assertNoAwaitedSignal()
        if (state === 'aborted') inbox.addUnreadTo(unread)
        // An unread `signalWithStart` starts the next run of this id.
        const hasNextRun = await settleUnreadSignals(this, () => this.#saveNow())
        const isOvertakenByCancel = state === 'completed' && record.status.state !== 'running'
        if (isOvertakenByCancel) return await this.#storeLeftOutput()
        const tellsParent = !mustRead || (await this.throughOutage(() => hasOpenParent(parts, record)))
        const end = this.lifecycle.end({ state, result })
        // A later run of this id, as after `signalWithStart`, continues the stream.
        const endsStream = state === 'completed' && isFirstTry && !hasNextRun
        const { streamEnd, ...writes } = await this.#lastWrites(endedRecord(record, end), endsStream)
        if (streamEnd === undefined && this.job.output?.left !== undefined) continue
        const change: EndRun = {
          do: 'end',
          run,
          end,
          inbox: inbox.fateAtEnd(hasNextRun),
          unread: [...unread.values()],
          // Telling the run's owner directly, without a job, adds a condition. A second try does without that.
          mayShortcut: isFirstTry && !this.#reportsParked,
        }
        const noNewSignal: RunCommit = { expect: [{ is: 'inbox-unchanged', inbox: inbox.reader }] }
        const outcome = await this.#commit(
          change,
          joined({ ...noNewSignal, ...writes }, tellsParent ? toParent(parts, record, end) : {}),
        ).catch((error: unknown) =>
          // The stream's writes may not fit beside those of the run.
          streamEnd !== undefined && isRefusalOfWrites(error) ? 'refused' : Promise.reject(error),
        )
        if (outcome === 'cancelled') return await this.#saveNow().then(() => this.#storeLeftOutput())
        // A signal has arrived, the parent has ended, or a binding's keys have changed.
        if (outcome === 'refused') continue

        if (streamEnd !== undefined) this.job.output?.onEnded(streamEnd)
        this.ended = endedRecord(record, end)
        countWorkflow(path, this.ended)
        this.#cleanUp(end.status.hasUnresolved === true ? alarmingOf(record, state) : [])
        return hasNextRun ? await startNextRun(parts, path) : undefined
      }
    })
  }

  /** Call it within a write. The output must follow the step results that it shows. */
  async #storeLeftOutput(): Promise<void> {
    const { output } = this.job
    if (output?.left === undefined) return
    await this.#saveNow()
    await output.flush(true)
  }

  /** What a binding and the run's stream add to its last commit. */
  async #lastWrites(
    ended: RunRecord,
    endsStream: boolean,
  ): Promise<RunCommit & { streamEnd?: StreamEnd | undefined }> {
    const { output, fence } = this.job
    const writesOf = ended.status.state === 'completed' ? this.#completionWrites : undefined
    if (writesOf === undefined && output === undefined) return {}
    const [own, streamEnd] = await Promise.all([
      writesOf && this.throughOutage(writesOf),
      // If this fails, the match after the task reports it.
      endsStream ? output?.endFor(ended).catch(() => undefined) : undefined,
    ])
    const requests = [own?.request ?? [], streamEnd ?? []].flat()
    const request = {
      compare: requests.flatMap((each) => each.compare),
      then: requests.flatMap((each) => each.then),
    }
    // Only a job is certain to come again, and end the stream, after a crash at this point.
    const needsJob = output !== undefined && streamEnd === undefined && holderOf(fence) !== undefined
    const { queue, priority } = ended.dispatch
    const wake = needsJob ? { queue, path: this.path, id: this.parts.jobs.newId(), priority } : undefined
    return {
      streamEnd,
      wake,
      userWrites: requests.length === 0 ? undefined : { request },
    }
  }

  /** The function may have returned only because a wait timed out. If that signal is there now, a replay takes it. */
  #assertNoAwaitedSignal(): void {
    if ([...this.inbox].some(([, { signal = '' }]) => this.#timedOutSignals.includes(signal)))
      throw refusal(
        'conflict',
        'a signal arrived as the workflow was ending; the workflow is replayed so that it receives the signal',
      )
  }

  /** Replaces the run by one without steps. The old one stays readable, as an earlier period of this id. */
  async continueAsNew(input: string, version: number | undefined): Promise<void> {
    const { parts, path, run, record, inbox } = this
    await this.#enqueue(async () => {
      const unresolved = alarmingOf(record, 'completed')
      await inbox.read()
      const next: RunRecord = {
        ...nextPeriodOf(parts.world, record, input, version),
        effects: { unresolved: unresolved.length > 0 ? unresolved : undefined },
        // An older release stored signals by name, for good. The new run must know which of those were taken.
        signals: {
          batches: record.signals.batches,
          taken: inbox.reader.named.size > 0 ? record.signals.taken : undefined,
        },
      }
      const { queue, priority } = record.dispatch
      const wake = { queue, path, id: parts.jobs.newId(), priority }
      // The next run carries the unresolved effects, so they need not keep this one for longer.
      const ended = endedRecord(record, {
        ...this.lifecycle.end({ state: 'completed' }),
        keepMs: record.retention.keepMs,
      })
      const keepEnded = () => keepPeriod(parts.runs, { path, record: ended }, this.job.fence)
      const changes = await this.throughOutage(keepEnded)
      const outcome = await this.#commit({ do: 'continue', run, record: next }, { wake, changes })
      if (outcome === 'refused') throw staleToken(this.job.fence)
      if (outcome === 'cancelled') return await this.#saveNow()
      this.#cleanUp(unresolved.filter((effect) => record.effects.unresolved?.includes(effect) !== true))
    })
  }

  #cleanUp(unresolved: readonly UnresolvedEffect[]): void {
    this.#removeTimer()
    warnOfUnresolved(this.world, this.path, unresolved)
  }

  /** This may fail: a timer's job that survives only makes a worker look at the run once more. */
  #removeTimer(): void {
    const { timer, queue } = this.record.dispatch
    if (timer !== undefined) this.parts.jobs.remove(queue, timer).catch(() => {})
  }

  #enqueue<T>(write: () => Promise<T>): Promise<T> {
    this.isFresh = false
    const written = this.#lastWrite.then(write)
    this.#lastWrite = written
    return written
  }

  #saveChange(fields?: RunUpdate): RunChange {
    return { do: 'save', run: this.run, fields, reportsParked: this.#reportsParked }
  }

  /** After a cancellation it saves again, since the compensations need the results. The cancellation adds a job. */
  async #saveNow(): Promise<void> {
    if ((await this.#commit(this.#saveChange())) === 'cancelled') await this.#commit(this.#saveChange())
  }

  /** The one place that writes. `change` is that of the run itself, and `extra` commits together with it. */
  async #commit(change: RunChange, extra: RunCommit = {}): Promise<CommitOutcome> {
    const { run, path, inbox } = this
    // The function may take more signals, or see more timeouts, while this commit is in flight.
    const takenCount = inbox.taken.length
    const timeoutCount = this.#timedOutSignals.length
    const isRunning = this.record.status.state === 'running'
    const expect: RunCondition[] = [{ is: 'unchanged', run }]
    if (this.#isStoredAsRunning) expect.push({ is: 'not-cancelled', path })
    expect.push(...(extra.expect ?? []))
    const changes = [change, ...(extra.changes ?? []), ...inbox.taken]
    this.isSaved = false
    const { wake, userWrites } = extra
    const answer = await this.parts.runs.advance(this.job, { expect, changes, wake, userWrites })
    // A migration has just moved the run from keys to tables, and nothing was written.
    if (answer === 'again') return await this.#commit(change, extra)
    if (!answer) return await this.throughOutage(() => this.#whyRefused(extra))
    this.isSaved = change.do === 'save'
    this.isUntouched = false
    this.#isStoredAsRunning = isRunning
    inbox.taken.splice(0, takenCount)
    this.#timedOutSignals.splice(0, timeoutCount)
    return 'written'
  }

  /** Throws `stale-token` if somebody else has changed the run. */
  async #whyRefused({ expect, userWrites }: RunCommit): Promise<CommitOutcome> {
    const { runs } = this.parts
    const cancel = this.#isStoredAsRunning ? await runs.cancellation(this.path) : undefined
    if (cancel !== undefined) {
      this.#beginRollback(cancel)
      return 'cancelled'
    }
    const hasOtherConditions = expect !== undefined || userWrites !== undefined
    if (hasOtherConditions && (await runs.commit({ expect: [{ is: 'unchanged', run: this.run }] })))
      return 'refused'
    throw staleToken(this.job.fence)
  }

  #beginRollback(reason: CancelReason): void {
    this.#isStoredAsRunning = false
    this.lifecycle.rollBack(reason)
  }
}
