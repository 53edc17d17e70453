import type { BackoffRange } from '../../core/base/backoff.ts'
import type { BackoffOption } from '../../core/retries/retry-policy.ts'
import type { Duration } from '../../core/base/duration.ts'
import type { KeyRight } from '../../core/block/right.ts'
import type { StoredError } from '../../core/retries/stored-error.ts'

/**
 * How to handle occurrences that did not start within `startWithin`, for example because no instance was
 * running.
 * - `'skip'` only records their number in the history.
 * - `'run-once'` runs once for all of them, with their number in `run.missed`.
 * - `'run-all'` runs the latest `maxMissed` of them, oldest first. Later occurrences
 *   queue behind them until the schedule has caught up, whatever its `overlap`.
 */
export type MissedPolicy = 'skip' | 'run-once' | 'run-all'

/**
 * How to handle an occurrence while an earlier run is still running or queued on any instance.
 * - `'skip'` records it as skipped.
 * - `'queue'` runs it after the earlier ones. Beyond `maxRuns` queued runs, it is skipped.
 * - `'allow'` runs it concurrently. Beyond `maxRuns` concurrent runs, it is skipped.
 */
export type OverlapPolicy = 'skip' | 'queue' | 'allow'

/**
 * How to handle a run whose instance crashes, loses its lease or closes. For a run that throws, see `attempts`.
 * - `'at-least-once'` runs it again on any instance. Closing uses no attempt. After five crashes, or `attempts`
 *   if you set that, the run waits in the history for `replay`.
 * - `'at-most-once'` only records it as interrupted.
 */
export type CronDelivery = 'at-most-once' | 'at-least-once'

/** Options for `cron.schedule`. */
export interface ScheduleOptions {
  /** The schedule's name, of 1 to 256 characters. Use the same name on every instance. */
  readonly name: string
  /**
   * A cron expression: five fields (minute, hour, day of month, month, day of week), six with leading
   * seconds, or `@hourly`, `@daily`, `@weekly`, `@monthly` or `@yearly`. It supports `L`, `W` and `#`. If
   * both day fields are set, either may match. Set this or `every`.
   */
  readonly schedule?: string
  /** A fixed interval, from `'1s'` to `'365d'`. Runs are aligned to multiples of it since the Unix epoch. */
  readonly every?: Duration
  /**
   * Replaces this instance's schedule of the same name, as a hot reload needs. Its runs in flight finish. Default
   * false: a second registration fails with `conflict`.
   */
  readonly replace?: boolean
  /** The IANA time zone of `schedule`. Default `'UTC'`, regardless of the machine's time zone. */
  readonly timeZone?: string
  /** How to handle missed occurrences. Default `'run-once'`. */
  readonly missed?: MissedPolicy
  /** The maximum number of missed occurrences that `'run-all'` catches up on, from 1 to 500. Default 100. */
  readonly maxMissed?: number
  /** An occurrence counts as missed if it has not started this long after its scheduled time. Default `'1m'`. */
  readonly startWithin?: Duration
  /** How to handle an occurrence while an earlier run is unfinished. Default `'skip'`. */
  readonly overlap?: OverlapPolicy
  /** The maximum number of queued or concurrent runs (see `overlap`), from 1 to 100. Default 10. */
  readonly maxRuns?: number
  /** Whether an interrupted run is repeated. Default `'at-least-once'`. */
  readonly delivery?: CronDelivery
  /**
   * Retries a run that throws or times out, up to this many attempts, from 1 to 100.
   * Default: such a run is not retried, unless you set `backoff`. With 1, an interrupted run is not repeated either.
   */
  readonly attempts?: number
  /** The delays between those attempts. Default `{ first: '1s', max: '1m' }`. */
  readonly backoff?: BackoffOption
  /**
   * The time limit for a run. When it expires, `run.signal` fires, and ten seconds later the run loses its
   * lease. Default: no limit.
   */
  readonly timeout?: Duration
  /**
   * The TTL of a run's lease. If its instance dies, the run counts as interrupted within this time. Default
   * `'30s'`, which is lengthened to outlast the client's `maxOutage`, usually to 40 s.
   */
  readonly ttl?: Duration
  /** The number of history records to keep, from 1 to 1,000. Default 50. */
  readonly maxHistory?: number
  /** Cancels the registration with `aborted` while it waits for the store. */
  readonly signal?: AbortSignal
  /** The function to run. The history records its JSON result or error message, truncated to 1,000 characters. */
  readonly run: (run: CronRun) => unknown
}

/** Whether the run is on schedule, catches up on missed occurrences, or was started by `runNow`. */
export type CronRunKind = 'scheduled' | 'missed' | 'manual'

