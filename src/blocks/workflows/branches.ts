import { createDeferred } from '../../core/base/deferred.ts'
import { Heap } from '../../core/base/heap.ts'
import { LazySignal } from '../../core/base/lazy-signal.ts'
import type { Timer, World } from '../../core/contracts/world.ts'

interface Entry {
  readonly rank: number
  readonly sequence: number
  /** Absent once it has run or was cancelled. */
  run: (() => void) | undefined
}

export interface BranchSources {
  save(): Promise<void>
  /** Ends one wait for a mail. `wait`: timers must not fire yet, since a mail may be there. */
  takeMail(): 'taken' | 'none' | 'wait'
  /** Some branches wait while others are busy. */
  onBusy(): void
}

const soonMs = 20

const isBefore = (a: Entry, b: Entry): boolean =>
  a.rank === b.rank ? a.sequence < b.sequence : a.rank < b.rank

/**
 * Schedules the parallel branches of a saga's function, and knows when all have come to rest.
 *
 * The function gets one outcome in each turn of the event loop, so it has reached its next steps before it gets another. That makes its course depend only on the
 * order of outcomes, which the history records.
 *
 * A branch that has to stop gets a promise that never settles. An error would run its `catch` and `finally` blocks, as if a step had failed.
 */
export class Branches {
  /** A result is not stored yet. Usually it shares the write of the next start. */
  hasNews = false
  runningSteps = 0
  /** Fires when this pass is over. */
  over = new LazySignal()
  /** Called when this pass is over. */
  readonly onOver = new Set<(reason: unknown) => void>()
  readonly #world: World
  readonly #sources: BranchSources
  readonly #outcomes = new Heap(isBefore)
  readonly #timers = new Heap(isBefore)
  #sequence = 0
  #waits = 0
  #busy = 0
  /** The function has had nothing in this turn. */
  #isQuiet = false
  #changed = createDeferred<void>()
  #soon: Timer | undefined

  constructor(world: World, sources: BranchSources) {
    this.#world = world
    this.#sources = sources
  }

  /** The wall time at which the first branch can go on. */
  get dueMs(): number {
    while (this.#timers.size > 0 && this.#timers.peek()?.run === undefined) this.#timers.pop()
    return this.#timers.peek()?.rank ?? Infinity
  }

  /** Outcomes of earlier passes are still to be given. */
  get isReplaying(): boolean {
    return (this.#outcomes.peek()?.rank ?? Infinity) < Infinity
  }

  /** Begins a pass. Returns what ends it. */
  begin(signal: AbortSignal): () => void {
    this.over = new LazySignal()
    const lose = (): void => this.break(signal.reason)
    if (signal.aborted) lose()
    signal.addEventListener('abort', lose)
    return () => {
      signal.removeEventListener('abort', lose)
      this.break('the pass is over')
    }
  }

  /** Resolves once nothing is busy any more, and the work is done or waits. */
  async follow(isDone: () => boolean): Promise<void> {
    const { timers, clock } = this.#world
    for (;;) {
      // By the next turn of the loop, each branch has reached its next step.
      await new Promise<void>((resolve) => timers.immediate(resolve))
      this.throwIfOver()
      this.#isQuiet = true
      if (this.#giveOutcome() || (!isDone() && this.#endWait())) continue
      if (this.#busy === 0 && (isDone() || this.#waits > 0)) return this.#soon?.cancel()
      this.#changed = createDeferred()
      if (this.hasNews) void this.save()
      let alarm: Timer | undefined
      if (!isDone() && this.#waits > 0) {
        this.#sources.onBusy()
        const leftMs = this.dueMs - clock.wallMs()
        if (leftMs < Infinity) alarm = timers.after(Math.max(10, leftMs), () => this.notify())
      }
      await this.#changed.promise
      alarm?.cancel()
    }
  }

  notify(): void {
    this.#changed.resolve()
  }

  /** Has `run` give the function an outcome. Those with a recorded order come first. */
  deliver(order: number | undefined, run: () => void): void {
    this.#outcomes.push({ rank: order ?? Infinity, sequence: this.#sequence++, run })
    if (this.#isQuiet && order === undefined) this.#giveOutcome()
    this.notify()
  }

  save(): Promise<void> {
    this.hasNews = false
    this.#soon?.cancel()
    return this.busy(this.#sources.save())
  }

  /** Saves unless something else does so first, so that operators see a step that takes a while. */
  saveSoon(): void {
    this.#soon ??= this.#world.timers.after(soonMs, () => void this.save())
  }

  /** If the work fails, the whole pass does. */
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
    this.#isQuiet = false
    this.#soon?.cancel()
    this.over.abort(reason)
    for (const stop of this.onOver) stop(reason)
    this.onOver.clear()
    this.notify()
  }

  #giveOutcome(): boolean {
    const next = this.#outcomes.pop()
    if (next === undefined) return false
    this.#isQuiet = false
    next.run?.()
    return true
  }

  /** One at a time: the winner of a race must end the other waits before they take a signal. */
  #endWait(): boolean {
    const mail = this.#sources.takeMail()
    if (mail !== 'none') return mail === 'taken'
    if (this.dueMs > this.#world.clock.wallMs()) return false
    this.#timers.pop()?.run?.()
    return true
  }
}
