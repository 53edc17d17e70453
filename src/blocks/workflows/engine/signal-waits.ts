import { claimOf, type QueuedUpdate, updateGraceMs, withdrawalOf } from '../commits/update-claims.ts'
import { updateIdIn } from '../model/values.ts'
import type { StoredSignal } from '../storage/run-store.ts'
import type { Execution } from './execution.ts'
import type { Interest } from './promise-interest.ts'

interface Wait {
  readonly dueMs?: number | undefined
  onDue?(this: void): void
  interest?(this: void): Interest | undefined
}

interface Waiter extends Wait {
  onSignal(this: void, signal: StoredSignal): void
  /** The number of the function's outcomes when this loser first left a signal alone. */
  sparedAt?: number
}

/** A loop of steps may depend on a loser's callback, which must then run at last. */
const maxSparedOutcomes = 5

/** The branches of a workflow that wait for a signal or for a child. */
export class SignalWaits {
  readonly #execution: Execution
  /** By `signal NAME`, or by the id of a child's end. */
  readonly #waiters = new Map<string, Set<Waiter>>()
  /** Ends of children that the history knows. Others are from before `continueAsNew` or a restart. */
  readonly expected = new Set<string>()
  /** By entry: false if the update was withdrawn. */
  readonly #claims = new Map<string, boolean>()
  #isClaiming = false
  #isStale = true
  #isReading = false

  constructor(execution: Execution) {
    this.#execution = execution
    for (const { child } of execution.record.steps)
      if (child && child.state !== 'ended') this.expected.add(child.mail)
  }

  /** Calls `onSignal` or `onDue`, unless the returned function is called first. */
  wait(topic: string, onSignal: Waiter['onSignal'], { dueMs, onDue, interest }: Wait = {}): () => void {
    const waiters = this.#waiters.get(topic) ?? new Set()
    const end = (): void => {
      endTimer()
      if (waiters.delete(waiter) && waiters.size === 0) this.#waiters.delete(topic)
    }
    const waiter: Waiter = {
      dueMs,
      interest,
      onSignal: (signal) => {
        end()
        onSignal(signal)
      },
    }
    const endTimer = this.#execution.scheduler.wait(dueMs, () => {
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
    this.#execution.scheduler.notify()
  }

  forget(): void {
    this.#waiters.clear()
  }

  /** Ends one wait. `wait`: timers must not fire yet, since a signal may be there. `again`: in the next turn. */
  take(): 'taken' | 'none' | 'wait' | 'again' {
    const { inbox, run } = this.#execution.journal
    if (this.#waiters.size === 0) return 'none'
    if (this.#isClaiming) return 'wait'
    for (const [id, entry] of inbox) {
      const isClaimed = this.#claims.get(id)
      const isDropped = isClaimed === undefined ? this.#hasExpired(entry) : !isClaimed
      const topic = entry.signal === undefined ? id : `signal ${entry.signal}`
      const waiter = isDropped ? undefined : this.#waiterFor(topic)
      if (waiter === 'again') return waiter
      if (!isDropped && !waiter && (entry.signal !== undefined || this.expected.has(id))) continue
      if (inbox.isFull) {
        void this.#execution.scheduler.save()
        return 'wait'
      }
      const update = entry.untilMs === undefined ? undefined : updateIdIn(entry.value)
      if (update !== undefined && isClaimed === undefined) {
        void this.#execution.scheduler.busy(this.#claim({ run, entry: [id, entry], id: update }, isDropped))
        return 'wait'
      }
      this.#claims.delete(id)
      inbox.take(id, entry)
      waiter?.onSignal(entry)
      return 'taken'
    }
    if (!this.#isStale && !this.#isReading) return 'none'
    if (!this.#isReading) void this.#execution.scheduler.busy(this.#read())
    return 'wait'
  }

  watch(): void {
    const { attempts } = this.#execution
    if (this.#waiters.size > 0 && attempts.size > 0) this.#execution.listen('signal', () => this.refresh())
  }

  #hasExpired({ untilMs }: StoredSignal): boolean {
    const { world } = this.#execution
    return untilMs !== undefined && world.clock.wallMs() > untilMs + updateGraceMs
  }

  /** An expired update is withdrawn in its caller's place, unless an earlier task has claimed it. */
  async #claim(update: QueuedUpdate, hasExpired: boolean): Promise<void> {
    const { journal, world } = this.#execution
    this.#isClaiming = true
    const commit = (hasExpired ? withdrawalOf : claimOf)(update, world.clock.wallMs())
    const isWritten = await journal.throughOutage(() => journal.parts.runs.commit(commit))
    this.#claims.set(update.entry[0], isWritten !== hasExpired)
    this.#isClaiming = false
  }

  /** The oldest that is wanted. A race's loser gets a signal only for its callbacks, or instead of a timeout. */
  #waiterFor(topic: string): Waiter | 'again' | undefined {
    let loser: Waiter | undefined
    for (const waiter of this.#waiters.get(topic) ?? []) {
      const interest = waiter.interest ? waiter.interest() : 'wanted'
      if (interest === undefined) return 'again'
      if (interest === 'wanted') return waiter
      const isDue = (waiter.dueMs ?? Infinity) <= this.#execution.world.clock.wallMs()
      if (isDue || (interest === 'callbacks' && !this.#spares(waiter))) loser ??= waiter
    }
    return loser
  }

  /** The answer to a step may come before the step's own result, and so before the wait that it is meant for. */
  #spares(loser: Waiter): boolean {
    const { calls } = this.#execution
    if (!calls.awaitsStep) return false
    return calls.outcomes - (loser.sparedAt ??= calls.outcomes) < maxSparedOutcomes
  }

  async #read(): Promise<void> {
    const { journal, lifecycle, scheduler } = this.#execution
    this.#isStale = false
    this.#isReading = true
    // The end of the workflow is given up if a signal overtakes a timeout. No result may be lost with it.
    await Promise.all([journal.inbox.read(), lifecycle.hasNews && scheduler.save()])
    this.#isReading = false
  }
}
