import { updatePrefix } from '../commits/run-inbox.ts'
import { claimOf, type QueuedUpdate, updateGraceMs, withdrawalOf } from '../commits/update-claims.ts'
import { updateIdIn } from '../model/values.ts'
import type { StepRecord } from '../model/run-record.ts'
import { storedError } from '../../../core/retries/stored-error.ts'
import type { InboxEntry, StoredSignal } from '../storage/run-store.ts'
import type { Components } from './components.ts'
import { type CourseOf, isNoticed } from './loser-trial.ts'
import type { Interest } from './promise-interest.ts'
import { type CheckedSignal, checkSignal, schemaOf } from './signal-checks.ts'

type Deps = Pick<
  Components,
  'journal' | 'definition' | 'scheduler' | 'attempts' | 'outcomes' | 'awaited' | 'failures'
>

interface Wait {
  /** Of a wait for a signal or update. */
  readonly step?: StepRecord | undefined
  readonly dueMs?: number | undefined
  onDue?(this: void): void
  interest?(this: void): Interest | undefined
}

interface Waiter extends Wait {
  onSignal(this: void, signal: StoredSignal): void
  /** The number of the function's outcomes when this loser first left a signal alone. */
  sparedAt?: number
  /** Whether the function would notice this loser's callback, and its number of outcomes when that was tried. */
  trial?: { readonly isNoticed: boolean; readonly outcomes: number }
}

/** A loop of steps may depend on a loser's callback, which must then run at last. */
const maxSparedOutcomes = 5

/** The branches of a workflow that wait for a signal or for a child. */
export class SignalWaits {
  readonly #deps: Deps
  /** By `signal NAME`, or by the id of a child's end. */
  readonly #waiters = new Map<string, Set<Waiter>>()
  /** Ends of children that the history knows. Others are from before `continueAsNew` or a restart. */
  readonly #expectedEnds = new Set<string>()
  /** By entry: false if the update was withdrawn. */
  readonly #claims = new Map<string, boolean>()
  /** By entry: what the schema has said. */
  readonly #checks = new Map<string, CheckedSignal>()
  readonly #courseOf: CourseOf
  /** The oldest signal waits for a claim, a check or a trial. */
  #isDeciding = false
  #isStale = true
  #isReading = false
  /** The end of the task that already watches the inbox. */
  #watchingUntil: AbortSignal | undefined

  constructor(deps: Deps, courseOf: CourseOf) {
    this.#deps = deps
    this.#courseOf = courseOf
    for (const { child } of deps.journal.record.steps)
      if (child && child.state !== 'ended') this.#expectedEnds.add(child.mail)
  }

