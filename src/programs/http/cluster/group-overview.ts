import type { z } from 'zod'
import type { Sent } from '../../../core/block/operation.ts'
import type { group } from '../answers.ts'
import type { GroupStatus } from '../../../cluster/node/node-status.ts'
import type { HttpContext } from '../http-context.ts'

/** One replication group, as its replicas report it. */
export type GroupView = Sent<z.output<typeof group>>

type ListedGroup = Pick<GroupView, 'id' | 'name' | 'replicas' | 'members' | 'isSettled'> & {
  readonly protocol?: string
}

interface Replica extends GroupStatus {
  readonly node: number
}

/** Asks the leader for the groups, and each member for its replicas. Rejects with `unavailable` without a leader. */
export async function groupOverview(http: Pick<HttpContext, 'node' | 'members'>): Promise<GroupView[]> {
  const [listed, reports] = await Promise.all([
    http.node.operate('group.list', null) as Promise<unknown> as Promise<readonly ListedGroup[]>,
    replicasOf(http),
  ])
  return listed.map((group) => viewOf(group, reports))
}

async function replicasOf({ members }: Pick<HttpContext, 'members'>): Promise<Replica[]> {
  const reports = members.members.map(async (member) => {
    // A member that does not answer reports no replicas.
    const groups = await members.call(member, (client) => client.operate('node.groups')).catch(() => [])
    return (groups as unknown as readonly GroupStatus[]).map((each) => ({ ...each, node: member.id }))
  })
  return (await Promise.all(reports)).flat()
}

function viewOf(
  { id, name, replicas, members, isSettled, protocol = 'raft' }: ListedGroup,
  allReports: readonly Replica[],
): GroupView {
  const reports = allReports.filter((report) => report.id === id)
  const leading = reports.filter(({ role }) => role === 'leader').sort((a, b) => b.term - a.term)[0]
  const newest = leading ?? [...reports].sort((a, b) => b.appliedIndex - a.appliedIndex)[0]
  const commitIndex = Math.max(0, ...reports.map((report) => report.commitIndex))
  return {
    id,
    name,
    protocol,
    replicas,
    members,
    isSettled,
    leader: leading?.node ?? 0,
    term: newest?.term ?? 0,
    keys: newest?.keys ?? 0,
    bytes: newest?.bytes ?? 0,
    quotaBytes: newest?.quotaBytes ?? 0,
    copies: reports.map(({ node, voters, appliedIndex }) => ({
      node,
      isVoter: voters.includes(node),
      behind: commitIndex - appliedIndex,
    })),
  }
}
