import { type Finding, ok, problem, warning } from '../../../server/diagnosis/finding.ts'
import { leaderAmong, type MemberAnswer } from '../../../server/diagnosis/member-answer.ts'

/** Whether the blocks of files and blobs have their copies. Only the leader knows. */
export function blockFindings(members: readonly MemberAnswer[]): Finding[] {
  const health = leaderAmong(members)?.operations?.blocks
  if (health === undefined) return []
  const { blocks, degraded, unreadable } = health
  if (unreadable > 0) {
    const advice =
      'bring back the silent nodes, with their disks. If all answer, the bytes are lost: see which files'
    const message = `${unreadable} of ${blocks} blocks of files and blobs cannot be read`
    return [problem('blocks', message, advice, { command: 'althing fs fsck' })]
  }
  if (degraded === 0) return [ok('blocks', 'all blocks of files and blobs have their copies')]
  const advice =
    'repair starts by itself if a node can take the copies: bring nodes back, add one, or make room'
  return [
    warning('blocks', `${degraded} of ${blocks} blocks lack a copy`, advice, { command: 'althing fs df' }),
  ]
}
