import { staleToken } from '../../../core/block/fencing.ts'
import { throughOutage } from '../../../core/block/outages.ts'
import { isAlthingError, refusal } from '../../../core/contracts/errors.ts'
import type { RunJob } from '../storage/run-jobs.ts'
import type {
  RunChange,
  RunCommit,
  RunCondition,
  StoredRun,
  StoredSignal,
  TaskStart,
} from '../storage/run-store.ts'
import { hasOpenParent, joined, toParent } from '../commits/ending.ts'
import { History } from '../model/history.ts'
import { firstIdOf } from './key-shares.ts'
import { Lifecycle } from '../model/lifecycle.ts'
import { startNextRun } from './next-run.ts'
import { RunInbox, updatePrefix } from '../commits/run-inbox.ts'
import type { RunParts } from '../commits/run-parts.ts'
import { type CancelReason, isFailure, type RunRecord, type UnresolvedEffect } from '../model/run-record.ts'
import { keepPeriod, nextPeriodOf } from '../commits/periods.ts'
import { alarmingOf, warnOfUnresolved, withUnreadSignal } from '../model/unresolved.ts'
import { countWorkflow } from '../commits/workflow-trace.ts'

/** `refused`: one of the commit's own conditions did not hold. */
type Outcome = 'written' | 'refused' | 'cancelled'

/** The store refuses the user's writes with these, and would do so again. */
const mistakes: readonly string[] = ['invalid-argument', 'too-large', 'permission-denied', 'lease-not-found']

/** One run while a job drives it. Every commit requires the run as this journal last saw it; after one has failed, all later ones do. */
export class Journal {
  readonly parts: RunParts
  readonly run: StoredRun
  readonly path: string
  readonly history: History
  readonly record: RunRecord
  readonly lifecycle: Lifecycle
  readonly inbox: RunInbox
  /** The names of waits that have timed out since the last write. */
  readonly timeouts: string[] = []
  job!: RunJob
  /** Once it is stored. */
  ended: RunRecord | undefined
  /** This task's last commit has saved the run, which is still open. */
  isSaved = false
  /** False only in the first task of the process that started the run, until its first commit. */
  hasWritten = true
  /** No worker has written the record. */
  isUntouched: boolean
  /** An earlier delivery of this job may have crashed its process. */
  isRedelivered = false
  /** This process has just started the run, and has neither read nor begun to write it since. */
  isFresh = false
  /** The write that parks the run tells its owner. */
  reportsParked = false
  /** The store has it as running, so a cancellation may come. */
  #isRunning = false
  #writing: Promise<unknown> = Promise.resolve()
  #next: Promise<void> | undefined

  constructor(parts: RunParts, run: StoredRun) {
    this.parts = parts
    this.run = run
    this.path = run.path
    this.record = run.record
    this.history = new History(run)
    this.isUntouched = this.record.checkedFrom === undefined && this.record.steps.length === 0
    this.lifecycle = new Lifecycle(this.history, parts.world)
    this.inbox = new RunInbox(parts, run.path, this)
  }

  /** Begins a task. The process that has just started the run has read nothing. */
  attach(job: RunJob, start?: TaskStart): void {
    this.job = job
    this.isFresh = start === undefined
    this.hasWritten = !this.isFresh
    this.lifecycle.note({ job: job.id })
    if (this.record.timer === firstIdOf(job)) this.lifecycle.note({ timer: undefined, timerMs: undefined })
    this.isRedelivered = job.attempt > 1 && !this.isSaved
    this.isSaved = false
    this.#isRunning = this.record.state === 'running'
    if (start !== undefined) this.inbox.reader.see(start)
    if (start?.cancel !== undefined) this.#cancel(start.cancel)
  }

  /** A failure of the store would end the task, and lose the results of its running steps. */
  throughOutage<T>(call: () => Promise<T>): Promise<T> {
    return throughOutage(this.parts.world, this.job.signal, call)
  }

