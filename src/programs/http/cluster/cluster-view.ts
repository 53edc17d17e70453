import type { z } from 'zod'
import type { Sent } from '../../../core/block/operation.ts'
import type { cluster } from '../answers.ts'
import { leaderAmong, type MemberAnswer } from '../../../server/diagnosis/member-answer.ts'
import type { HttpContext } from '../http-context.ts'

/** The current status of all members, each as that member reports it. */
export type ClusterView = Sent<z.output<typeof cluster>>
export type ClusterMemberView = ClusterView['members'][number]

export async function clusterView(
  context: Pick<HttpContext, 'world' | 'node' | 'members'>,
): Promise<ClusterView> {
  const self = context.node.status()
  const members = await Promise.all(
    context.members.members.map(async (member): Promise<ClusterMemberView> => {
      const isOwn = member.id === self.id
      const answer = isOwn
        ? { ...member, status: self, clockAheadMs: 0, roundTripMs: 0 }
        : await context.members.ask(member)
      const { id, address } = member
      const { status, clockAheadMs, roundTripMs } = answer
      const httpAddress = status?.httpAddress
      return { id, address, httpAddress, status: status ?? null, clockAheadMs, roundTripMs }
    }),
  )
  return {
    clusterId: self.clusterId,
    leader: leaderAmong(answersOf({ members }))?.id ?? 0,
    members,
    at: context.world.clock.wallMs(),
  }
}

/** Converts the view to the input of the health checks. */
export function answersOf({ members }: Pick<ClusterView, 'members'>): MemberAnswer[] {
  return members.map(({ id, address, status, clockAheadMs, roundTripMs }) => ({
    id,
    address,
    status: status ?? undefined,
    clockAheadMs,
    roundTripMs,
  }))
}
