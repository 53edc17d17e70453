// Matches the entries of a run's inbox (signals, updates and ends of children) with the branches that wait for them.
// A message that no branch waits for goes to its handler, if it has one.
// A loser is a wait that the function has left behind in a `Promise.race`. It usually gets no signal.
import { updatePrefix } from '../commits/run-inbox.ts'
import { claimOf, type QueuedUpdate, updateGraceMs, withdrawalOf } from '../commits/update-claims.ts'
import { updateIdIn } from '../model/values.ts'
import type { StepRecord } from '../model/run-record.ts'
import { storedError } from '../../../core/retries/stored-error.ts'
import type { InboxEntry, StoredSignal } from '../storage/run-store.ts'
import type { Components } from './components.ts'
import { type CourseOf, isNoticed } from './loser-trial.ts'
import type { Interest } from './promise-interest.ts'
import { type CheckedSignal, checkSignal, schemaOf, validated } from './signal-checks.ts'

type Deps = Pick<
  Components,
  | 'journal'
  | 'definition'
  | 'scheduler'
  | 'attempts'
  | 'outcomes'
  | 'hold'
  | 'awaited'
  | 'failures'
  | 'handlers'
>

interface Wait {
  /** Present in a wait for a signal or update, and absent in one for a child or token. */
  readonly step?: StepRecord | undefined
  readonly dueMs?: number | undefined
  onDue?(this: void): void
  interest?(this: void): Interest | undefined
}

export interface Waiter extends Wait {
  onSignal(this: void, signal: StoredSignal): void
  /** For the handler of an update: throws to refuse one, which it gets as JSON text. */
  readonly validate?: ((update: string | undefined) => void) | undefined
  /** For a loser: how many outcomes the function had got when this wait first passed up a signal. */
  firstPassedAt?: number
  /** For a loser: whether the function would notice its callback, and how many outcomes it had got at that trial. */
  trial?: { readonly isNoticed: boolean; readonly outcomes: number }
}

/** A loser passes up signals for at most this many outcomes, since a loop of steps may depend on its callback. */
const maxPassedOutcomes = 5
const recheckMs = 60_000

export class SignalWaits {
  readonly #deps: Deps
  /** By topic: `signal NAME`, or the id of a child's end. */
  readonly #waiters = new Map<string, Set<Waiter>>()
  /** The ends of children that the history knows. Any others are from before `continueAsNew` or a restart. */
  readonly #expectedEnds = new Set<string>()
  /** By entry id: true if this worker has claimed the update, and false if its sender has withdrawn it. */
  readonly #claims = new Map<string, boolean>()
  /** By entry id: the result of the schema's check. */
  readonly #checks = new Map<string, CheckedSignal>()
  /** The topics of the signals that the last `take` has left behind the messages of a handler. */
  readonly #blockedTopics = new Set<string>()
  readonly #courseOf: CourseOf
  /** True while the oldest entry waits for a claim, a check or a trial. */
  #isDeciding = false
  #mustReadInbox = true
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
    const { scheduler, journal } = this.#deps
    const onTimer = (): void => {
      // Its signal has come in time, and only waits behind the messages of a handler.
      if (this.#blockedTopics.has(topic))
        endTimer = scheduler.wait(journal.world.clock.wallMs() + recheckMs, onTimer)
      else {
        end()
        onDue?.()
      }
    }
    let endTimer = scheduler.wait(dueMs, onTimer)
    this.#waiters.set(topic, waiters.add(waiter))
    this.#mustReadInbox = true
    return end
  }

  /** Makes `take` read the inbox again, because a signal may have come. */
  refresh(): void {
    this.#mustReadInbox = true
    this.#deps.scheduler.notify()
  }

  expectChildEnd(id: string): void {
    this.#expectedEnds.add(id)
  }

  forgetWaits(): void {
    this.#waiters.clear()
  }

