import * as answers from '../answers.ts'
import { clusterView } from './cluster-view.ts'
import type { HttpContext } from '../http-context.ts'
import { plainRoute, type Route } from '../../../server/http/route.ts'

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
