// The event loop of a workflow task. It runs the parallel branches of the workflow's function, and ends the task when
// no I/O is in flight and every branch has finished or waits for a timer, a signal or a later task.
//
// The function gets one outcome in each turn of Node.js's event loop, so it has reached its next steps before it gets
// another. Its course then depends only on the order of outcomes, which the history records. Steps run in other turns,
// while the function is idle, so the random values that they draw never mix with the function's.
import { Heap } from '../../../core/base/heap.ts'
import { LazySignal } from '../../../core/base/lazy-signal.ts'
import { housekeepingTimers, type SkippingClock } from '../../../core/block/skipped-time.ts'
import type { Timer } from '../../../core/contracts/world.ts'
import type { Components } from './components.ts'

type Deps = Pick<Components, 'journal' | 'turns'>
/** The components that the loop asks whether the function can get any further. */
type Polled = Pick<Components, 'signals' | 'replay' | 'awaited' | 'pass' | 'hold' | 'conditions' | 'handlers'>

/** A queued outcome or timer. */
interface Entry {
  /** An outcome's recorded order, or a timer's wall time. `sequence` breaks ties. */
  readonly rank: number
  readonly sequence: number
  /** Absent for a reserved place that is still empty, and for a timer that has fired or was cancelled. */
  run: (() => void) | undefined
}

const saveSoonMs = 20
/** A note waits this long for a commit that would be made anyway. */
const saveNotesMs = 100
const minTimerMs = 10
/** A task that stays open through a wait checks this often whether it still may. */
const stayCheckMs = 500
/** How long a task stays open for a function that may be awaiting a timer or I/O of its own. */
const lingerMs = { lateCall: 60_000, hiddenWork: 5_000, streamedReplay: 5_000, stream: 50 }

const isBefore = (a: Entry, b: Entry): boolean =>
  a.rank === b.rank ? a.sequence < b.sequence : a.rank < b.rank

export class Scheduler {
  /** Fires when the current task ends. */
  taskOver = new LazySignal()
  /** True if the function has begun, or has got an outcome, in this turn of the event loop. */
  isFunctionsTurn = true
  latestSave: Promise<void> = Promise.resolve()
  readonly #deps: Deps
  readonly #onTaskEnd: (reason: unknown) => void
  readonly #onFunctionIdle: (() => void)[] = []
  readonly #outcomes = new Heap(isBefore)
  readonly #timers = new Heap(isBefore)
  /** The places in `#outcomes` that are still empty, by their order. */
  readonly #reserved = new Map<number | undefined, Entry>()
  /** Each belongs to a waiting branch, and says whether the task must stay open for it. */
  readonly #stays = new Set<() => boolean>()
  #sequence = 0
  #waitingBranches = 0
  #inFlight = 0
  #wakeUp = Promise.withResolvers<void>()
  #saveTimer: Timer | undefined
  #notesTimer: Timer | undefined
  #areNotesDue = false
  #isLingering = false

  constructor(deps: Deps, onTaskEnd: (reason: unknown) => void) {
    this.#deps = deps
    this.#onTaskEnd = onTaskEnd
  }

  /** The task ends when the job's signal fires, or when the returned function is called. */
  beginTask(signal: AbortSignal): () => void {
    this.taskOver = new LazySignal()
    const onJobLost = (): void => this.endTask(signal.reason)
    if (signal.aborted) onJobLost()
    signal.addEventListener('abort', onJobLost)
    return () => {
      signal.removeEventListener('abort', onJobLost)
      this.endTask('the task is over')
    }
  }

  endTask(reason: unknown): void {
    if (this.taskOver.fired !== undefined) return
    this.#saveTimer?.cancel()
    this.#forgetNotes()
    this.taskOver.abort(reason)
    this.#onTaskEnd(reason)
    this.notify()
  }

  throwIfTaskOver(): void {
    if (this.taskOver.fired !== undefined) throw this.taskOver.fired.reason
  }