/** One run of a cron schedule, owned by a single instance. */
export interface CronRun extends KeyRight {
  /** The schedule's name. */
  readonly name: string
  /**
   * The occurrence's id, which all attempts share: its time, such as `2030-01-01T03:00:00Z`, or `manual-` and
   * a random suffix.
   */
  readonly id: string
  /** Whether the run is on schedule, catches up on missed occurrences, or was started by `runNow`. */
  readonly kind: CronRunKind
  /** The time for which this run was scheduled, in milliseconds since 1970. */
  readonly scheduledMs: number
  /** The number of this attempt, starting at 1. */
  readonly attempt: number
  /** How many missed occurrences of the schedule were combined into this run. */
  readonly missed: number
  /** The fencing token: larger than that of every earlier run of this schedule. */
  readonly token: number
  /** True while this instance is certain to own the run. It is evaluated on each access. */
  readonly isHeld: boolean
  /** Fires when the run should stop. The reason's code is `lost`, `timeout` or `closed`. */
  readonly signal: AbortSignal
}

/** This instance's registration for a schedule. */
export interface CronSchedule extends AsyncDisposable {
  /** The schedule's name. */
  readonly name: string
  /** Returns the next occurrence's time in Unix milliseconds, or `undefined` if the schedule is paused or removed. */
  nextMs(): number | undefined
  /**
   * Stops starting runs on this instance, and waits for its current ones, so do not await it inside a run.
   * Other instances continue. Idempotent.
   */
  stop(): Promise<void>
  /** The same as `stop()`. */
  close(): Promise<void>
}

/** A schedule's stored definition, as set by the most recent registration. */
export interface CronDefinition {
  readonly schedule?: string
  readonly everyMs?: number
  readonly timeZone: string
  readonly missed: MissedPolicy
  /** The option `maxMissed`. */
  readonly missedMax: number
  readonly startWithinMs: number
  readonly overlap: OverlapPolicy
  /** The option `maxRuns`. */
  readonly runsMax: number
  readonly delivery: CronDelivery
  /** The option `attempts`. */
  readonly attemptsMax: number
  /** Present if runs that throw are retried. */
  readonly backoff?: BackoffRange
  readonly timeoutMs?: number
  readonly ttlMs: number
  /** The option `maxHistory`. */
  readonly historyMax: number
}

/** A schedule's current state. Times are Unix milliseconds on the clock that the instances share. */
export interface CronOverview {
  /** The schedule's name. */
  readonly name: string
  readonly definition: CronDefinition
  /** The time of the next occurrence. Absent while the schedule is paused. */
  readonly nextMs?: number
  /** All occurrences up to this time have been claimed or skipped. */
  readonly decidedUntilMs: number
  /** Who paused the schedule, when and why. */
  readonly paused?: CronPause
  readonly running: readonly CronActive[]
  readonly waiting: readonly CronPending[]
}

export interface CronPause {
  readonly by: string
  readonly reason?: string
  readonly atMs: number
}

/** A scheduled run that is still pending. */
export interface CronPending {
  readonly id: string
  /** Whether the run is on schedule, catches up on missed occurrences, or was started by `runNow`. */
  readonly kind: CronRunKind
  /** The scheduled time, in Unix milliseconds. */
  readonly scheduledMs: number
  readonly attempt: number
  readonly missed: number
  /** When the backoff of a retry ends, in Unix milliseconds. */
  readonly notBeforeMs?: number
  /** Earlier attempts that did not count, because of `retryAfter` or because their instance closed. */
  readonly uncounted?: number
  /** When a resilience policy first refused a call of the run, in Unix milliseconds. */
  readonly refusedSinceMs?: number
}

export interface CronActive extends CronPending {
  /** The instance that took the run. */
  readonly by: string
  /** When the run started, in Unix milliseconds. */
  readonly startedMs: number
}

/**
 * How an occurrence ended. `interrupted` means that its instance crashed, closed or lost its lease. `missed`
 * and `skipped` occurrences did not run.
 */
export type CronOutcome = 'succeeded' | 'failed' | 'timed-out' | 'interrupted' | 'missed' | 'skipped'

/** An entry in a schedule's history. */
export interface CronRecord {
  readonly id: string
  /** Whether the run is on schedule, catches up on missed occurrences, or was started by `runNow`. */
  readonly kind: CronRunKind
  /** The scheduled time, in Unix milliseconds. */
  readonly scheduledMs: number
  readonly outcome: CronOutcome
  /** The number of occurrences in this record. Only missed or skipped ones are grouped, under the time of the last. */
  readonly count: number
  readonly attempt?: number
  /** The instance that took the run. */
  readonly by?: string
  /** When the run started, in Unix milliseconds. */
  readonly startedMs?: number
  /** How long the run took, in milliseconds. */
  readonly durationMs?: number
  /** The fencing token. */
  readonly token?: number
  /** The run's result as JSON, truncated to 1,000 characters. */
  readonly result?: string
  /** The run's error message, truncated to 1,000 characters. */
  readonly error?: string
  /** A copy of the error: its class's `name`, its `code`, `status` and `cause`. */
  readonly cause?: StoredError | undefined
}
