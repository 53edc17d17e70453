import { checkWatches, type WatchObservation } from '../checkers/watch-guarantees.ts'
import type { CommittedLog } from './committed-log.ts'
import { violationOf } from './findings.ts'
import type { InvariantViolation } from './violation.ts'

/**
 * Checks that watchers received every event once, in order and in whole revisions, across reconnects and
 * compactions.
 */
export function checkWatchDelivery(
  observations: readonly WatchObservation[],
  log: CommittedLog,
): InvariantViolation | undefined {
  return violationOf('watch-delivery', checkWatches(log.events, observations))
}
