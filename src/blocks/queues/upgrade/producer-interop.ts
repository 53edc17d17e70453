import { detached } from '../../../core/base/async-context.ts'
import { type KeySpan, prefixRange } from '../../../core/base/bytes.ts'
import { reportFailure } from '../../../core/contracts/background-failure.ts'
import { isAlthingError, withOutcome } from '../../../core/contracts/errors.ts'
import type { CallOptions } from '../../../core/contracts/store.ts'
import { untilAborted } from '../../../core/contracts/waiting.ts'
import type { Timer } from '../../../core/contracts/world.ts'
import { emptyInbox } from '../inbox.ts'
import type { Addition } from '../job-addition.ts'
import type { QueueLink } from '../queue-link.ts'
import {
  hasOldProcesses,
  interopKey,
  layoutOf,
  type LayoutState,
  oldJobsRange,
  readRanges,
} from './layout-state.ts'

const soonMs = 500
/** Between the checks of a queue that has new workers and no old process. */
const settledMs = 5_000
/** A queue without old processes is checked for this long after its last add. */
const patrolledMs = 600_000
const patrolsMax = 200
/** Listing more keys before each add would cost too much. */
const listedMax = 1_000

/** Tells a producer whether it shares the queue with processes of version 0.1.0, and gets its jobs to old workers where there are no others. */
export class ProducerInterop {
  /** Jobs must be added under `jobs/`, where both versions agree on their order and ids. That is safe in every layout. */
  isMixed = false
  readonly #link: QueueLink
  readonly #oldJobs: KeySpan
  #state: LayoutState | undefined
  #checkedAtMs = -Infinity
  #firstCheck: Promise<void> | undefined
  #handingBack: Promise<void> | undefined
  #timer: Timer | undefined
  #isUsed = false
  #idleMs = 0

  constructor(link: QueueLink) {
    this.#link = link
    this.#oldJobs = oldJobsRange(link.keys)
  }

  /** The range that stops an add once an old producer has written to it. Moved jobs keep their keys there: see {@link mustCheck}. */
  get guard(): KeySpan | undefined {
    return (this.#state?.oldJobs ?? 0) === 0 ? this.#oldJobs : undefined
  }

  /** Whether a check must take the place of the guard. */
  mustCheck(additions: readonly Addition[]): boolean {
    if (this.isMixed || this.guard !== undefined) return false
    const isStale = this.#link.world.clock.monotonicMs() - this.#checkedAtMs > soonMs
    return isStale || additions.some(({ job }) => (job.key ?? job.uniqueForMs) !== undefined)
  }

  /** Updates {@link isMixed}. Unless that is set, all jobs of old producers are then in the queue. */
  async check({ signal, timeoutMs }: CallOptions): Promise<void> {
    await untilAborted(this.#check({ signal, timeoutMs }), signal).catch((error: unknown) => {
      throw isAlthingError(error) ? withOutcome(error, 'none') : error
    })
  }

