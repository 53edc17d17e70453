import { isoSeconds } from '../../core/base/format-time.ts'
import type { RetryHint } from '../../core/retries/retry-errors.ts'
import { decideRetry } from '../../core/retries/retry-policy.ts'
import type { CronTimes } from './cron-times.ts'
import type {
  CronActive,
  CronDefinition,
  CronPause,
  CronPending,
  CronRecord,
  CronRunKind,
} from './cron-types.ts'

/** A schedule whose `decidedUntilMs` is further ahead than this was moved there by a wrong clock. */
const maxSkewMs = 60_000
/** Besides its missed occurrences, a catch-up may queue this many recent ones, and as many that fall due meanwhile. */
const catchUpRoom = 100

/** A schedule's whole state, without its history. It is one value, so each change is one compare-and-swap. */
export interface CronState {
  readonly definition: CronDefinition
  /** The instance that registered the schedule last, and the options that it set. */
  readonly registered?: { readonly id: string; readonly stated: Partial<CronDefinition> }
  /** Every occurrence up to this time has been queued, missed or skipped, and is never considered again. */
  readonly decidedUntilMs: number
  readonly paused?: CronPause
  /** `'run-all'` is working off a backlog, so new occurrences queue behind it whatever `overlap` says. */
  readonly isCatchingUp?: true | undefined
  /** The queued runs, in the order in which they start. */
  readonly waiting: readonly CronPending[]
  readonly running: readonly CronActive[]
  /** How many history records have been written, which is also the number of the next one. */
  readonly records: number
}

/** The outcome of a run, as its instance reports it. */
export type CronEnd = Pick<CronRecord, 'outcome' | 'durationMs' | 'result' | 'error' | 'cause' | 'token'> & {
  readonly retryHint?: RetryHint | undefined
}

/**
 * Builds one change of a schedule's state, without I/O. The caller writes the result with a compare-and-swap.
 * The definition's `missed` policy handles occurrences that are late, and `overlap` those that meet an unfinished run.
 *
 *     occurrences ── decide ──▶ waiting ── start ──▶ running ── finish ──▶ records
 *                        └──▶ records      ▲             └── interrupt ──▶ records
 *                     (missed, skipped)    └───────────────────┘ (at-least-once)
 */
export class CronChange {
  readonly records: CronRecord[] = []
  #state: CronState
  #isChanged = false

  constructor(state: CronState) {
    this.#state = state
  }

