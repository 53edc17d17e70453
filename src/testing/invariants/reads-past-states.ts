import { sameKeyValue } from '../checkers/event-log.ts'
import type { Answer, ReadAnswer } from './answers.ts'
import type { CommittedLog } from './committed-log.ts'
import { firstViolation, type InvariantViolation } from './violation.ts'

/**
 * Checks that every read returns exactly the store's state at its reported revision, which must be committed
 * by the time it returns.
 */
export function checkReadsShowPastStates(
  answers: readonly Answer[],
  log: CommittedLog,
): InvariantViolation | undefined {
  // When each revision was first known to be committed. The map keeps the last of equal keys, hence the reversal.
  const committedAt = new Map(log.commands.toReversed().map(({ revision, timeMs }) => [revision, timeMs]))
  return firstViolation('reads-past-states', answers, (answer) => {
    const problem = answer.kind === 'read' ? checkRead(answer, log, committedAt) : undefined
    return problem && `${answer.client}: ${problem}`
  })
}

function checkRead(
  { range, revision, kvs, returnedAt, consistency }: ReadAnswer,
  log: CommittedLog,
  committedAt: ReadonlyMap<number, number>,
): string | undefined {
  const what = `a ${consistency} read of ${JSON.stringify(range.key)} at revision ${revision}`
  // The empty store is at revision 1 from the start.
  const timeMs = revision <= 1 ? 0 : (committedAt.get(revision) ?? Number.POSITIVE_INFINITY)
  if (timeMs > returnedAt)
    return `${what} returned at ${returnedAt} ms, before that revision was committed (${timeMs} ms)`
  const state = log.events.stateAt(range, revision)
  for (const kv of kvs) {
    const truth = state.get(kv.key)
    if (truth === undefined) return `${what} shows ${JSON.stringify(kv.key)}, which did not exist there`
    if (!sameKeyValue(truth, kv)) {
      return `${what} shows ${JSON.stringify(kv.key)} of revision ${kv.modRevision}, which was of revision ${truth.modRevision}`
    }
  }
  return kvs.length === state.size ? undefined : `${what} shows ${kvs.length} keys of ${state.size}`
}
