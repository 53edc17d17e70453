import { textFromBytes } from '../../../core/base/bytes.ts'
import { nodeKey } from '../tree-path.ts'
import type { EventLog } from '../../../testing/checkers/event-log.ts'
import { firstViolation, type InvariantViolation } from '../../../testing/invariants/violation.ts'

/**
 * Checks that `multi` is atomic. The workload only ever increments the two nodes together, so they must be equal at
 * every revision, and no count may be skipped or repeated. See ZooKeeper, "multi".
 */
export function checkTreeMulti(
  pair: readonly [string, string],
  events: EventLog,
): InvariantViolation | undefined {
  const changes = pair.flatMap((path) => events.between({ key: nodeKey(path) }, 0, Infinity))
  const revisions = [...new Set(changes.map((each) => each.revision))].sort((a, b) => a - b)
  return firstViolation('tree-multi', revisions.entries(), ([count, revision]) => {
    const [first, second] = pair.map((path) => {
      const event = events.newestAt(nodeKey(path), revision)
      return event?.type === 'put' ? textFromBytes(event.kv.value.subarray(1)) : 'nothing'
    })
    if (first === second && first === String(count)) return undefined
    return `a multi-operation was not atomic: at revision ${revision} ${pair.join(' and ')} have ${first} and ${second}, but both must have ${count}`
  })
}
