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

const permanent: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'permission-denied',
  'unauthenticated',
  'missing-guarantee',
])

/** The same call cannot succeed, but the loop's next round can. */
const routine: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'compacted',
  'lease-not-found',
  'lost',
  'session-expired',
  'stale-token',
])

const graceMs = 5_000
const reminderMs = 60_000
const forgetMs = 180_000
const maxRecheckMs = 30_000
const maxStreaks = 1_000

/** Kept with the logger, so that a thousand loops in one outage write one line. */
const streaksByLogger = new WeakMap<Logger, Map<string, Streak>>()

const listenersByLogger = new WeakMap<Logger, Set<FailureListener>>()

/** For each logger, the stores whose outage it has reported. Their failed calls get no further warnings. */
const mutedLoggers = new WeakMap<Logger, Set<object>>()

/** Mutes the failures that a store's outage causes. Afterwards they count anew, so the next outage is as quiet. */
export function muteOutage(logger: Logger, store: object, isMuted: boolean): void {
  const stores = mutedLoggers.get(logger) ?? new Set()
  if (isMuted) mutedLoggers.set(logger, stores.add(store))
  else if (stores.delete(store)) streaksByLogger.delete(logger)
}

/** The level for a failed call: `debug` if the log already says that the store is down. */
export function outageLevel(logger: Logger, error: unknown): 'warn' | 'debug' {
  return isAlthingError(error) && error.retryable && mutedLoggers.get(logger)?.size ? 'debug' : 'warn'
}

/** These hear of every background failure that belongs in this log, even if no line is due. */
export function failureListeners(logger: Logger): Set<FailureListener> {
  if (!listenersByLogger.has(logger)) listenersByLogger.set(logger, new Set())
  return listenersByLogger.get(logger) as Set<FailureListener>
}

/** Counts a failure towards the process's health report, without logging it. */
export function noteFailure(logger: Logger, message: string, error: unknown, subject: Subject = {}): void {
  for (const listener of listenersByLogger.get(logger) ?? []) listener(message, error, subject)
}

/** Only an operator can fix this error. A loop that has a waiting caller must pass it on. */
export function isPermanent(error: unknown): boolean {
  return isAlthingError(error) && !error.retryable && permanent.has(error.code)
}

/**
 * Logs a failure that no caller will see. An outage becomes a warning when it recurs after five seconds, and any
 * other error at once. The warning is repeated every minute, unless the error is permanent.
 *
 * Returns the shortest pause before the next round: 0, or up to 30 seconds after a permanent error.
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
  const isOutage = (isAlthingError(error) && error.retryable) || routine.has(code)
  const streak = extendStreak(logger, isOutage ? message : JSON.stringify([message, code, subject]), nowMs)
  const isDue =
    !(isOutage && mutedLoggers.get(logger)?.size) &&
    (streak.warnedMs === undefined
      ? !isOutage || nowMs - streak.firstMs >= graceMs
      : !isPermanent(error) && nowMs - streak.warnedMs >= reminderMs)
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
  const streaks = streaksByLogger.get(logger) ?? new Map<string, Streak>()
  streaksByLogger.set(logger, streaks)
  let streak = streaks.get(key)
  if (streak === undefined || nowMs - streak.lastMs > forgetMs) {
    if (streaks.size >= maxStreaks) streaks.clear()
    streak = { firstMs: nowMs, lastMs: nowMs, warnedMs: undefined }
    streaks.set(key, streak)
  }
  streak.lastMs = nowMs
  return streak
}
