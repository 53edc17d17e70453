import { type ByteString, textFromBytes } from '../../core/base/bytes.ts'
import type { EventLog } from '../checkers/event-log.ts'
import { firstViolation, type InvariantViolation } from './violation.ts'

/** A leader notification that an election observer received. */
export interface ObservedLeader {
  /** Identifies the observer, within one run of its process. */
  readonly observer: string
  readonly election: string
  /** The leader's term, or 0 if there is no leader. */
  readonly term: number
  readonly value: string
  readonly revision: number
}

/**
 * Checks that election observers see the leader that the store had at each revision, and that their revisions
 * never decrease.
 */
export function checkObservedLeaders(
  observed: readonly ObservedLeader[],
  key: ByteString,
  events: EventLog,
): InvariantViolation | undefined {
  const newest = new Map<string, ObservedLeader>()
  return firstViolation('observed-leaders', observed, (each) => {
    const problem = problemOf(each, newest.get(each.observer), key, events)
    newest.set(each.observer, each)
    return problem && `${each.observer} was told ${problem}`
  })
}

function problemOf(
  { term, value, revision }: ObservedLeader,
  before: ObservedLeader | undefined,
  key: ByteString,
  events: EventLog,
): string | undefined {
  if (before !== undefined && revision < before.revision)
    return `of revision ${revision} after ${before.revision}`
  if (before !== undefined && term > 0 && before.term > term) return `of term ${term} after ${before.term}`
  const event = events.newestAt(key, revision)
  const kv = event?.type === 'put' ? event.kv : undefined
  if ((kv?.createRevision ?? 0) !== term)
    return `that term ${term} leads at revision ${revision}, which was ${kv?.createRevision ?? 0}`
  const proclaimed = kv === undefined ? '' : valueIn(kv.value)
  return proclaimed === value ? undefined : `"${value}" at revision ${revision}, which was "${proclaimed}"`
}

function valueIn(bytes: Uint8Array): string {
  return (JSON.parse(textFromBytes(bytes)) as { readonly value: string }).value
}
