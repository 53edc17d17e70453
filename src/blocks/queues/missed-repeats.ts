// Decides what a repeating job does about occurrences that no worker has added in time. The options are those of cron.
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { cronDefaults, missedLimit, missedPolicy } from '../cron/cron-definition.ts'
import type { CronTimes } from '../cron/cron-times.ts'
import type { MissedPolicy } from '../cron/cron-types.ts'

/** Stored with the repeat. */
export interface MissedRule {
  readonly missed?: MissedPolicy | undefined
  readonly maxMissed?: number | undefined
}

/** Checks the options. Throws `invalid-argument`. */
export function missedRule({ missed, maxMissed }: MissedRule): MissedRule {
  return {
    ...(missed !== undefined && { missed: missedPolicy(missed) }),
    ...(maxMissed !== undefined && { maxMissed: missedLimit(maxMissed) }),
  }
}

/** Returns the next occurrence of a due repeat after `lastMs`. All occurrences between the two are dropped. */
export function dueOccurrence(
  times: CronTimes,
  { missed = cronDefaults.missed, maxMissed = cronDefaults.maxMissed }: MissedRule,
  lastMs: number,
  nowMs: number,
): { readonly atMs: number; readonly isSkipped: boolean } {
  const missedUntilMs = nowMs - durationArgument('startWithin', cronDefaults.startWithin) - 1
  const [atMs = times.next(lastMs)] =
    missed === 'run-all' ? times.between(lastMs, missedUntilMs, maxMissed) : times.between(lastMs, nowMs, 1)
  return { atMs, isSkipped: missed === 'skip' && atMs <= missedUntilMs }
}
