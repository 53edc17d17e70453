import type { MemberStatus } from '../../cluster/node/node-status.ts'
import { type Finding, ok, warning } from '../../server/diagnosis/finding.ts'

/** A learner that is silent for this long is not catching up. */
const silentMs = 10_000
/** Long enough for an empty node to receive a snapshot. */
const maxCatchUpMs = 5 * 60_000

/** Reports how far a learner, which is a member without a vote, has caught up with the leader. */
export function learnerFindings(learner: MemberStatus, lastIndex: number): Finding[] {
  const { id, matchIndex, state, sinceReplyMs, learnerForMs } = learner
  if (matchIndex === undefined) return []
  const behind = `${lastIndex - matchIndex} entries behind`
  const about = { node: id, forMs: learnerForMs }
  if (sinceReplyMs !== undefined && sinceReplyMs > silentMs) {
    const message = `node ${id}, a learner, does not answer the leader and is ${behind}`
    const advice = 'check that its process runs and reaches the leader. If you do not need it, remove it'
    return [warning('learner', message, advice, { ...about, command: `althing member remove ${id}` })]
  }
  const sent = state === 'snapshot' ? ' and is being sent a snapshot' : ''
  if (learnerForMs === undefined) {
    return [
      ok('learner', `node ${id} is a learner, ${behind}${sent}: it receives data but does not vote`, about),
    ]
  }
  const progress = `node ${id} is catching up, ${behind}${sent}`
  if (learnerForMs <= maxCatchUpMs)
    return [ok('learner', `${progress}; it becomes a voter once it has caught up`, about)]
  const advice =
    'the node is too slow for this load, or has a bad connection to the leader. Check its disk and network'
  return [warning('learner', `${progress}: this is taking too long`, advice, about)]
}