  /**
   * Removes at most one entry from the inbox, and gives it to its waiter. After `wait`, timers must not fire yet,
   * since a signal may be there. After `again`, the scheduler must ask again in its next turn.
   */
  take(): 'taken' | 'none' | 'wait' | 'again' {
    const { inbox, run, record } = this.#deps.journal
    const { handlers, hold, attempts } = this.#deps
    if (!this.#needsInbox) return 'none'
    if (this.#isDeciding) return 'wait'
    // No signal overtakes a message that waits for its handler, or a held outcome that may decide a race.
    const { awaitsQueue } = hold
    let isBlocked = hold.isHolding && !awaitsQueue
    this.#blockedTopics.clear()
    for (const [id, entry] of inbox) {
      const isClaimed = this.#claims.get(id)
      const isSkipped = id === record.signals.dropped
      const isWithdrawn = isClaimed === undefined ? this.#hasExpired(entry) : !isClaimed
      const isDropped = isSkipped || isWithdrawn
      const topic = entry.signal === undefined ? id : `signal ${entry.signal}`
      const delay = isDropped ? undefined : handlers.delayOf(entry)
      isBlocked ||= delay === 'steps'
      // Behind a repeated sleep or child, only the restart's messages and later ones of their names wait.
      const isInLine = entry.redelivery ? this.#blockedTopics.size > 0 : this.#blockedTopics.has(topic)
      if ((isBlocked || isInLine || delay) && entry.signal !== undefined) {
        this.#blockedTopics.add(topic)
        // While a step runs, no timer may win a race against this signal.
        if (this.#waiters.has(topic) && attempts.size > 0) return 'wait'
        continue
      }
      const isForHandler = awaitsQueue && entry.signal !== undefined
      const wait = isDropped || isForHandler ? undefined : this.#waiterFor(topic, entry)
      const waiter = isDropped ? undefined : (wait ?? handlers.waiterFor([id, entry]))
      if (waiter === 'again' || waiter === 'wait') return waiter
      const mayBeAwaitedLater = !isDropped && (entry.signal !== undefined || this.#expectedEnds.has(id))
      if (!waiter && mayBeAwaitedLater) continue
      if (inbox.isFull) {
        void this.#deps.scheduler.save()
        return 'wait'
      }
      const update = entry.untilMs === undefined ? undefined : updateIdIn(entry.value)
      if (update !== undefined && isClaimed === undefined)
        return this.#waitForDecision(this.#claim({ run, entry: [id, entry], id: update }, isDropped))
      return this.#handOver([id, entry], waiter)
    }
    if (!this.#mustReadInbox && !this.#isReading) return 'none'
    if (!this.#isReading) void this.#deps.scheduler.track(this.#read())
    return 'wait'
  }

  /** A signal's job waits for this task to end. So while a step keeps the task open, it must watch the inbox itself. */
  watch(): void {
    const { journal, scheduler, attempts } = this.#deps
    if (!this.#needsInbox || attempts.size === 0 || this.#watchingUntil === scheduler.taskOver.signal) return
    this.#watchingUntil = scheduler.taskOver.signal
    journal.parts.runs.listen(journal.path, 'signal', () => this.refresh(), this.#watchingUntil)
  }

  /** True if a branch waits for a signal that the last `take` has left behind the messages of a handler. */
  get hasBlockedWait(): boolean {
    return this.#blockedTopics.values().some((topic) => this.#waiters.has(topic))
  }

  get #needsInbox(): boolean {
    const { handlers, hold } = this.#deps
    return this.#waiters.size > 0 || handlers.isListening || hold.needsInbox
  }

  #waitForDecision(work: Promise<unknown>): 'wait' {
    this.#isDeciding = true
    void this.#deps.scheduler.track(work.then(() => (this.#isDeciding = false)))
    return 'wait'
  }

  /**
   * Checks the entry, then hands it over. A refused update gets an error. A refused signal stays, and parks the run.
   */
  #handOver([id, entry]: InboxEntry, waiter: Waiter | undefined): 'taken' | 'wait' {
    const { journal, definition } = this.#deps
    const { record } = journal
    const schema = waiter && schemaOf(definition, entry)
    let checked = this.#checks.get(id)
    if (schema !== undefined && checked === undefined)
      return this.#waitForDecision(checkSignal(schema, entry).then((result) => this.#checks.set(id, result)))
    if (waiter?.validate && entry.redelivery === undefined)
      checked = validated(waiter.validate, checked ?? { value: entry.value })
    if (waiter && checked && 'refusal' in checked) {
      const update = entry.signal?.startsWith(updatePrefix) === true ? updateIdIn(entry.value) : undefined
      if (update === undefined) return this.#park(id, waiter.step?.name, checked.refusal)
      journal.inbox.reply(
        update,
        { error: storedError(checked.refusal), isRefusal: true },
        record.retention.keepMs,
      )
      journal.lifecycle.hasUnsavedChanges = true
    } else if (waiter) {
      const isLoser =
        waiter.step && !entry.signal?.startsWith(updatePrefix) && waiter.interest?.() !== 'wanted'
      if (isLoser) journal.lifecycle.noteStep(waiter.step, { lateSignal: entry.signal })
      if (waiter.step && entry.sentId) journal.lifecycle.noteStep(waiter.step, { sentId: entry.sentId })
      waiter.onSignal({ ...entry, ...checked })
    }
    if (id === record.signals.dropped) journal.lifecycle.note({ signals: { dropped: undefined } })
    this.#claims.delete(id)
    this.#checks.delete(id)
    journal.inbox.take(id, entry)
    return 'taken'
  }

  /** It returns `wait` so that no timer fires meanwhile, since the signal has come in time. */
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

  /** Claims an update, so that its sender can no longer withdraw it. One that has expired unclaimed is withdrawn. */
  async #claim(update: QueuedUpdate, hasExpired: boolean): Promise<void> {
    const { journal } = this.#deps
    const commit = (hasExpired ? withdrawalOf : claimOf)(update, journal.world.clock.wallMs())
    const isWritten = await journal.throughOutage(() => journal.parts.runs.commit(commit))
    this.#claims.set(update.entry[0], isWritten !== hasExpired)
  }

  /** The oldest wait that is still awaited. A loser gets a signal only for its callbacks, or instead of a timeout. */
  #waiterFor(topic: string, { value }: StoredSignal): Waiter | 'again' | 'wait' | undefined {
    const { record, world } = this.#deps.journal
    const losers: Waiter[] = []
    const isDue = ({ dueMs = Infinity }: Waiter): boolean => dueMs <= world.clock.wallMs()
    for (const waiter of this.#waiters.get(topic) ?? []) {
      const interest = waiter.interest ? waiter.interest() : 'wanted'
      if (interest === undefined) return 'again'
      if (interest === 'wanted') return waiter
      if (isDue(waiter) || (interest === 'callbacks' && !this.#passesUp(waiter))) losers.push(waiter)
    }
    const outcomes = this.#deps.outcomes.count
    for (const loser of losers) {
      if (isDue(loser) || loser.step === undefined) return loser
      if (loser.trial?.outcomes !== outcomes) {
        const trial = isNoticed(this.#courseOf, record, loser.step, value)
        return this.#waitForDecision(trial.then((isNoticed) => (loser.trial = { isNoticed, outcomes })))
      }
      if (loser.trial.isNoticed) return loser
    }
    return undefined
  }

  /** A signal may answer a step that is still open, and so come before the wait that it is meant for. */
  #passesUp(loser: Waiter): boolean {
    const { awaited, outcomes } = this.#deps
    if (!awaited.awaitsStep) return false
    return outcomes.count - (loser.firstPassedAt ??= outcomes.count) < maxPassedOutcomes
  }

  async #read(): Promise<void> {
    const { journal, scheduler } = this.#deps
    this.#mustReadInbox = false
    this.#isReading = true
    // The run's end is given up if a signal overtakes a timeout. The save keeps results from being lost with it.
    await Promise.all([journal.inbox.read(), journal.lifecycle.hasUnsavedChanges && scheduler.save()])
    this.#isReading = false
  }
}
