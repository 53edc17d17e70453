import { childrenRange, nameOf, nodesPrefix, pathOf } from '../tree-path.ts'
import { type EventLog, everPut } from '../../../testing/checkers/event-log.ts'
import { firstViolation, type InvariantViolation } from '../../../testing/invariants/violation.ts'

const digits = 10

/** Returns the number of a sequential node, or NaN for another node. */
export function numberOf(path: string): number {
  return Number(nameOf(path).slice(-digits))
}

/**
 * Checks that a parent's sequential nodes get increasing numbers in the order of their creation, so that none repeats
 * even after deletions. See ZooKeeper, "Sequence nodes: unique naming".
 */
export function checkTreeNumbers(parent: string, events: EventLog): InvariantViolation | undefined {
  let newest = -1
  const created = everPut(events, childrenRange(parent)).filter(({ version }) => version === 1)
  return firstViolation('tree-numbers', created, ({ key, modRevision }) => {
    const number = numberOf(pathOf(key, nodesPrefix))
    if (number <= newest)
      return `sequential nodes are out of order: under ${parent} number ${number} was assigned at revision ${modRevision}, after ${newest}`
    newest = number
    return undefined
  })
}
