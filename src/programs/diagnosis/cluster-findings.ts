import { counted } from '../../core/base/counted.ts'
import { hostOf } from '../../core/contracts/address.ts'
import { quorumOf } from '../../cluster/node/cluster-protocol.ts'
import type { MemberStatus, NodeStatus } from '../../cluster/node/node-status.ts'
import { faultsTolerated, protocolCapabilities } from '../../protocols/consensus.ts'
import { type Finding, isLocal, ok, problem, warning } from '../../server/diagnosis/finding.ts'
import { groupFindings } from './group-findings.ts'
import { learnerFindings } from './learner-findings.ts'
import {
  bestInformed,
  leaderAmong,
  type MemberAnswer,
  protocolAmong,
  statusProblems,
  votersAmong,
} from '../../server/diagnosis/member-answer.ts'
import { sightFindings } from './sight-findings.ts'
import { versionFindings } from './version-findings.ts'

const maxLagEntries = 10_000
/** Restarts and drills explain at most this many leader changes in an hour. */
const maxLeaderChanges = 5

/** Checks for `althing doctor`: whether the cluster serves, and how many failures it can tolerate. */
export function clusterFindings(members: readonly MemberAnswer[]): Finding[] {
  const leader = leaderAmong(members)
  return [
    ...serviceFindings(members, leader),
    quorumFinding(members),
    ...machineFinding(members),
    ...rivalFindings(members),
    ...electionFinding(bestInformed(members)),
    ...groupFindings(members),
    ...(leader === undefined ? [] : followerFindings(leader)),
    ...sightFindings(members),
    ...versionFindings(members),
  ]
}

/** Reports each member that is silent or not ready, and a missing leader or quorum. */
function serviceFindings(members: readonly MemberAnswer[], leader: NodeStatus | undefined): Finding[] {
  // A full disk has its own finding, and does not clear by itself.
  const isFull = (node?: number): boolean =>
    members.some(({ id, status }) => id === node && status?.operations?.disk.isLow === true)
  const problems = statusProblems(members).filter(({ kind, node }) => kind !== 'not-ready' || !isFull(node))
  if (problems.length === 0 && leader !== undefined) {
    const memberCount = members.length
    const forMs = leader.operations?.leadership.forMs
    return [
      ok('cluster', `${memberCount} of ${memberCount} nodes answer; node ${leader.id} is the leader`, {
        forMs,
      }),
    ]
  }
  const isReplaceable = !problems.some(({ kind }) => kind === 'no-quorum')
  return problems.map(({ message, kind, node }) => {
    const silentMs = leader?.members.find(({ id }) => id === node)?.sinceReplyMs
    const about = node === undefined ? {} : { node, subject: kind }
    const report = kind === 'not-ready' || kind === 'drill' ? warning : problem
    if (kind !== 'silent') return report('cluster', message, adviceFor[kind], about)
    // Without a quorum no member can be replaced. The quorum's own finding says what to do then.
    const hasCommand = node !== undefined && node !== 0 && isReplaceable
    return problem('cluster', message, isReplaceable ? adviceFor.silent : adviceFor.silentWithoutQuorum, {
      ...about,
      forMs: silentMs,
      ...(hasCommand ? { command: `althing member replace ${node}` } : {}),
    })
  })
}

const adviceFor = {
  silent:
    'check its process and its log, and start it again: it catches up by itself. Replace it only if its machine is lost',
  silentWithoutQuorum: 'check its process and its log, and start it again: it catches up by itself',
  'no-quorum': 'start the missing members, and check that the members reach each other',
  'no-leader':
    'an election takes a second or two. If there is still no leader, check the network between the members, their event loops and their disks',
  'not-ready': 'this usually passes by itself. If not, read the log of that node',
  drill: 'heal it in the console, under Faults',
} as const

