import { housekeepingTimers } from '../../../core/block/skipped-time.ts'
import { createDeferred } from '../../../core/base/deferred.ts'
import { Heap } from '../../../core/base/heap.ts'
import { LazySignal } from '../../../core/base/lazy-signal.ts'
import type { Timer } from '../../../core/contracts/world.ts'
import type { Execution } from './execution.ts'

interface Entry {
  readonly rank: number
  readonly sequence: number
  /** Absent once it has run or was cancelled. */
  run: (() => void) | undefined
}

const soonMs = 20
/** How long a task waits for a sign of a function that may be awaiting a timer or I/O. */
const lingerMs = { lateCall: 60_000, streamedReplay: 5_000, stream: 50 }

const isBefore = (a: Entry, b: Entry): boolean =>
  a.rank === b.rank ? a.sequence < b.sequence : a.rank < b.rank

/**
 * Schedules the parallel branches of a saga's function, and knows when all have come to rest.
 *
 * The function gets one outcome in each turn of the event loop, so it has reached its next steps before it gets another. That makes its course depend only on the
 * order of outcomes, which the history records. Steps run in other turns, so the values that they draw never mix with the function's.
 *
 * A branch that has to stop gets a promise that never settles. An error would run its `catch` and `finally` blocks, as if a step had failed.
 */
export class Scheduler {
  /** Fires when this workflow task is over. */
  over = new LazySignal()
  /** The function has begun, or has got an outcome, in this turn of the event loop. */
  isFunctionsTurn = true
  /** The latest write. */
  saving: Promise<void> = Promise.resolve()
  readonly #execution: Execution
  readonly #onRest: (() => void)[] = []
  readonly #outcomes = new Heap(isBefore)
  readonly #timers = new Heap(isBefore)
  /** Places among the outcomes that are still empty, by their order. */
  readonly #reserved = new Map<number | undefined, Entry>()
  #sequence = 0
  #waits = 0
  #busy = 0
  #changed = createDeferred<void>()
  #soon: Timer | undefined
  #isLingering = false

  constructor(execution: Execution) {
    this.#execution = execution
  }

  get isAtRest(): boolean {
    return !this.isFunctionsTurn && !this.#hasOutcome && !this.over.fired
  }

