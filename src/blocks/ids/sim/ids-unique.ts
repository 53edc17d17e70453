import { firstViolation, type InvariantViolation } from '../../../testing/invariants/violation.ts'

/** No id of a kind is given twice, whatever crashed, was stopped or had its clock stepped. Twitter, "Snowflake" (2010), without its trust in clocks. */
export function checkIdsUnique(
  given: ReadonlyMap<string, readonly bigint[]>,
): InvariantViolation | undefined {
  return firstViolation('ids-unique', given, ([kind, ids]) => {
    const seen = new Set<bigint>()
    const again = ids.find((id) => seen.size === seen.add(id).size)
    return again === undefined ? undefined : `the ${kind} id ${again} was given twice`
  })
}
