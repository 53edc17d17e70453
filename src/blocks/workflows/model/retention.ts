// How long an ended run is kept: as its start said, or else its definition, its parent or the default.
import { isWorkflow, type RunEnd, type RunRecord } from './run-record.ts'

export const usualKeepMs = 7 * 86_400_000
export const commitKeepMs = 86_400_000
export const failuresKeepMs = 90 * 86_400_000

type Retention = Partial<Pick<RunRecord, 'keepMs' | 'isKeepUnset' | 'isKeepDefault' | 'inheritedKeepMs'>>

/** What changes when a worker whose definition has this `keepFor` replays the run. */
export function retentionUnder(record: RunRecord, definedMs: number | undefined): Retention {
  if (record.isKeepUnset !== true) return {}
  if (!isWorkflow(record))
    return { keepMs: definedMs ?? record.keepMs, isKeepUnset: undefined, isKeepDefault: undefined }
  const chosenMs = definedMs ?? (record.inheritedKeepMs || undefined)
  return { keepMs: chosenMs ?? usualKeepMs, isKeepDefault: chosenMs === undefined || undefined }
}

/** For the run that follows a `continueAsNew`. */
export function retentionAfter({ keepMs, quirks, parent }: RunRecord): Retention {
  return keepMs === quirks?.defaultKeepMs ? { isKeepUnset: true, inheritedKeepMs: parent && 0 } : {}
}

/** A child that its parent has stopped stays too, since a resume of the parent would otherwise repeat its steps. */
export function keepMsAfter(record: RunRecord, { reason, hasUnresolved }: Partial<RunEnd>): number {
  const needsLook =
    hasUnresolved === true ||
    reason === 'failed' ||
    reason === 'parent-cancelled' ||
    reason === 'parent-terminated'
  const isLong = needsLook && record.isKeepDefault === true && isWorkflow(record)
  return isLong ? failuresKeepMs : record.keepMs
}