  get #hasOutcome(): boolean {
    return this.#outcomes.peek()?.run !== undefined
  }

  untilAtRest(): Promise<void> {
    this.notify()
    return this.busy(new Promise((resolve) => this.#onRest.push(resolve)))
  }

  /** The wall time at which the first branch can go on. */
  get dueMs(): number {
    while (this.#timers.size > 0 && this.#timers.peek()?.run === undefined) this.#timers.pop()
    return this.#timers.peek()?.rank ?? Infinity
  }

  /** Outcomes of earlier tasks are still to be given. */
  get isReplaying(): boolean {
    return this.#hasOutcome && (this.#outcomes.peek()?.rank ?? Infinity) < Infinity
  }

  /** Begins a task. Returns what ends it. */
  begin(signal: AbortSignal): () => void {
    this.over = new LazySignal()
    const lose = (): void => this.break(signal.reason)
    if (signal.aborted) lose()
    signal.addEventListener('abort', lose)
    return () => {
      signal.removeEventListener('abort', lose)
      this.break('the task is over')
    }
  }

  /** Resolves once nothing is busy any more, and the work is done or waits. */
  async follow(isDone: () => boolean): Promise<void> {
    const { world, lifecycle, signals, replay, turns, calls } = this.#execution
    const { timers, clock } = world
    for (;;) {
      // By the next turn of the loop, each branch has reached its next step.
      await turns.next()
      if (calls.unprobed.length > 0) await calls.probeWaits()
      this.throwIfOver()
      this.isFunctionsTurn = false
      if (this.#giveOutcome()) continue
      const starting = this.#onRest.splice(0)
      for (const start of starting) start()
      if (starting.length > 0 || (!isDone() && this.#endWait())) continue
      if (this.#busy === 0 && (isDone() || this.#waits > 0 || replay.isHolding)) {
        const waitMs = isDone() ? 0 : this.#lingerMs
        if (waitMs > 0 && (await this.#changesWithin(waitMs))) continue
        return this.#soon?.cancel()
      }
      this.#changed = createDeferred()
      if (lifecycle.hasNews) void this.save()
      let alarm: Timer | undefined
      if (!isDone() && this.#waits > 0) {
        signals.watch()
        const leftMs = this.dueMs - clock.wallMs()
        // A wait that is already due only needs another look, and no more time.
        const source = leftMs > 0 ? timers : housekeepingTimers(world)
        if (leftMs < Infinity) alarm = source.after(Math.max(10, leftMs), () => this.notify())
      }
      await this.#changed.promise
      alarm?.cancel()
    }
  }

  notify(): void {
    this.#changed.resolve()
  }

  touch(): void {
    if (this.#isLingering) this.notify()
  }

  get #lingerMs(): number {
    const { replay, pass, lifecycle } = this.#execution
    // A page is waiting, and must soon hear that the run is parked.
    const isMisfit = pass.watchers.size > 0 && replay.hasPassedOver
    if (replay.expectsLateCall && !isMisfit) return lingerMs.lateCall
    if (pass.watchers.size === 0 || lifecycle.phase !== 'running') return 0
    return replay.isOver ? lingerMs.stream : lingerMs.streamedReplay
  }

  async #changesWithin(ms: number): Promise<boolean> {
    let isQuiet = false
    this.#changed = createDeferred()
    this.#isLingering = true
    const alarm = housekeepingTimers(this.#execution.world).after(ms, () => {
      isQuiet = true
      this.notify()
    })
    await this.#changed.promise
    alarm.cancel()
    this.#isLingering = false
    return !isQuiet
  }

  /** Later outcomes wait for a step that a resume repeats, so the function takes the same course as before. */
  reserve(order: number): void {
    const place = { rank: order, sequence: this.#sequence++, run: undefined }
    this.#reserved.set(order, place)
    this.#outcomes.push(place)
  }

  /** Has `run` give the function an outcome. Those with a recorded order come first. */
  deliver(order: number | undefined, run: () => void): void {
    const place = this.#reserved.get(order)
    if (place === undefined) this.#outcomes.push({ rank: order ?? Infinity, sequence: this.#sequence++, run })
    else place.run = run
    this.#reserved.delete(order)
    this.notify()
  }

  save(): Promise<void> {
    this.#execution.lifecycle.hasNews = false
    this.#soon?.cancel()
    return (this.saving = this.busy(this.#execution.journal.save()))
  }

  /** Saves unless something else does so first, so that operators see a step that takes a while. */
  saveSoon(): void {
    this.#soon ??= housekeepingTimers(this.#execution.world).after(soonMs, () => void this.save())
  }

  /** If the work fails, the whole task does. */
  async busy<T>(work: Promise<T>): Promise<T> {
    const { over } = this
    this.#busy += 1
    try {
      const result = await work
      if (over.fired === undefined) return result
    } catch (error) {
      this.break(error)
    } finally {
      this.#busy -= 1
      this.notify()
    }
    return await this.halt()
  }

  halt(): Promise<never> {
    this.wait()
    return new Promise(() => {})
  }

  /** Counts a branch as waiting, until `onDue` is called at this wall time or the returned function is. */
  wait(dueMs = Infinity, onDue?: () => void): () => void {
    const entry: Entry = { rank: dueMs, sequence: this.#sequence++, run: undefined }
    const end = (): void => {
      if (entry.run !== undefined) this.#waits -= 1
      entry.run = undefined
    }
    entry.run = () => {
      end()
      onDue?.()
    }
    this.#waits += 1
    if (dueMs < Infinity) this.#timers.push(entry)
    this.notify()
    return end
  }

  /** The branches that wait now never go on. */
  forgetWaits(): void {
    this.#timers.clear()
    this.#waits = 0
  }

  throwIfOver(): void {
    if (this.over.fired !== undefined) throw this.over.fired.reason
  }

  break(reason: unknown): void {
    if (this.over.fired !== undefined) return
    this.#soon?.cancel()
    this.over.abort(reason)
    this.#execution.pass.endTask()
    for (const attempt of this.#execution.attempts.keys()) attempt.end(reason)
    this.notify()
  }

  #giveOutcome(): boolean {
    if (!this.#hasOutcome) return false
    this.isFunctionsTurn = true
    this.#execution.turns.enter()
    this.#outcomes.pop()?.run?.()
    return true
  }

  /** One at a time: the winner of a race must end the other waits before they take a signal. */
  #endWait(): boolean {
    const signal = this.#execution.signals.take()
    if (signal !== 'none') return signal !== 'wait'
    if (this.dueMs > this.#execution.world.clock.wallMs()) return false
    this.#timers.pop()?.run?.()
    return true
  }
}