  /** Calls `onSignal` or `onDue`, unless the returned function is called first. */
  wait(topic: string, onSignal: Waiter['onSignal'], { step, dueMs, onDue, interest }: Wait = {}): () => void {
    const waiters = this.#waiters.get(topic) ?? new Set()
    const end = (): void => {
      endTimer()
      if (waiters.delete(waiter) && waiters.size === 0) this.#waiters.delete(topic)
    }
    const waiter: Waiter = {
      step,
      dueMs,
      interest,
      onSignal: (signal) => {
        end()
        onSignal(signal)
      },
    }
    const endTimer = this.#deps.scheduler.wait(dueMs, () => {
      end()
      onDue?.()
    })
    this.#waiters.set(topic, waiters.add(waiter))
    this.#isStale = true
    return end
  }

  /** A signal may have come. */
  refresh(): void {
    this.#isStale = true
    this.#deps.scheduler.notify()
  }

  expectChildEnd(id: string): void {
    this.#expectedEnds.add(id)
  }

  forgetWaits(): void {
    this.#waiters.clear()
  }

  /** Ends one wait. `wait`: timers must not fire yet, since a signal may be there. `again`: in the next turn. */
  take(): 'taken' | 'none' | 'wait' | 'again' {
    const { inbox, run, record } = this.#deps.journal
    if (this.#waiters.size === 0) return 'none'
    if (this.#isDeciding) return 'wait'
    for (const [id, entry] of inbox) {
      const isClaimed = this.#claims.get(id)
      const isSkipped = id === record.signals.dropped
      const isDropped = isSkipped || (isClaimed === undefined ? this.#hasExpired(entry) : !isClaimed)
      const topic = entry.signal === undefined ? id : `signal ${entry.signal}`
      const waiter = isDropped ? undefined : this.#waiterFor(topic, entry)
      if (waiter === 'again' || waiter === 'wait') return waiter
      if (!isDropped && !waiter && (entry.signal !== undefined || this.#expectedEnds.has(id))) continue
      if (inbox.isFull) {
        void this.#deps.scheduler.save()
        return 'wait'
      }
      const update = entry.untilMs === undefined ? undefined : updateIdIn(entry.value)
      if (update !== undefined && isClaimed === undefined)
        return this.#decide(this.#claim({ run, entry: [id, entry], id: update }, isDropped))
      return this.#hand([id, entry], waiter)
    }
    if (!this.#isStale && !this.#isReading) return 'none'
    if (!this.#isReading) void this.#deps.scheduler.track(this.#read())
    return 'wait'
  }

  /** A signal's job waits for this task to end. So while a step keeps the task open, it must watch the inbox itself. */
  watch(): void {
    const { journal, scheduler, attempts } = this.#deps
    if (this.#waiters.size === 0 || attempts.size === 0 || this.#watchingUntil === scheduler.taskOver.signal)
      return
    this.#watchingUntil = scheduler.taskOver.signal
    journal.parts.runs.listen(journal.path, 'signal', () => this.refresh(), this.#watchingUntil)
  }

  #decide(work: Promise<unknown>): 'wait' {
    this.#isDeciding = true
    void this.#deps.scheduler.track(work.then(() => (this.#isDeciding = false)))
    return 'wait'
  }

  /** The sender of a refused update gets the error. A refused signal stays, and parks the run. */
  #hand([id, entry]: InboxEntry, waiter: Waiter | undefined): 'taken' | 'wait' {
    const { journal, definition } = this.#deps
    const { record } = journal
    const schema = waiter && schemaOf(definition, entry)
    const checked = this.#checks.get(id)
    if (schema !== undefined && checked === undefined)
      return this.#decide(checkSignal(schema, entry).then((result) => this.#checks.set(id, result)))
    if (waiter && checked && 'refusal' in checked) {
      const update = entry.signal?.startsWith(updatePrefix) === true ? updateIdIn(entry.value) : undefined
      if (update === undefined) return this.#park(id, waiter.step?.name, checked.refusal)
      journal.inbox.reply(update, { error: storedError(checked.refusal) }, record.retention.keepMs)
      journal.lifecycle.hasNews = true
    } else if (waiter) {
      const isLoser =
        waiter.step && !entry.signal?.startsWith(updatePrefix) && waiter.interest?.() !== 'wanted'
      if (isLoser) journal.lifecycle.noteStep(waiter.step, { lateSignal: entry.signal })
      waiter.onSignal({ ...entry, ...checked })
    }
    if (id === record.signals.dropped) journal.lifecycle.note({ signals: { dropped: undefined } })
    this.#claims.delete(id)
    this.#checks.delete(id)
    journal.inbox.take(id, entry)
    return 'taken'
  }

  /** No timer fires meanwhile, since the signal has come in time. */
  #park(refusedSignal: string, signalWait: string | undefined, refusal: unknown): 'wait' {
    const { journal, failures } = this.#deps
    const { lifecycle } = journal
    if (lifecycle.phase !== 'running') return 'wait'
    const { error } = failures.describe(refusal)
    const text = `the schema refuses the signal "${signalWait}": ${error}. Let the schema accept it, or skip to drop it`
    lifecycle.suspend(text, { signalWait, refusedSignal })
    if (text !== lifecycle.earlierBug?.text)
      failures.log('error', 'a workflow is parked because its schema refuses a signal', text)
    return 'wait'
  }

  #hasExpired({ untilMs }: StoredSignal): boolean {
    const { world } = this.#deps.journal
    return untilMs !== undefined && world.clock.wallMs() > untilMs + updateGraceMs
  }

  /** An expired update is withdrawn in its caller's place, unless an earlier task has claimed it. */
  async #claim(update: QueuedUpdate, hasExpired: boolean): Promise<void> {
    const { journal } = this.#deps
    const commit = (hasExpired ? withdrawalOf : claimOf)(update, journal.world.clock.wallMs())
    const isWritten = await journal.throughOutage(() => journal.parts.runs.commit(commit))
    this.#claims.set(update.entry[0], isWritten !== hasExpired)
  }

  /** The oldest that is wanted. A race's loser gets a signal only for its callbacks, or instead of a timeout. */
  #waiterFor(topic: string, { value }: StoredSignal): Waiter | 'again' | 'wait' | undefined {
    const { record, world } = this.#deps.journal
    const losers: Waiter[] = []
    const isDue = ({ dueMs = Infinity }: Waiter): boolean => dueMs <= world.clock.wallMs()
    for (const waiter of this.#waiters.get(topic) ?? []) {
      const interest = waiter.interest ? waiter.interest() : 'wanted'
      if (interest === undefined) return 'again'
      if (interest === 'wanted') return waiter
      if (isDue(waiter) || (interest === 'callbacks' && !this.#spares(waiter))) losers.push(waiter)
    }
    const outcomes = this.#deps.outcomes.count
    for (const loser of losers) {
      if (isDue(loser) || loser.step === undefined) return loser
      if (loser.trial?.outcomes !== outcomes) {
        const trial = isNoticed(this.#courseOf, record, loser.step, value)
        return this.#decide(trial.then((isNoticed) => (loser.trial = { isNoticed, outcomes })))
      }
      if (loser.trial.isNoticed) return loser
    }
    return undefined
  }

  /** The answer to a step may come before the step's own result, and so before the wait that it is meant for. */
  #spares(loser: Waiter): boolean {
    const { awaited, outcomes } = this.#deps
    if (!awaited.awaitsStep) return false
    return outcomes.count - (loser.sparedAt ??= outcomes.count) < maxSparedOutcomes
  }

  async #read(): Promise<void> {
    const { journal, scheduler } = this.#deps
    this.#isStale = false
    this.#isReading = true
    // The end of the workflow is given up if a signal overtakes a timeout. No result may be lost with it.
    await Promise.all([journal.inbox.read(), journal.lifecycle.hasNews && scheduler.save()])
    this.#isReading = false
  }
}
