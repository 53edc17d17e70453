import { textFromBytes } from '../../core/base/bytes.ts'
import { checkLockHolders, type LockTenure } from '../checkers/lock-holders.ts'
import type { CommittedLog } from './committed-log.ts'
import { violationOf } from './findings.ts'
import { InvariantViolation } from './violation.ts'

const name = 'lock-exclusive'

/** Checks that at most one process believes it holds a lock at any instant, and that fencing tokens only increase. */
export function checkLockExclusive(tenures: readonly LockTenure[]): InvariantViolation | undefined {
  return violationOf(name, checkLockHolders(tenures))
}

/**
 * Checks that the tokens of fenced writes never decrease, so former lock holders are rejected. `keys` maps
 * each guarded key to its lock; values have the form `TOKEN:…`.
 */
export function checkFencedWrites(
  keys: ReadonlyMap<string, string>,
  log: CommittedLog,
): InvariantViolation | undefined {
  const newest = new Map<string, number>()
  for (const { revision, events } of log.events.revisions) {
    for (const event of events) {
      if (event.type !== 'put') continue
      const lock = keys.get(event.kv.key)
      if (lock === undefined) continue
      const token = Number(textFromBytes(event.kv.value).split(':')[0])
      const before = newest.get(lock) ?? 0
      newest.set(lock, Math.max(before, token))
      if (token >= before) continue
      const what = `the holder with token ${token} wrote at revision ${revision}, after a write with the newer token ${before}`
      return new InvariantViolation(name, `lock ${lock}: ${what}`)
    }
  }
  return undefined
}

/** The key that a lock guards. */
export function guardedKey(lock: string): string {
  return `r/${lock}`
}
