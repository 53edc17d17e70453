import type { LogPosition } from './types.ts'

/** Whether a log that ends at `index` and `term` is less up-to-date than `other` (Raft paper, section 5.4.1). */
export function isBehind(index: number, term: number, other: LogPosition): boolean {
  return term === other.term ? index < other.index : term < other.term
}
