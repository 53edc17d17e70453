import { withCodes, withoutCodes } from '../../migrations/record-codes.ts'
import { markedRun, upgradeRun } from '../../migrations/upgrade-run.ts'
import type { RunRecord } from '../../model/run-record.ts'

export interface StoredRecord extends RunRecord {
  pages?: number
  /** When an ended record expires, as `Expiry` writes it. */
  readonly until?: string
  /** The number of pages at an operator's last retry. It has reset the failures of the steps in them. */
  retriedPages?: number | undefined
  /** It has its entries in the lists. A record without this gets them with its next save. */
  isListed?: true | undefined
}

export function asListed(record: RunRecord): StoredRecord {
  return { ...record, isListed: true }
}

/** The record in the parsed value of a run's key. */
export function decodeRecord(value: StoredRecord): StoredRecord {
  return withCodes(upgradeRun(value))
}

/** The value to store under a run's key. */
export function encodeRecord(record: StoredRecord): StoredRecord {
  return withoutCodes(markedRun(record))
}
