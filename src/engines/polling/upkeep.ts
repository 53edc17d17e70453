import { reportFailure } from '../../core/contracts/background-failure.ts'
import type { Timer, World } from '../../core/contracts/world.ts'
import type { HistoryBounds } from '../../cluster/store/history-policy.ts'
import type { Attempt, Calls } from './calls.ts'
import type { ServerCommands } from './server.ts'
import { isUnanswered } from '../../core/contracts/store-health.ts'
import { detached } from '../../core/base/async-context.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import { untilAborted } from '../../core/contracts/waiting.ts'

/** The longest time between two of a client's sweeps for expired leases. */
export const maxSweepMs = 500
const minSweepMs = 5
const historyMs = 30_000
const purgePauseMs = 50
const attemptMs = 5_000
const catchUpMs = 2_000

type UpkeepCommands = Pick<ServerCommands<never, never, never, never>, 'endLeases' | 'shortenHistory'>

/**
 * The housekeeping that every client does for the whole store: it ends expired leases, and compacts the history. The
 * server decides by its own clock what is due. So any number of clients may do this, but at least one must.
 */
export class Upkeep {
  readonly #world: World
  readonly #calls: Calls<never, unknown>
  readonly #commands: UpkeepCommands
  readonly #bounds: HistoryBounds
  readonly #sweep: Chore
  readonly #history: Chore
  /** Set in a serverless client, which does upkeep only while it has watches. */
  #isWanted: (() => boolean) | undefined
  #sweptAtMs = -Infinity
  #shortenedAtMs = -Infinity
  #catchingUp: Promise<unknown> | undefined
  #isClosed = false

  constructor(calls: Calls<never, unknown>, commands: UpkeepCommands, bounds: HistoryBounds) {
    this.#world = calls.world
    this.#calls = calls
    this.#commands = commands
    this.#bounds = bounds
    this.#sweep = new Chore(calls.world, () => this.#endLeases())
    this.#history = new Chore(calls.world, () => this.#shortenHistory())
  }

  start(): void {
    // This precedes the client's first call, which may be a script's only attempt to take a lock.
    void this.#endLeases()
    this.#history.within(historyMs * this.#world.random.float())
  }

  /** Replaces `start`. The upkeep then runs only while `isWanted` returns true, and in {@link catchUp}. */
  runOnlyWhile(isWanted: () => boolean): void {
    this.#isWanted = isWanted
  }

  /** Schedules the upkeep again, after `isWanted` may have turned true. */
  resume(): void {
    const nowMs = this.#world.clock.monotonicMs()
    this.#sweep.within(Math.max(0, this.#sweptAtMs + maxSweepMs - nowMs))
    this.#history.within(Math.max(0, this.#shortenedAtMs + historyMs - nowMs))
  }

  /** Sweeps before a serverless client's call, which could otherwise find keys of expired leases. Never rejects. */
  catchUp(options: CallOptions): Promise<unknown> | undefined {
    const { clock } = this.#world
    if (this.#isWanted === undefined || clock.monotonicMs() - this.#sweptAtMs < 2 * maxSweepMs)
      return undefined
    const sweep = () =>
      this.#calls.repeat({ timeoutMs: catchUpMs }, (attempt) => this.#commands.endLeases(attempt))
    // After a restart, the first sweep only extends leases. The call itself reports a failure.
    this.#catchingUp ??= detached(() => sweep().then((nextMs) => (nextMs === 0 ? sweep() : nextMs)))
      .catch(() => {})
      .then(() => {
        this.#sweptAtMs = clock.monotonicMs()
        this.#catchingUp = undefined
      })
    return untilAborted(this.#catchingUp, options.signal).catch(() => {})
  }

  /** Schedules a sweep for a new lease that ends in `ms`, since no other client may sweep that soon. */
  endsIn(ms: number): void {
    if (ms < maxSweepMs) this.#sweep.within(ms)
  }

  /** Schedules a purge of the history that was just compacted. */
  purgeSoon(): void {
    this.#history.within(purgePauseMs)
  }

  close(): void {
    this.#isClosed = true
    this.#sweep.close()
    this.#history.close()
  }

  async #endLeases(): Promise<void> {
    if (this.#isWanted?.() === false) return
    const next = await this.#tryOnce((attempt) => this.#commands.endLeases(attempt))
    this.#sweptAtMs = this.#world.clock.monotonicMs()
    // The jitter keeps clients that started together from sweeping together.
    const longest = maxSweepMs * (0.5 + this.#world.random.float() / 2)
    this.#sweep.within(next === undefined ? longest : Math.min(longest, Math.max(minSweepMs, next)))
  }

  async #shortenHistory(): Promise<void> {
    if (this.#isWanted?.() === false) return
    const hasMore = await this.#tryOnce((attempt) => this.#commands.shortenHistory(this.#bounds, attempt))
    if (hasMore !== true) this.#shortenedAtMs = this.#world.clock.monotonicMs()
    const jitter = 0.5 + this.#world.random.float()
    this.#history.within((hasMore === true ? purgePauseMs : historyMs) * jitter)
  }

  /** Makes one attempt. A failure is reported and gives `undefined`, since the next interval tries again. */
  async #tryOnce<T>(work: (attempt: Attempt) => Promise<T>): Promise<T | undefined> {
    // These calls count toward the store's health, so that an idle client notices an outage too.
    this.#calls.health?.asked(false)
    try {
      const result = await work(this.#calls.attempt(attemptMs))
      this.#calls.health?.answered(false)
      return result
    } catch (cause) {
      if (isUnanswered(cause)) this.#calls.health?.asked(true, () => cause)
      const message = 'could not delete expired leases or old revisions; trying again at the next interval'
      if (!this.#isClosed) reportFailure(this.#world, message, cause)
      return undefined
    }
  }
}

/** A task that runs at the earliest of the times that were requested for it. */
class Chore {
  readonly #world: World
  readonly #work: () => Promise<void>
  #timer: Timer | undefined
  #dueMs = Infinity

  constructor(world: World, work: () => Promise<void>) {
    this.#world = world
    this.#work = work
  }

  within(ms: number): void {
    const dueMs = this.#world.clock.monotonicMs() + ms
    if (dueMs >= this.#dueMs) return
    this.#dueMs = dueMs
    this.#timer?.cancel()
    this.#timer = this.#world.timers.after(ms, () => {
      this.#dueMs = Infinity
      void this.#work()
    })
  }

  close(): void {
    this.#dueMs = -Infinity
    this.#timer?.cancel()
  }
}
