// How long an ended run is kept. Its start's `keepFor` counts first, then its definition's, its parent's and the
// default.
import { isWorkflow, type RunRecord } from './run-record.ts'
import type { EndedStatus } from './run-status.ts'

export const usualKeepMs = 7 * 86_400_000
export const commitKeepMs = 86_400_000
export const failuresKeepMs = 90 * 86_400_000

/** The retention once a worker whose definition has this `keepFor` has replayed the run. */
export function retentionUnder(record: RunRecord, definedMs: number | undefined): RunRecord['retention'] {
  const { keepMs, isUnset, inheritedMs } = record.retention
  if (isUnset !== true) return record.retention
  if (!isWorkflow(record)) return { keepMs: definedMs ?? keepMs, inheritedMs }
  const chosenMs = definedMs ?? (inheritedMs || undefined)
  return {
    keepMs: chosenMs ?? usualKeepMs,
    isUnset,
    isDefault: chosenMs === undefined || undefined,
    inheritedMs,
  }
}

/** The retention of the run that follows a `continueAsNew`. */
export function retentionAfter({ retention, quirks, origin }: RunRecord): RunRecord['retention'] {
  if (retention.keepMs !== quirks?.defaultKeepMs) return retention
  return { ...retention, isUnset: true, inheritedMs: origin.parent && 0 }
}

/** A child that its parent has stopped is kept like a failure, or a resume of the parent would repeat its steps. */
export function keepMsAfter(record: RunRecord, { reason, hasUnresolved }: EndedStatus): number {
  const mayNeedRepair =
    hasUnresolved === true ||
    reason === 'failed' ||
    reason === 'parent-cancelled' ||
    reason === 'parent-terminated'
  const isLong = mayNeedRepair && record.retention.isDefault === true && isWorkflow(record)
  return isLong ? failuresKeepMs : record.retention.keepMs
}
