import { z } from 'zod'
import { consensusProtocols } from '../../../protocols/consensus.ts'
import { syncProtocols } from '../../../protocols/machine.ts'
import * as answers from '../answers.ts'
import { groupOverview } from './group-overview.ts'
import type { HttpContext } from '../http-context.ts'
import { jsonRoute, plainRoute, type Route } from '../../../server/http/route.ts'
import { optional } from '../../../core/block/operation-fields.ts'

/** How long the response waits for a new group to serve. The group's start continues after that. */
const waitMs = 5_000

/** The HTTP routes that list, create and remove replication groups, each of which is a separate store. */
export function groupRoutes(http: HttpContext): Route[] {
  return [
    plainRoute({
      at: 'GET /api/v1/groups',
      access: 'overview',
      id: 'listGroups',
      tag: 'groups',
      summary: 'Lists the replication groups with their leaders, replicas and sizes',
      answer: { json: z.array(answers.group) },
      handle: () => groupOverview(http),
    }),
    jsonRoute({
      at: 'POST /api/v1/groups',
      access: 'operator',
      id: 'createGroup',
      tag: 'groups',
      summary: 'Creates a group; clients open it as althing://HOST:PORT/NAME',
      body: {
        json: z.strictObject({
          name: z.string().max(63),
          replicas: z.number().int().min(1).optional(),
          protocol: optional.enum(
            [...consensusProtocols, ...syncProtocols],
            'replication protocol; pbft is not supported, because it cannot move replicas between members',
          ),
          minInSync: z.number().int().min(1).optional(),
        }),
        bytesMax: 1_024,
      },
      answer: { json: answers.createdGroup },
      handle: ({ body }) => http.node.operate('group.create', { ...body, waitMs }),
    }),
    plainRoute({
      at: 'DELETE /api/v1/groups/{name}',
      access: 'operator',
      id: 'removeGroup',
      tag: 'groups',
      summary: 'Removes a group and all its data',
      params: z.object({ name: z.string().min(1).max(63) }),
      answer: { json: z.object({ id: z.number().int(), name: z.string() }) },
      handle: ({ params }) => http.node.operate('group.remove', { name: params.name }),
    }),
  ]
}