/** Reports how many more voters may fail before writes stop. */
function quorumFinding(members: readonly MemberAnswer[]): Finding {
  const voters = votersAmong(members)
  const total = voters.length
  const silent = voters.filter(({ status }) => status === undefined)
  const alive = total - silent.length
  const protocol = protocolAmong(members)
  const spareVoters = alive - quorumOf(protocol, total)
  if (spareVoters < 0) {
    const advice =
      'start the missing nodes. Until then, reads work with --serializable. If the nodes are lost for good, save a copy and restore it as a new cluster (docs/operations/backup-and-recovery.md)'
    const command = 'althing backup FILE --all --serializable'
    return problem('quorum', 'there is no quorum', advice, { command })
  }
  if (total === 1 && spareVoters === 0 && isLocal(voters))
    return ok('quorum', 'one node on this machine: good for development, but it cannot tolerate a failure')
  if (spareVoters === 0) {
    const message = 'if one more node fails, all writes stop'
    if (alive === total) {
      const advice = 'run three or five nodes: one or two nodes cannot tolerate a failure'
      return warning('quorum', message, advice, { command: 'althing member add' })
    }
    const command = `althing member replace ${silent[0]?.id ?? 'ID'}`
    return warning('quorum', message, 'start the missing nodes, or replace them', { command })
  }
  if (total % 2 === 0 && !protocolCapabilities[protocol].toleratesLiars) {
    const message = `${total} nodes survive no more failures than ${total - 1}`
    const advice = 'run an odd number of voting nodes: add one, or remove one'
    return warning('quorum', message, advice, { command: 'althing member add' })
  }
  return ok('quorum', `${counted(spareVoters, 'more node')} may fail without losing the quorum`)
}

/** Warns if so many voters share one machine that its failure ends the quorum. */
function machineFinding(members: readonly MemberAnswer[]): Finding[] {
  const voters = votersAmong(members)
  const about = { subject: 'machines' }
  if (voters.length < 2) return []
  if (isLocal(voters)) {
    const message = 'all nodes run on this machine: good for development, but they do not survive its failure'
    return [ok('quorum', message, about)]
  }
  const byHost = Map.groupBy(voters, ({ address }) => hostOf(address))
  const [host, sharing] = [...byHost].sort((a, b) => b[1].length - a[1].length)[0] ?? ['', []]
  if (sharing.length <= faultsTolerated(protocolAmong(members), voters.length)) return []
  const message = `${sharing.length} of ${voters.length} voting nodes run on ${host}: if it fails, all writes stop`
  const advice = 'run each node on its own machine, and the machines in places that fail independently'
  return [warning('quorum', message, advice, about)]
}

/** Finds two leaders in one term. That is never legal, however far apart the members answered. */
function rivalFindings(members: readonly MemberAnswer[]): Finding[] {
  const leaders = new Map<number, Set<number>>()
  for (const { status } of members) {
    if (status === undefined || status.leader === 0) continue
    leaders.set(status.term, (leaders.get(status.term) ?? new Set()).add(status.leader))
  }
  return [...leaders].flatMap(([term, ids]) => {
    if (ids.size < 2) return []
    const message = `nodes ${[...ids].toSorted((a, b) => a - b).join(' and ')} both lead in term ${term}`
    const advice =
      'this must never happen. Stop all writers, copy the data folder of each node, and compare the replicas'
    const about = { subject: 'rivals', command: 'althing check replicas' }
    return [problem('elections', message, advice, about)]
  })
}

function electionFinding(status: NodeStatus | undefined): Finding[] {
  const leadership = status?.operations?.leadership
  if (status === undefined || leadership === undefined || leadership.changesLastHour <= maxLeaderChanges)
    return []
  const message = `the leader changed ${leadership.changesLastHour} times in the last hour, according to node ${status.id}`
  const advice =
    'each change stops writes for a moment. Look for slow disks, blocked event loops and lost connections'
  return [warning('elections', message, advice)]
}

function followerFindings(leader: NodeStatus): Finding[] {
  return leader.members.flatMap((member) => [
    ...lostDataFinding(member),
    ...(!member.isVoter ? learnerFindings(member, leader.lastIndex) : lagFinding(member, leader.lastIndex)),
  ])
}

function lostDataFinding({ id, hasLostData }: MemberStatus): Finding[] {
  if (hasLostData !== true) return []
  const message = `node ${id} has lost data that it had acknowledged as durable`
  const advice = 'its disk lost data: find out why, then replace the node'
  return [
    problem('data-loss', message, advice, { node: id, command: `althing member replace ${id} --force` }),
  ]
}

function lagFinding({ id, matchIndex, state }: MemberStatus, lastIndex: number): Finding[] {
  if (matchIndex === undefined) return []
  const lag = lastIndex - matchIndex
  if (lag <= maxLagEntries && state !== 'snapshot') return []
  const sent = state === 'snapshot' ? ' and is being sent a snapshot' : ''
  const message = `node ${id} is ${lag} entries behind${sent}`
  return [warning('lag', message, 'wait. If the lag grows, check its disk and network', { node: id })]
}
