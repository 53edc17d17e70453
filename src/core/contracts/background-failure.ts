// Logs the failures of background loops, which no caller sees, without flooding the log during an outage.
import { loggedFailure, thrownIn } from './log-user-error.ts'
import { type ErrorCode, isAlthingError } from './errors.ts'
import { pause } from './waiting.ts'
import type { Logger, World } from './world.ts'

/** What a loop works on, such as `{ queue }`. Each subject gets its own warnings, so leave out ids. */
type Subject = Readonly<Record<string, unknown>>

/** Repeats of one failure. */
interface Streak {
  readonly firstMs: number
  lastMs: number
  warnedMs: number | undefined
}

export type FailureListener = (message: string, error: unknown, subject: Subject) => void

const permanentCodes: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'permission-denied',
  'unauthenticated',
  'missing-guarantee',
])

/** Errors after which the same call cannot succeed, but the loop's next round can. */
const routineCodes: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'compacted',
  'lease-not-found',
  'lost',
  'session-expired',
  'stale-token',
])

const graceMs = 5_000
const reminderMs = 60_000
/** A streak ends after this long without a failure. */
const forgetMs = 180_000
const maxRecheckMs = 30_000
const maxStreaks = 1_000

interface LoggerState {
  /** Shared by all loops, so that a thousand of them in one outage write one line. */
  readonly streaks: Map<string, Streak>
  readonly listeners: Set<FailureListener>
  /** The stores whose outage is already in the log. Their failed calls get no further warnings. */
  readonly storesDown: Set<object>
}

/** Kept outside the loggers, which may be the user's own objects. */
const states = new WeakMap<Logger, LoggerState>()

function stateOf(logger: Logger): LoggerState {
  if (!states.has(logger))
    states.set(logger, { streaks: new Map(), listeners: new Set(), storesDown: new Set() })
  return states.get(logger) as LoggerState
}

/** Mutes or unmutes the failures that a store's outage causes. Unmuting resets their counts. */
export function muteOutage(logger: Logger, store: object, isMuted: boolean): void {
  const { storesDown, streaks } = stateOf(logger)
  if (isMuted) storesDown.add(store)
  else if (storesDown.delete(store)) streaks.clear()
}

/** The level for a failed call: `debug` if the log already says that the store is down. */
export function outageLevel(logger: Logger, error: unknown): 'warn' | 'debug' {
  return isAlthingError(error) && error.retryable && stateOf(logger).storesDown.size > 0 ? 'debug' : 'warn'
}

/** The listeners that get every background failure of this logger, even if no warning is due. */
export function failureListeners(logger: Logger): Set<FailureListener> {
  return stateOf(logger).listeners
}

/** Counts a failure towards the process's health report, without logging it. */
export function noteFailure(logger: Logger, message: string, error: unknown, subject: Subject = {}): void {
  for (const listener of failureListeners(logger)) listener(message, error, subject)
}

/** Whether only an operator can fix this error. A loop that has a waiting caller must pass it on. */
export function isPermanent(error: unknown): boolean {
  return isAlthingError(error) && !error.retryable && permanentCodes.has(error.code)
}

/**
 * Logs a failure that no caller will see. An outage becomes a warning when it recurs after five seconds, and any
 * other error at once. The warning is repeated every minute, unless the error is permanent. Returns the shortest
 * pause before the next round: 0, or up to 30 seconds after a permanent error.
 */
export function reportFailure(
  { logger, clock }: Pick<World, 'logger' | 'clock'>,
  message: string,
  error: unknown,
  subject: Subject = {},
): number {
  const code = isAlthingError(error) ? error.code : 'internal'
  if (code === 'closed' || code === 'aborted') return 0
  const nowMs = clock.monotonicMs()
  const isOutage = (isAlthingError(error) && error.retryable) || routineCodes.has(code)
  const streak = extendStreak(logger, isOutage ? message : JSON.stringify([message, code, subject]), nowMs)
  const isMuted = isOutage && stateOf(logger).storesDown.size > 0
  const isFirstDue = !isOutage || nowMs - streak.firstMs >= graceMs
  const isReminderDue = !isPermanent(error) && nowMs - (streak.warnedMs ?? nowMs) >= reminderMs
  const isDue = !isMuted && (streak.warnedMs === undefined ? isFirstDue : isReminderDue)
  if (isDue) streak.warnedMs = nowMs
  const fields = { ...subject, code, error: loggedFailure(error) }
  thrownIn.set(fields, { thrown: error })
  logger.log(isDue ? 'warn' : 'debug', message, fields)
  noteFailure(logger, message, error, subject)
  return isPermanent(error) ? Math.min(maxRecheckMs, nowMs - streak.firstMs) : 0
}

/** Calls {@link reportFailure} and takes the pause that it asks for. Does nothing once the signal has fired. */
export async function loopFailed(
  world: Pick<World, 'logger' | 'clock' | 'timers'>,
  signal: AbortSignal,
  message: string,
  error: unknown,
  subject?: Subject,
): Promise<void> {
  if (signal.aborted) return
  const delayMs = reportFailure(world, message, error, subject)
  if (delayMs > 0) await pause(world, delayMs, signal)
}

function extendStreak(logger: Logger, key: string, nowMs: number): Streak {
  const { streaks } = stateOf(logger)
  let streak = streaks.get(key)
  if (streak === undefined || nowMs - streak.lastMs > forgetMs) {
    if (streaks.size >= maxStreaks) streaks.clear()
    streak = { firstMs: nowMs, lastMs: nowMs, warnedMs: undefined }
    streaks.set(key, streak)
  }
  streak.lastMs = nowMs
  return streak
}