  /** Runs the loop until nothing is in flight, and either `isDone()` holds or the function has to wait. */
  async runUntil(isDone: () => boolean, polled: Polled): Promise<void> {
    const { journal, turns } = this.#deps
    const { signals, replay, awaited, hold, conditions, handlers } = polled
    for (;;) {
      // By the next turn, each branch has reached its next step.
      await turns.next()
      if (awaited.needsProbe) await awaited.probe()
      this.throwIfTaskOver()
      this.isFunctionsTurn = false
      // Each turn does at most one of these, in this order.
      if (this.#giveOutcome()) continue
      if (this.#announceIdle()) continue
      if (hold.release()) continue
      if (!isDone() && (conditions.endOne() || this.#endOneWait(polled))) continue
      if (this.#areNotesDue) void this.save()
      const hasToWait = this.#waitingBranches > 0 || replay.isHolding
      const stays = !isDone() && this.#stays.values().some((mustStay) => mustStay())
      if (this.#inFlight === 0 && !stays && (isDone() || hasToWait)) {
        // Nothing more can happen in this task, unless the function awaits something that we cannot see.
        const waitMs = isDone() ? 0 : this.#lingerMs(polled)
        if (waitMs > 0 && (await this.#isNotifiedWithin(waitMs))) continue
        return this.#saveTimer?.cancel()
      }
      // Work is in flight. Store the progress so far, and sleep until something happens.
      this.#wakeUp = Promise.withResolvers()
      if (journal.lifecycle.hasUnsavedChanges) void this.save()
      const mayEndWait = !isDone() && (this.#waitingBranches > 0 || handlers.isListening || hold.needsInbox)
      if (mayEndWait) signals.watch()
      const timer = mayEndWait ? this.#notifyWhenDue(stays) : undefined
      await this.#wakeUp.promise
      timer?.cancel()
    }
  }

  /** Makes the loop look again at what it can do. */
  notify(): void {
    this.#wakeUp.resolve()
  }

  /** Keeps a lingering task open, because the function has shown a sign of life. */
  touch(): void {
    if (this.#isLingering) this.notify()
  }

  /** Queues `run`, which gives the function an outcome. Outcomes with a recorded order come first. */
  deliver(order: number | undefined, run: () => void): void {
    const place = this.#reserved.get(order)
    if (place === undefined) this.#outcomes.push({ rank: order ?? Infinity, sequence: this.#sequence++, run })
    else place.run = run
    this.#reserved.delete(order)
    this.notify()
  }

  /** Holds back later outcomes until the one with this order is delivered. */
  reserve(order: number): void {
    const place = { rank: order, sequence: this.#sequence++, run: undefined }
    this.#reserved.set(order, place)
    this.#outcomes.push(place)
  }

  /** True while outcomes of earlier tasks are queued. */
  get isReplaying(): boolean {
    const hasRecordedOrder = Number.isFinite(this.#outcomes.peek()?.rank)
    return this.#hasOutcome && hasRecordedOrder
  }

  get isFunctionIdle(): boolean {
    return !this.isFunctionsTurn && !this.#hasOutcome && !this.taskOver.fired
  }

  untilFunctionIdle(): Promise<void> {
    this.notify()
    return this.track(new Promise((resolve) => this.#onFunctionIdle.push(resolve)))
  }

  save(): Promise<void> {
    const { journal } = this.#deps
    journal.lifecycle.hasUnsavedChanges = false
    this.#saveTimer?.cancel()
    this.#forgetNotes()
    this.latestSave = this.track(journal.save())
    return this.latestSave
  }

  /** Saves unless something else does so first, so that operators see a step that takes a while. */
  saveSoon(): void {
    this.#saveTimer ??= housekeepingTimers(this.#deps.journal.world).after(saveSoonMs, () => void this.save())
  }

  /** Like `saveSoon`, for what the function has noted. Only the loop saves it, so no save follows the task's last. */
  saveNotesSoon(): void {
    if (this.taskOver.fired !== undefined) return
    this.#notesTimer ??= housekeepingTimers(this.#deps.journal.world).after(saveNotesMs, () => {
      this.#areNotesDue = true
      this.notify()
    })
  }

  #forgetNotes(): void {
    this.#notesTimer?.cancel()
    this.#notesTimer = undefined
    this.#areNotesDue = false
  }

  /** Keeps the task open while `work` is in flight. If that fails, the task does. After the task's end, it halts. */
  async track<T>(work: Promise<T>): Promise<T> {
    const { taskOver } = this
    this.#inFlight += 1
    try {
      const result = await work
      if (taskOver.fired === undefined) return result
    } catch (error) {
      this.endTask(error)
    } finally {
      this.#inFlight -= 1
      this.notify()
    }
    return await this.halt()
  }

  /** Stops a branch with a promise that never settles. An error would run its `catch` and `finally` blocks. */
  halt(): Promise<never> {
    this.wait()
    return new Promise(() => {})
  }

  /**
   * Counts a branch as waiting, until `onDue` is called at this wall time or the returned function is. Meanwhile the
   * task does not end while `mustStay` holds.
   */
  wait(dueMs = Infinity, onDue?: () => void, mustStay?: () => boolean): () => void {
    const entry: Entry = { rank: dueMs, sequence: this.#sequence++, run: undefined }
    const end = (): void => {
      if (entry.run !== undefined) this.#waitingBranches -= 1
      entry.run = undefined
      if (mustStay) this.#stays.delete(mustStay)
    }
    entry.run = () => {
      end()
      onDue?.()
    }
    this.#waitingBranches += 1
    if (mustStay) this.#stays.add(mustStay)
    if (dueMs < Infinity) this.#timers.push(entry)
    this.notify()
    return end
  }

  /** The wall time at which the first waiting branch can continue. */
  get dueMs(): number {
    while (this.#timers.size > 0 && this.#timers.peek()?.run === undefined) this.#timers.pop()
    return this.#timers.peek()?.rank ?? Infinity
  }

  /** For a rollback: the branches that wait now never continue. */
  forgetWaits(): void {
    this.#timers.clear()
    this.#stays.clear()
    this.#waitingBranches = 0
  }

  get #hasOutcome(): boolean {
    return this.#outcomes.peek()?.run !== undefined
  }

  #giveOutcome(): boolean {
    if (!this.#hasOutcome) return false
    this.isFunctionsTurn = true
    this.#deps.turns.enter()
    this.#outcomes.pop()?.run?.()
    return true
  }

  #announceIdle(): boolean {
    const listeners = this.#onFunctionIdle.splice(0)
    for (const listener of listeners) listener()
    return listeners.length > 0
  }

  /** Only one at a time: the winner of a race must end the other waits before they take a signal. */
  #endOneWait({ signals, hold }: Polled): boolean {
    const signal = signals.take()
    if (signal !== 'none') return signal !== 'wait'
    if (hold.releaseOutcomes()) return true
    if (this.dueMs > this.#deps.journal.world.clock.wallMs()) return false
    this.#timers.pop()?.run?.()
    return true
  }

  #notifyWhenDue(stays: boolean): Timer | undefined {
    const { world } = this.#deps.journal
    const clock: SkippingClock = world.clock
    // A workflow test skips time only between tasks, so it would sit this wait out.
    if (stays && this.#inFlight === 0) clock.skip?.(this.dueMs - clock.wallMs())
    const leftMs = Math.min(this.dueMs - clock.wallMs(), stays ? stayCheckMs : Infinity)
    // A wait that is already due only needs another look, so a test clock need not advance for it.
    const timers = leftMs > 0 ? world.timers : housekeepingTimers(world)
    return leftMs < Infinity ? timers.after(Math.max(minTimerMs, leftMs), () => this.notify()) : undefined
  }

  #lingerMs({ replay, pass }: Polled): number {
    const isStreaming = pass.outputStreams.size > 0
    // A page that follows the stream must soon hear that the run is parked.
    const mustParkSoon = isStreaming && replay.hasSkippedStep
    if (replay.expectsLateCall && !mustParkSoon) return lingerMs.lateCall
    if (this.#deps.journal.lifecycle.phase !== 'running') return 0
    if (pass.hiddenWork.values().some((isWorking) => isWorking())) return lingerMs.hiddenWork
    if (!isStreaming) return 0
    return replay.hasCaughtUp ? lingerMs.stream : lingerMs.streamedReplay
  }

  async #isNotifiedWithin(ms: number): Promise<boolean> {
    let hasTimedOut = false
    this.#wakeUp = Promise.withResolvers()
    this.#isLingering = true
    const timer = housekeepingTimers(this.#deps.journal.world).after(ms, () => {
      hasTimedOut = true
      this.notify()
    })
    await this.#wakeUp.promise
    timer.cancel()
    this.#isLingering = false
    return !hasTimedOut
  }
}
