import { type ByteString, textFromBytes } from '../../../core/base/bytes.ts'
import { byCreation } from '../../../core/block/range-pages.ts'
import type { KeyValue } from '../../../core/contracts/store.ts'
import { eventKey } from '../../../core/model/key-span.ts'
import type { ElectionKeys } from '../election-view.ts'
import { applyEvent, type EventLog, isInRange } from '../../../testing/checkers/event-log.ts'
import { InvariantViolation } from '../../../testing/invariants/violation.ts'

/**
 * Checks that leadership is taken only when vacant, by the named successor or else the longest-waiting
 * candidate, and that no term is reused.
 */
export function checkLeadersInTurn(keys: ElectionKeys, events: EventLog): InvariantViolation | undefined {
  const state = new Map<ByteString, KeyValue>()
  for (const { revision, events: changes } of events.revisions) {
    const own = changes.filter((event) => isInRange(keys.range, eventKey(event)))
    const leaderKv = own.find((event) => event.type === 'put' && event.kv.key === keys.leader)
    if (leaderKv?.type === 'put' && leaderKv.kv.createRevision === revision) {
      const problem = problemOf(keys, state, leaderKv.kv)
      if (problem !== undefined)
        return new InvariantViolation('leaders-in-turn', `at revision ${revision} ${problem}`)
    }
    for (const event of own) applyEvent(state, event)
  }
  return undefined
}

/** `before` has the election's keys as they were just before the leader's key `leaderKv` was created. */
function problemOf(
  keys: ElectionKeys,
  before: ReadonlyMap<ByteString, KeyValue>,
  leaderKv: KeyValue,
): string | undefined {
  const who = nameIn(leaderKv)
  if (before.has(keys.leader)) return `${who} became leader while another candidate still was`
  const heir = before.get(keys.heir)
  if (heir !== undefined) {
    const named = textFromBytes(heir.value)
    return named === who ? undefined : `${who} became leader, but leadership was handed to ${named}`
  }
  const [first] = byCreation(
    [...before.values()].filter(({ key }) => key !== keys.leader && key !== keys.heir),
  )
  if (first === undefined) return `${who} became leader without being a candidate`
  const firstName = nameIn(first)
  return firstName === who ? undefined : `${who} became leader, but ${firstName} has waited longer`
}

function nameIn({ value }: KeyValue): string {
  return (JSON.parse(textFromBytes(value)) as { readonly candidate: string }).candidate
}
