import { type Finding, ok, problem, warning } from '../../../server/diagnosis/finding.ts'
import { leaderAmong, type MemberAnswer } from '../../../server/diagnosis/member-answer.ts'

/** The `doctor` finding on whether all blocks are fully replicated. Only the leader knows that. */
export function blockFindings(members: readonly MemberAnswer[]): Finding[] {
  const health = leaderAmong(members)?.operations?.blocks
  if (health === undefined) return []
  const { blocks, degraded, unreadable } = health
  if (unreadable > 0) {
    const advice =
      'restart the unreachable nodes with their disks. If all nodes are up, the data is lost: list the affected files'
    const message = `${unreadable} of ${blocks} blocks of files and blobs cannot be read`
    return [problem('blocks', message, advice, { command: 'althing fs fsck' })]
  }
  if (degraded === 0) return [ok('blocks', 'all blocks of files and blobs are fully replicated')]
  const advice =
    'repair starts automatically once a node can take the replicas: restart nodes, add one, or free disk space'
  return [
    warning('blocks', `${degraded} of ${blocks} blocks lack a replica`, advice, { command: 'althing fs df' }),
  ]
}
