import { z } from 'zod'
import type { HttpContext } from '../http-context.ts'
import { plainRoute, type Route } from '../../../server/http/route.ts'
import { answersOf, clusterView } from './cluster-view.ts'
import { versionRoute } from './version-route.ts'
import { groupRoutes } from './group-routes.ts'
import { memberRoutes } from './member-routes.ts'
import * as answers from '../answers.ts'

/** The HTTP routes for operators: findings, versions, members and groups. */
export function clusterRoutes(http: HttpContext): Route[] {
  return [
    plainRoute({
      at: 'GET /api/v1/doctor',
      access: 'overview',
      id: 'getDoctor',
      tag: 'cluster',
      summary: 'Lists risks to the cluster with recommended actions, most serious first',
      description: 'Queries every member. Checks that passed are listed too, with their measurements.',
      answer: { json: z.object({ findings: z.array(answers.finding) }) },
      handle: async () => ({ findings: await http.health.examine() }),
    }),
    versionRoute(http, async () => answersOf(await clusterView(http))),
    ...memberRoutes(http),
    ...groupRoutes(http),
  ]
}

export function statusRoutes(http: HttpContext): Route[] {
  return [
    plainRoute({
      at: 'GET /api/v1/status',
      id: 'getStatus',
      needsNoToken: true,
      tag: 'cluster',
      summary: 'Returns the status of this node',
      answer: { json: answers.nodeStatus },
      handle: async () => http.node.status(),
    }),
    plainRoute({
      at: 'GET /api/v1/cluster',
      id: 'getCluster',
      tag: 'cluster',
      summary: 'Returns the current status of every member',
      answer: { json: answers.cluster },
      handle: () => clusterView(http),
    }),
  ]
}
