import { childrenRange, nameOf, nodesPrefix, pathOf } from '../tree-path.ts'
import type { EventLog } from '../../../testing/checkers/event-log.ts'
import { InvariantViolation } from '../../../testing/invariants/violation.ts'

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
  for (const { revision, events: changes } of events.between(childrenRange(parent), 0, Infinity))
    for (const event of changes) {
      if (event.type !== 'put' || event.kv.version !== 1) continue
      const number = numberOf(pathOf(event.kv.key, nodesPrefix))
      if (number <= newest)
        return new InvariantViolation(
          'tree-numbers',
          `sequential nodes are out of order: under ${parent} number ${number} was assigned at revision ${revision}, after ${newest}`,
        )
      newest = number
    }
  return undefined
}
