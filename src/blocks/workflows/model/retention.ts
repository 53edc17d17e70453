// How long an ended run is kept: as its start said, or else its definition, its parent or the default.
import type { RunEnd, RunRecord } from './run-record.ts'
import { rulesOf } from './run-rules.ts'

export const failuresKeepMs = 90 * 86_400_000

type Retention = Partial<Pick<RunRecord, 'keepMs' | 'isKeepUnset' | 'isKeepDefault' | 'inheritedKeepMs'>>

/** What changes when a worker whose definition has this `keepFor` replays the run. */
export function retentionUnder(record: RunRecord, definedMs: number | undefined): Retention {
  if (record.isKeepUnset !== true) return {}
  const { followsDefinition, usualKeepMs } = rulesOf(record)
  if (!followsDefinition)
    return { keepMs: definedMs ?? record.keepMs, isKeepUnset: undefined, isKeepDefault: undefined }
  // A parent with an older setting has put its own into `keepMs`.
  const inheritedKeepMs = record.parent && (record.inheritedKeepMs ?? record.keepMs)
  const chosenMs = definedMs ?? (inheritedKeepMs || undefined)
  const isKeepDefault = chosenMs === undefined || undefined
  return { keepMs: chosenMs ?? usualKeepMs, isKeepDefault, inheritedKeepMs }
}

/** For the run that follows a `continueAsNew`. Older settings forgot who chose `keepMs`, so their default counts as unset. */
export function retentionAfter(record: RunRecord, next: RunRecord): Retention {
  const { followsDefinition, usualKeepMs } = rulesOf(record)
  if (followsDefinition || !rulesOf(next).followsDefinition || record.keepMs !== usualKeepMs) return {}
  return { isKeepUnset: true, inheritedKeepMs: record.parent && 0 }
}

/** A child that its parent has stopped stays too, since a resume of the parent would otherwise repeat its steps. */
export function keepMsAfter(record: RunRecord, { reason, hasUnresolved }: Partial<RunEnd>): number {
  const needsLook =
    hasUnresolved === true ||
    reason === 'failed' ||
    reason === 'parent-cancelled' ||
    reason === 'parent-terminated'
  const isLong = needsLook && record.isKeepDefault === true && rulesOf(record).keepsFailures
  return isLong ? failuresKeepMs : record.keepMs
}
