import { textFromBytes } from '../../../core/base/bytes.ts'
import { nodeKey } from '../tree-path.ts'
import type { EventLog } from '../../../testing/checkers/event-log.ts'
import { InvariantViolation } from '../../../testing/invariants/violation.ts'

/**
 * Checks that `multi` is atomic. The workload only ever increments the two nodes together, so they must be equal at
 * every revision, and no count may be skipped or repeated. See ZooKeeper, "multi".
 */
export function checkTreeMulti(
  pair: readonly [string, string],
  events: EventLog,
): InvariantViolation | undefined {
  const texts = new Map<string, string>()
  const changes = pair.flatMap((path) => events.between({ key: nodeKey(path) }, 0, Infinity))
  let expectedCount = 0
  for (const revision of [...new Set(changes.map((each) => each.revision))].sort((a, b) => a - b)) {
    for (const path of pair) {
      const event = events.newestAt(nodeKey(path), revision)
      texts.set(path, event?.type === 'put' ? textFromBytes(event.kv.value.subarray(1)) : 'nothing')
    }
    const [first, second] = pair.map((path) => texts.get(path))
    const next = String(expectedCount)
    const isNext = first === second && first === next
    if (!isNext)
      return new InvariantViolation(
        'tree-multi',
        `a multi-operation was not atomic: at revision ${revision} ${pair.join(' and ')} have ${first} and ${second}, but both must have ${next}`,
      )
    expectedCount += 1
  }
  return undefined
}
