import type { JobStep } from '../../../core/contracts/job-store.ts'
import type { KeyRange } from '../../../core/contracts/store.ts'

/** One range that covers both of a step's, for an engine whose jobs are not store keys. */
export function guardedRange({ unlessKeysIn, orKeysIn }: JobStep): KeyRange | undefined {
  return unlessKeysIn && orKeysIn ? { key: unlessKeysIn.key, end: orKeysIn.end } : unlessKeysIn
}
