import { z } from 'zod'
import { refusal } from '../../../core/contracts/errors.ts'
import type { Member } from '../../../cluster/transport/peer-transport.ts'
import * as answers from '../answers.ts'
import type { HttpContext } from '../http-context.ts'
import { jsonRoute, plainRoute, type Route } from '../../../server/http/route.ts'
import { optional } from '../../../core/block/operation-fields.ts'

/** How long the response waits. A membership change continues after that, and the response says how far it is. */
const waitMs = 5_000
const maxBodyBytes = 1_024

const id = z.number().int().min(1)
const address = z.string().min(1).max(255).optional().describe('address of the new member, as `host:port`')

/** The HTTP routes that list and change the members. Any node forwards a change to the leader. */
export function memberRoutes(http: HttpContext): Route[] {
  return [
    plainRoute({
      at: 'GET /api/v1/members',
      access: 'overview',
      id: 'listMembers',
      tag: 'members',
      summary: 'Lists the members as seen by the leader, including invited and leaving ones',
      answer: { json: answers.memberList },
      handle: () => http.node.operate('member.list', null),
    }),
    inviteRoute(http),
    replaceRoute(http),
    plainRoute({
      at: 'DELETE /api/v1/members/{id}',
      access: 'operator',
      id: 'removeMember',
      tag: 'members',
      summary: 'Removes a member or cancels an invitation; the node stops, and its id cannot be reused',
      params: z.object({ id }),
      query: z.object({
        force: z.stringbool().optional().describe('remove the member even if this puts the quorum at risk'),
      }),
      answer: { json: z.object({ id: z.number().int(), isRemoved: z.boolean() }) },
      handle: ({ params, query }) =>
        http.node.operate('member.remove', { id: params.id, waitMs, force: query.force }),
    }),
    plainRoute({
      at: 'POST /api/v1/members/{id}/promote',
      access: 'operator',
      id: 'promoteMember',
      tag: 'members',
      summary: 'Promotes a learner to a voting member once it has caught up',
      params: z.object({ id }),
      answer: { json: z.object({ id: z.number().int(), isVoter: z.boolean() }) },
      handle: ({ params }) => http.node.operate('member.promote', { id: params.id, waitMs }),
    }),
    ...nodeRoutes(http),
  ]
}

function inviteRoute(http: HttpContext): Route {
  return jsonRoute({
    at: 'POST /api/v1/members',
    access: 'operator',
    id: 'addMember',
    tag: 'members',
    summary: 'Invites a new member, and returns its join token',
    body: {
      json: z.strictObject({
        address,
        learner: optional.boolean('add the member as a non-voting learner'),
      }),
      bytesMax: maxBodyBytes,
    },
    answer: { json: answers.invitation },
    handle: ({ body }) => http.node.operate('member.add', body),
  })
}

function replaceRoute(http: HttpContext): Route {
  return jsonRoute({
    at: 'POST /api/v1/members/{id}/replace',
    access: 'operator',
    id: 'replaceMember',
    tag: 'members',
    summary: 'Invites a replacement for a dead member, which is removed once the new one has caught up',
    params: z.object({ id }),
    body: {
      json: z.strictObject({ address, force: z.boolean().optional() }),
      bytesMax: maxBodyBytes,
    },
    answer: { json: answers.invitation },
    handle: ({ params, body }) => http.node.operate('member.replace', { dead: params.id, ...body }),
  })
}

/** The routes that act on one node: drain, undrain and lead. */
function nodeRoutes(http: HttpContext): Route[] {
  const route = (
    action: string,
    name: string,
    summary: string,
    handle: (member: Member) => Promise<unknown>,
  ): Route =>
    plainRoute({
      at: `POST /api/v1/members/{id}/${action}`,
      access: 'operator',
      id: name,
      tag: 'members',
      summary,
      params: z.object({ id }),
      answer: { json: z.object({ id: z.number().int(), leading: z.number().int().optional() }) },
      handle: async ({ params }) => {
        const member = http.members.members.find((each) => each.id === params.id)
        if (member === undefined) throw refusal('not-found', `there is no member ${params.id}`)
        return { id: member.id, ...((await handle(member)) as object | null) }
      },
    })
  return [
    route(
      'drain',
      'drainMember',
      'Drains a node: transfers its leaderships, and rejects new clients',
      (member) =>
        http.members.call(member, (client) => client.operate('node.drain', { withinMs: waitMs }, 2 * waitMs)),
    ),
    route('undrain', 'undrainMember', 'Cancels the drain of a node', (member) =>
      http.members.call(member, (client) => client.operate('node.undrain')),
    ),
    route('lead', 'transferLeadership', 'Transfers leadership to this member', async (member) => {
      const { leader } = http.node.status()
      const from = http.members.members.find((each) => each.id === leader)
      if (from === undefined)
        throw refusal(
          'unavailable',
          'no leader is known: an election is in progress, or the cluster has no quorum',
        )
      if (leader !== member.id)
        await http.members.call(from, (client) => client.transferLeadership(member.id))
      return null
    }),
  ]
}