  get state(): CronState {
    return { ...this.#state, records: this.#state.records + this.records.length }
  }

  get isEmpty(): boolean {
    return !this.#isChanged
  }

  /** Queues, or records as missed or skipped, every undecided occurrence up to `nowMs`. */
  decide(times: CronTimes, nowMs: number): void {
    const { definition, decidedUntilMs, paused, isCatchingUp, waiting, running } = this.#state
    if (paused !== undefined) return
    const { missed, missedMax, runsMax } = definition
    const catchesUp = missed === 'run-all'
    const maxDue = catchesUp ? missedMax + catchUpRoom : Math.max(missedMax, runsMax) + 1
    const due = times.between(decidedUntilMs, nowMs, maxDue)
    const last = due.at(-1)
    if (last === undefined) return
    this.#set({ decidedUntilMs: last })
    const late = due.filter((atMs) => atMs < nowMs - definition.startWithinMs)
    const onTime = due.slice(late.length)
    // Several are due at once only after downtime, even if that was shorter than `startWithin`.
    const isBehind =
      late.length > 0 || due.length > 1 || (isCatchingUp && waiting.length + running.length > 0)
    this.#set({ isCatchingUp: (catchesUp && isBehind) || undefined })
    this.#decideMissed(late, onTime)
    const skipped: number[] = []
    for (const atMs of onTime) {
      const coveredCount = missed === 'run-once' && atMs === onTime[0] ? late.length : 0
      if (!this.#admit(atMs, coveredCount)) skipped.push(atMs)
    }
    // The skipped run would have covered the missed occurrences, so those need a record of their own.
    if (missed === 'run-once' && skipped[0] !== undefined && skipped[0] === onTime[0])
      this.#recordUnrun('missed', late)
    this.#recordUnrun('skipped', skipped)
  }

  /** Starts the first queued run, if it may run now. While the schedule is paused, only manual runs start. */
  start(by: string, nowMs: number): CronActive | undefined {
    const { definition, waiting, running, paused } = this.#state
    // Only concurrent runs may overtake a retry that is still backing off.
    const first = waiting.find(
      ({ kind, notBeforeMs = nowMs }) =>
        (paused === undefined || kind === 'manual') &&
        (notBeforeMs <= nowMs || definition.overlap !== 'allow'),
    )
    const maxRunning = definition.overlap === 'allow' ? definition.runsMax : 1
    if (first === undefined || running.length >= maxRunning) return undefined
    if ((first.notBeforeMs ?? nowMs) > nowMs) return undefined
    const active: CronActive = { ...first, by, startedMs: nowMs }
    this.#set({ waiting: waiting.filter((each) => each !== first), running: [...running, active] })
    return active
  }

  /** Records the end of a run, and queues any retry. Returns false if the run is no longer listed as running. */
  finish(run: CronActive, { retryHint = {}, ...end }: CronEnd): boolean {
    if (!this.#remove(run)) return false
    this.records.push(recordOf(run, end))
    if (end.outcome !== 'succeeded') this.#queueRetry(run, end, retryHint)
    return true
  }

  /** Ends a run whose lease has expired without a report of its outcome. */
  interrupt(run: CronActive): void {
    this.finish(run, { outcome: 'interrupted' })
  }

  /** The run never began, so it waits again as the same attempt. */
  putBack(run: CronActive): void {
    const { by: _by, startedMs: _startedMs, ...pending } = run
    this.#remove(run)
    this.#set({ waiting: [pending, ...this.#state.waiting] })
  }

  /** Queues a manual run. Returns false if too many are queued. */
  runNow(id: string, nowMs: number): boolean {
    return this.request({ id, kind: 'manual', scheduledMs: nowMs, attempt: 1, missed: 0 })
  }

  /** Queues a run for an operator. Returns false if too many are queued. */
  request(run: CronPending): boolean {
    const { waiting, definition } = this.#state
    if (waiting.length >= Math.max(definition.runsMax, definition.missedMax)) return false
    this.#enqueue(run)
    return true
  }

  /** Occurrences during a pause are neither run nor counted as missed. Runs in flight continue. */
  pause(pause: CronPause): void {
    if (this.#state.paused === undefined) this.#set({ paused: pause })
  }

  /** Continues with the first occurrence after `nowMs`. It moves back in time only if a clock had run far ahead. */
  resume(nowMs: number): void {
    const { paused: _, ...state } = this.#state
    const isFarAhead = state.decidedUntilMs - nowMs > maxSkewMs
    this.#state = { ...state, decidedUntilMs: isFarAhead ? nowMs : Math.max(state.decidedUntilMs, nowMs) }
    this.#isChanged = true
  }

  /** Replaces the definition. Occurrences until now are first decided by `times`, those of the former definition. */
  redefine(definition: CronDefinition, times: CronTimes, nowMs: number, startMs = nowMs): void {
    const former = this.#state.definition
    if (!isSameTimes(former, definition)) {
      this.decide(times, nowMs)
      this.#set({ decidedUntilMs: Math.max(this.#state.decidedUntilMs, startMs) })
    }
    this.#set({ definition })
  }

  /** Applies the `missed` policy to the late occurrences. With `run-once`, a run that is on time covers them. */
  #decideMissed(late: readonly number[], onTime: readonly number[]): void {
    const { missed, missedMax } = this.#state.definition
    const last = late.at(-1)
    if (last === undefined) return
    if (missed === 'run-all') {
      const droppedCount = Math.max(0, late.length - missedMax)
      this.#recordUnrun('missed', late.slice(0, droppedCount))
      for (const atMs of late.slice(droppedCount)) this.#enqueue(pendingAt(atMs, 'missed', 0))
    } else if (missed === 'skip') {
      this.#recordUnrun('missed', late)
    } else if (onTime.length === 0) {
      const isFirstAttemptQueued = this.#state.waiting.some(({ attempt }) => attempt <= 1)
      if (isFirstAttemptQueued) this.#recordUnrun('missed', late)
      else this.#enqueue(pendingAt(last, 'missed', late.length - 1))
    }
  }

  /** Queues an occurrence that is on time, and that covers some missed ones. Returns false if `overlap` skips it. */
  #admit(atMs: number, coveredCount: number): boolean {
    const { definition, waiting, running } = this.#state
    const { overlap, runsMax, missedMax } = definition
    // Runs that take longer than their interval would never catch up.
    if (waiting.length >= missedMax + 2 * catchUpRoom) this.#set({ isCatchingUp: undefined })
    const busy = waiting.length + running.length
    const isFull = { skip: busy > 0, queue: waiting.length >= runsMax, allow: busy >= runsMax }
    if (isFull[overlap] && this.#state.isCatchingUp !== true) return false
    this.#enqueue(pendingAt(atMs, 'scheduled', coveredCount))
    return true
  }

  /** Queues the next attempt of a failed or interrupted run, if one is left. `uncounted` earlier ones were free. */
  #queueRetry(run: CronActive, { outcome, durationMs = 0 }: CronEnd, retryHint: RetryHint): void {
    const { id, kind, scheduledMs, missed, attempt, startedMs, uncounted = 0 } = run
    const { definition, waiting } = this.#state
    const isInterrupted = outcome === 'interrupted'
    const backoff = isInterrupted ? { minMs: 0, maxMs: 0 } : definition.backoff
    if (backoff === undefined || (isInterrupted && definition.delivery !== 'at-least-once')) return
    const policy = { attempts: definition.attemptsMax, backoff }
    // A run that was handed back uses no attempt, but `attempts: 1` rules out any second one.
    const hint = isInterrupted ? { isUncounted: retryHint.isUncounted && policy.attempts > 1 } : retryHint
    const { attempts, delayMs } = decideRetry(policy, attempt - 1 - uncounted, hint)
    if (delayMs === undefined) return
    const { refusedSinceMs = run.refusedSinceMs } = retryHint
    const retry = {
      ...(refusedSinceMs !== undefined && { refusedSinceMs }),
      ...(delayMs > 0 && { notBeforeMs: startedMs + durationMs + delayMs }),
      ...(attempts < attempt && { uncounted: attempt - attempts }),
    }
    this.#set({ waiting: [{ id, kind, scheduledMs, missed, attempt: attempt + 1, ...retry }, ...waiting] })
  }

  #enqueue(pending: CronPending): void {
    this.#set({ waiting: [...this.#state.waiting, pending] })
  }

  #recordUnrun(outcome: 'missed' | 'skipped', times: readonly number[]): void {
    const last = times.at(-1)
    if (last === undefined) return
    const kind = outcome === 'missed' ? 'missed' : 'scheduled'
    this.records.push({ id: isoSeconds(last), kind, scheduledMs: last, outcome, count: times.length })
    this.#isChanged = true
  }

  #remove(run: CronActive): boolean {
    const running = this.#state.running.filter((each) => each.id !== run.id || each.attempt !== run.attempt)
    if (running.length === this.#state.running.length) return false
    this.#set({ running })
    return true
  }

  #set(part: Partial<CronState>): void {
    this.#state = { ...this.#state, ...part }
    this.#isChanged = true
  }
}

/** The state of a new schedule, which has no occurrences before `nowMs`. */
export function newCronState(definition: CronDefinition, nowMs: number): CronState {
  return { definition, decidedUntilMs: nowMs, waiting: [], running: [], records: 0 }
}

function isSameTimes(a: CronDefinition, b: CronDefinition): boolean {
  return a.schedule === b.schedule && a.everyMs === b.everyMs && a.timeZone === b.timeZone
}

function pendingAt(scheduledMs: number, kind: CronRunKind, missed: number): CronPending {
  return { id: isoSeconds(scheduledMs), kind, scheduledMs, attempt: 1, missed }
}

function recordOf(run: CronActive, end: CronEnd): CronRecord {
  const { id, kind, scheduledMs, attempt, by, startedMs, missed } = run
  return { id, kind, scheduledMs, attempt, by, startedMs, count: missed + 1, ...end }
}