  /** For writes that have no guard. Never rejects, since their transaction will report an outage. */
  async checkOnce(): Promise<void> {
    if (this.#state === undefined) await (this.#firstCheck ??= this.checkNow())
  }

  /** Like {@link checkOnce}, whatever is known already. */
  checkNow(): Promise<void> {
    return detached(() => this.#checkIfShared().catch(() => {}))
  }

  /** Call it at each add. The queue is checked soon, and then ever less often until it has a new worker. */
  used(): void {
    if (this.#isUsed || this.#link.world.isServerless === true) return
    this.#isUsed = true
    if (this.#timer === undefined || this.#idleMs > 0) this.#patrolAfter(this.#isSettled ? settledMs : soonMs)
    this.#idleMs = 0
  }

  async #checkIfShared(): Promise<void> {
    const { store, keys } = this.#link
    const signs = [this.#oldJobs, prefixRange(`${keys.prefix}workers/`), { key: interopKey(keys) }]
    const replies = await Promise.all(signs.map((range) => store.range({ ...range, countOnly: true })))
    if (replies.some(({ count }) => count > 0)) await this.#check()
  }

  get #isSettled(): boolean {
    return this.#state?.hasNewWorkers === true && !this.isMixed
  }

  #patrolAfter(delayMs: number): void {
    const { world, upgrades } = this.#link
    this.#stopTimer()
    if (upgrades.isClosed || (upgrades.patrols.size >= patrolsMax && !this.isMixed)) this.#isUsed = false
    else
      upgrades.patrols.add(
        (this.#timer = detached(() => world.timers.after(delayMs, () => void this.#patrol()))),
      )
  }

  #stopTimer(): void {
    if (this.#timer !== undefined) this.#link.upgrades.patrols.delete(this.#timer)
    this.#timer?.cancel()
    this.#timer = undefined
  }

  async #patrol(): Promise<void> {
    const { world, keys } = this.#link
    this.#isUsed = false
    try {
      if (!(await this.#isStillUnshared())) await this.#check()
    } catch (error) {
      // A role that may only add jobs leaves this to others.
      if (isAlthingError(error, 'closed') || isAlthingError(error, 'permission-denied'))
        return void (this.#isUsed = true)
      reportFailure(
        world,
        'could not check whether a queue still has Althing 0.1.0 workers; checking again later',
        error,
        { queue: keys.name },
      )
    }
    const delayMs = this.#isSettled
      ? settledMs
      : Math.min(Math.max(soonMs, this.#idleMs / 2), this.isMixed ? settledMs : Infinity)
    this.#stopTimer()
    if (!this.#isUsed) this.#idleMs += delayMs
    if (this.#isUsed || this.isMixed || (!this.#isSettled && this.#idleMs < patrolledMs))
      this.#patrolAfter(delayMs)
  }

  /** Between full checks, two counts tell whether an old process has come. */
  async #isStillUnshared(): Promise<boolean> {
    const { store, keys, world } = this.#link
    const isRecent = world.clock.monotonicMs() - this.#checkedAtMs < settledMs
    if (!isRecent || this.isMixed || this.#isSettled || this.#state?.hasOldData !== false) return false
    const signs = [this.#oldJobs, prefixRange(`${keys.prefix}workers/`)]
    const replies = await readRanges(
      store,
      signs.map((range) => ({ ...range, countOnly: true })),
    )
    return replies.every(({ count }) => count === 0)
  }

  async #check(call?: CallOptions): Promise<void> {
    const link = this.#link
    const { clock } = link.world
    let state = await layoutOf(link, call)
    const needsOldLayout =
      !state.hasNewWorkers &&
      (state.hasOldWorkers || state.isReturning || (!state.isSealed && state.oldJobs > 0))
    if (needsOldLayout) {
      this.isMixed = true
      await (this.#handingBack ??= this.#handBack().finally(() => (this.#handingBack = undefined)))
    } else if (!hasOldProcesses(state, clock.wallMs()) && this.#mayHaveNews(state)) {
      await link.upgrades.catchUp(link.queue)
      state = await layoutOf(link, call)
    }
    this.isMixed = needsOldLayout || hasOldProcesses(state, clock.wallMs())
    this.#state = state
    this.#checkedAtMs = clock.monotonicMs()
  }

  /** Among many moved jobs, a new one shows in the count. If an end has offset it, a worker is running and reports it. */
  #mayHaveNews({ oldJobs, interop }: LayoutState): boolean {
    return (
      interop !== undefined ||
      (oldJobs > 0 && (oldJobs <= listedMax || oldJobs > (this.#state?.oldJobs ?? 0)))
    )
  }

  async #handBack(): Promise<void> {
    const link = this.#link
    const { upgrades, queue, world, keys } = link
    try {
      // Only a new worker sets limits.
      if (link.excludesOldWorkers && (await link.status()).limits.perKey !== undefined) return
      await upgrades.handBack(queue)
      await emptyInbox(link)
    } catch (error) {
      if (!isAlthingError(error, 'permission-denied'))
        reportFailure(
          world,
          'could not convert a queue back to the format of its Althing 0.1.0 workers; start an upgraded worker to process its jobs',
          error,
          { queue: keys.name },
        )
    }
  }
}
