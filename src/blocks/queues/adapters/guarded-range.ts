import type { JobStep } from '../../../core/contracts/job-store.ts'
import type { KeyRange } from '../../../core/contracts/store.ts'

/** Joins the two key ranges that a step requires to be empty, for an engine with no job keys between them. */
export function guardedRange({ unlessKeysIn, orKeysIn }: JobStep): KeyRange | undefined {
  return unlessKeysIn && orKeysIn ? { key: unlessKeysIn.key, end: orKeysIn.end } : unlessKeysIn
}
