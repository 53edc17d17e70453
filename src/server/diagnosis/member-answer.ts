// Draws conclusions about a cluster from the statuses that its members report: leader, voters and problems.
import { quorumOf } from '../../cluster/node/cluster-protocol.ts'
import type { NodeStatus } from '../../cluster/node/node-status.ts'
import type { Clock } from '../../core/contracts/world.ts'
import { type ConsensusProtocol, faultsTolerated, protocolCapabilities } from '../../protocols/consensus.ts'

/** A member's answer to a status request. */
export interface MemberAnswer {
  /** 0 when it does not answer and no other member names it. */
  readonly id: number
  readonly address: string
  /** Absent if it does not answer. */
  readonly status?: NodeStatus
  /** How far its wall clock is ahead of ours, with an error of at most half of `roundTripMs`. */
  readonly clockAheadMs?: number
  readonly roundTripMs?: number
}

/** The member that leads in the highest term. */
export function leaderAmong(answers: readonly MemberAnswer[]): NodeStatus | undefined {
  return answers
    .flatMap(({ status }) => (status?.role === 'leader' ? [status] : []))
    .sort((a, b) => b.term - a.term)[0]
}

/** The leader's status, or else that of any member that answered. */
export function bestInformed(answers: readonly MemberAnswer[]): NodeStatus | undefined {
  return leaderAmong(answers) ?? answers.find(({ status }) => status !== undefined)?.status
}

/** The cluster's protocol, or raft if no member reports one. */
export function protocolAmong(answers: readonly MemberAnswer[]): ConsensusProtocol {
  return bestInformed(answers)?.consensus?.protocol ?? 'raft'
}

/** Such as "pbft: 1 of 4 voters may fail or lie". */
export function describeProtocol(protocol: ConsensusProtocol, voters: number): string {
  const how = protocolCapabilities[protocol].toleratesLiars ? 'fail or lie' : 'fail'
  return `${protocol}: ${faultsTolerated(protocol, voters)} of ${voters} ${voters === 1 ? 'voter' : 'voters'} may ${how}`
}

/** The members that count in a quorum, which excludes learners. If no member answered, all count. */
export function votersAmong(answers: readonly MemberAnswer[]): readonly MemberAnswer[] {
  const known = bestInformed(answers)
  if (known === undefined) return answers
  const learners = known.members.filter(({ isVoter }) => !isVoter).map(({ id }) => id)
  return answers.filter(({ id }) => !learners.includes(id))
}

export interface StatusProblem {
  readonly message: string
  readonly kind: 'silent' | 'no-quorum' | 'no-leader' | 'not-ready' | 'drill'
  /** The member that it concerns. Absent if it concerns the cluster. */
  readonly node?: number
}

export function statusProblems(answers: readonly MemberAnswer[]): StatusProblem[] {
  const voters = votersAmong(answers)
  const quorum = quorumOf(protocolAmong(answers), voters.length)
  const alive = voters.filter(({ status }) => status !== undefined).length
  const problems: StatusProblem[] = answers
    .filter(({ status }) => status === undefined)
    .map(({ id, address }) => ({
      kind: 'silent',
      node: id,
      message: `node ${id} (${address}) does not answer`,
    }))
  if (alive < quorum) {
    const message = `no quorum: ${alive} of ${voters.length} answer, ${quorum} are needed; nothing can be written`
    problems.push({ kind: 'no-quorum', message })
  } else if (leaderAmong(answers) === undefined)
    problems.push({ kind: 'no-leader', message: 'the cluster has no leader at the moment' })
  for (const { status } of answers) {
    if (status?.problem !== undefined)
      problems.push({ kind: 'not-ready', node: status.id, message: `node ${status.id}: ${status.problem}` })
    if (status !== undefined && status.blocked.length > 0) {
      const message = `node ${status.id} is cut off from ${status.blocked.join(', ')} by an injected network partition`
      problems.push({ kind: 'drill', node: status.id, message })
    }
  }
  return problems
}

/** Asks a node for its status, and measures the round trip and the offset of its clock. */
export async function timedStatus(clock: Clock, node: { status(): Promise<NodeStatus> }) {
  const sentWallMs = clock.wallMs()
  const sentMs = clock.monotonicMs()
  const status = await node.status()
  const roundTripMs = clock.monotonicMs() - sentMs
  return { status, clockAheadMs: status.wallMs - (sentWallMs + roundTripMs / 2), roundTripMs }
}
