import { checkLeaseLives, type LeaseRecord } from '../checkers/lease-life.ts'
import type { CommittedLog } from './committed-log.ts'
import { violationOf } from './findings.ts'
import type { InvariantViolation } from './violation.ts'

/**
 * Checks that a lease lasts for its TTL from when its last renewal was sent, allowing for clock drift, even
 * across leader changes.
 */
export function checkLeaseNeverEarly(
  records: readonly LeaseRecord[],
  log: CommittedLog,
  maxDriftRatio: number,
): InvariantViolation | undefined {
  const ends: LeaseRecord[] = []
  for (const { command, change, timeMs } of log.commands) {
    if (command.type !== 'expireLeases' || change === undefined) continue
    for (const lease of change.leasesEnded) ends.push({ type: 'expired', lease, at: timeMs })
  }
  return violationOf(
    'lease-never-early',
    checkLeaseLives([...records, ...ends], { driftRatioMax: maxDriftRatio }),
  )
}