  /** Stores the record. Callers share a write that has not begun. Afterwards the run may turn out to be cancelled. */
  save(): Promise<void> {
    this.#next ??= this.#inTurn(async () => {
      this.#next = undefined
      await this.#store()
    })
    return this.#next
  }

  /** Stores a change of the record together with more, or neither. `change` returns what takes it back. An error is the store's refusal. */
  saveWith(more: RunCommit, change: () => () => void): Promise<boolean | Error> {
    return this.#inTurn(async () => {
      const { hasNews } = this.lifecycle
      const takeBack = change()
      // This write stores that change.
      this.lifecycle.hasNews = hasNews
      const outcome = await this.#commit(this.#saving(), more).catch((error: unknown) =>
        isAlthingError(error) && mistakes.includes(error.code) ? error : Promise.reject(error),
      )
      if (outcome === 'written') return true
      takeBack()
      return outcome instanceof Error && outcome
    })
  }

  /** Leaves the run to a later job: at this wall time, or in another service's queue. */
  rest(dueMs: number, queue = this.record.queue, worker?: string, turn = this.record.turn): Promise<void> {
    const { record, path } = this
    const { jobs, world } = this.parts
    const { priority } = record
    return this.#inTurn(async () => {
      const keepsTimer = record.timerMs === dueMs && record.queue === queue
      const delayMs = Math.max(0, dueMs - world.clock.wallMs())
      const wake =
        keepsTimer || dueMs === Infinity ? undefined : { queue, path, id: jobs.newId(), delayMs, priority }
      const timer = keepsTimer ? record.timer : wake?.id
      const timerMs = timer === undefined ? undefined : dueMs
      const fields = { queue, worker, timer, timerMs, turn, job: undefined }
      if ((await this.#commit(this.#saving(fields), { wake })) === 'cancelled') return await this.#store()
      if (!keepsTimer) this.#removeTimer()
      this.lifecycle.note(fields)
    })
  }

  end(state: 'completed' | 'aborted', result?: string): Promise<void> {
    const { parts, path, run, record, inbox } = this
    const { reader } = inbox
    return this.#inTurn(async () => {
      const unread = new Map<string, readonly [string, StoredSignal]>()
      let mayShortcut = !this.reportsParked
      for (let mustRead = reader.hasUnread; ; mustRead = true, mayShortcut = false) {
        if (mustRead) await inbox.read()
        // The function has decided to end because no such signal was there. A replay takes it.
        const isOvertaken =
          mustRead && [...inbox].some(([, { signal = '' }]) => this.timeouts.includes(signal))
        if (isOvertaken && state === 'completed')
          throw refusal(
            'conflict',
            'a signal arrived as the workflow was ending; the workflow is replayed so that it receives the signal',
          )
        if (state === 'aborted')
          for (const entry of inbox.unread) unread.set(entry[0] || ` ${entry[1].signal}`, entry)
        const hasNextRun = await this.#sortSignals()
        if (state === 'completed' && record.state !== 'running') return
        // The first try assumes that the parent is still open.
        const tellsParent = !mustRead || (await this.throughOutage(() => hasOpenParent(parts, record)))
        const end = this.lifecycle.end({ state, result })
        const left = hasNextRun ? 'pass-on' : reader.exists ? 'clear' : 'empty'
        const outcome = await this.#commit(
          { do: 'end', run, end, inbox: left, unread: [...unread.values()], mayShortcut },
          joined(
            { expect: [{ is: 'inbox-unchanged', inbox: reader }] },
            tellsParent ? toParent(parts, record, end) : {},
          ),
        )
        if (outcome === 'cancelled') return await this.#store()
        if (outcome === 'refused') continue
        this.ended = { ...record, ...end }
        countWorkflow(path, this.ended)
        this.#closeRun(end.hasUnresolved === true ? alarmingOf(record, state) : [])
        return hasNextRun ? await startNextRun(parts, path) : undefined
      }
    })
  }

  /** Disposes of the signals that an ending run has not read. True: the rest of them start another run. */
  async #sortSignals(): Promise<boolean> {
    const { inbox, record, lifecycle } = this
    const noteUnread = (name?: string): void => lifecycle.note({ unresolved: withUnreadSignal(record, name) })
    for (const [id, entry] of inbox) {
      if (entry.hasStarted !== true) continue
      noteUnread(entry.signal)
      inbox.take(id, entry)
    }
    // A cancellation may still overtake this end, and its rollback waits for these. The next run discards them.
    const awaited = new Set(record.steps.map(({ child }) => child?.mail))
    const entries = [...inbox]
    const first = isFailure(record) ? -1 : entries.findIndex(([, { start }]) => start !== undefined)
    for (const [i, [id, entry]] of entries.entries()) {
      // The sender of an update gets an error instead.
      const isSignal = entry.signal?.startsWith(updatePrefix) === false
      if (isSignal && first !== -1 && i >= first) continue
      if (isSignal) noteUnread(entry.signal)
      if (first === -1 || awaited.has(id)) continue
      if (inbox.isFull) await this.#store()
      inbox.take(id, entry)
    }
    return first !== -1
  }

  #closeRun(effects: readonly UnresolvedEffect[]): void {
    this.#removeTimer()
    warnOfUnresolved(this.parts.world, this.path, effects)
  }

  /** Replaces the record by one without steps. */
  async continueAsNew(input: string): Promise<void> {
    const { parts, path, run, record, inbox } = this
    await this.#inTurn(async () => {
      const alarming = alarmingOf(record, 'completed')
      await inbox.read()
      const next: RunRecord = {
        ...nextPeriodOf(parts.world, record, input),
        unresolved: alarming.length > 0 ? alarming : undefined,
        // Named signals stay, and the new run must know which of them were taken.
        takenSignals: inbox.reader.named.size > 0 ? record.takenSignals : undefined,
      }
      const wake = { queue: record.queue, path, id: parts.jobs.newId(), priority: record.priority }
      // The next run carries the unresolved effects, so they need not keep this one for longer.
      const ended = { ...record, ...this.lifecycle.end({ state: 'completed' }), keepMs: record.keepMs }
      const keep = () => keepPeriod(parts.runs, { path, record: ended }, this.job.fence)
      const changes = await this.throughOutage(keep)
      const outcome = await this.#commit({ do: 'continue', run, record: next }, { wake, changes })
      if (outcome === 'refused') throw staleToken(this.job.fence)
      if (outcome === 'cancelled') return await this.#store()
      this.#closeRun(alarming.filter((effect) => record.unresolved?.includes(effect) !== true))
    })
  }

  /** A timer that survives only makes a worker look at the record once more. */
  #removeTimer(): void {
    const { timer, queue } = this.record
    if (timer !== undefined) this.parts.jobs.remove(queue, timer).catch(() => {})
  }

  #inTurn<T>(write: () => Promise<T>): Promise<T> {
    this.isFresh = false
    const written = this.#writing.then(write)
    this.#writing = written
    return written
  }

  #saving(fields?: Partial<RunRecord>): RunChange {
    return { do: 'save', run: this.run, fields, reportsParked: this.reportsParked }
  }

  /** After a cancellation the results so far are kept for the compensations. It has added a job of its own, which goes on from there. */
  async #store(): Promise<void> {
    if ((await this.#commit(this.#saving())) === 'cancelled') await this.#commit(this.#saving())
  }

  async #commit(change: RunChange, more: RunCommit = {}): Promise<Outcome> {
    const { run, path, inbox, timeouts } = this
    const staysRunning = this.record.state === 'running'
    const taken = inbox.taken.length
    const timedOut = timeouts.length
    const expect: RunCondition[] = [{ is: 'unchanged', run }]
    if (this.#isRunning) expect.push({ is: 'not-cancelled', path })
    expect.push(...(more.expect ?? []))
    const changes = [change, ...(more.changes ?? []), ...inbox.taken]
    this.isSaved = false
    const { wake, passenger } = more
    const isWritten = await this.parts.runs.advance(this.job, { expect, changes, wake, passenger })
    if (isWritten === 'again') return await this.#commit(change, more)
    if (!isWritten)
      return await this.throughOutage(() => this.#whyRefused((more.expect ?? more.passenger) !== undefined))
    this.isSaved = change.do === 'save'
    this.hasWritten = true
    this.isUntouched = false
    this.#isRunning = staysRunning
    inbox.taken.splice(0, taken)
    timeouts.splice(0, timedOut)
    return 'written'
  }

  async #whyRefused(hasConditions: boolean): Promise<Outcome> {
    const { runs } = this.parts
    const cancel = this.#isRunning ? await runs.cancellation(this.path) : undefined
    if (cancel !== undefined) {
      this.#cancel(cancel)
      return 'cancelled'
    }
    const isOwn: RunCommit = { expect: [{ is: 'unchanged', run: this.run }] }
    if (hasConditions && (await runs.commit(isOwn))) return 'refused'
    throw staleToken(this.job.fence)
  }

  #cancel(reason: CancelReason): void {
    this.#isRunning = false
    this.lifecycle.rollBack(reason)
  }
}
