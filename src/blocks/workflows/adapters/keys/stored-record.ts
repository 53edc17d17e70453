import { withCodes, withoutCodes } from '../../migrations/record-codes.ts'
import { markedRun, upgradeRun } from '../../migrations/upgrade-run.ts'
import type { RunRecord } from '../../model/run-record.ts'
import { type FlatRun, fromFlatRun, toFlatRun } from '../../model/flat-run.ts'

/** What this adapter stores in a run's key, beside the fields of the run. */
interface KeyFields {
  /** The number of pages of the run's history. */
  readonly pages?: number
  /** When an ended record expires, as `Expiry` writes it. */
  readonly until?: string
  /** The number of pages at an operator's last retry, which has reset the failures of the steps in them. */
  readonly retriedPages?: number | undefined
  /** True if the run has its entries in the search lists. A record without this gets them with its next save. */
  readonly isListed?: true | undefined
}

/** The parsed value of a run's key. */
export type RecordValue = FlatRun & KeyFields

export interface StoredRecord extends RunRecord {
  extra?: KeyFields | undefined
}

export function asListed(record: StoredRecord): StoredRecord {
  return record.extra?.isListed ? { ...record } : { ...record, extra: { ...record.extra, isListed: true } }
}

export function decodeRecord(value: RecordValue): StoredRecord {
  return fromFlatRun(withCodes(upgradeRun(value)))
}

export function encodeRecord(record: StoredRecord): RecordValue {
  return withoutCodes(markedRun(toFlatRun(record)))
}
