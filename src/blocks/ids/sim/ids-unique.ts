import { firstViolation, type InvariantViolation } from '../../../testing/invariants/violation.ts'

/** Checks that no ID of a kind is issued twice, despite crashes, pauses and clock changes. */
export function checkIdsUnique(
  given: ReadonlyMap<string, readonly bigint[]>,
): InvariantViolation | undefined {
  return firstViolation('ids-unique', given, ([kind, ids]) => {
    const seen = new Set<bigint>()
    const again = ids.find((id) => seen.size === seen.add(id).size)
    return again === undefined ? undefined : `the ${kind} id ${again} was given twice`
  })
}
