import type { HttpPlugin } from '../../../server/http/http-plugin.ts'
import { plainRoute } from '../../../server/http/route.ts'
import { serviceRange } from '../../discovery/instance-entry.ts'
import { nodeServicesOf } from '../../discovery/server/node-services.ts'
import { readRegistry } from '../../discovery/service-view.ts'
import { gatewayService } from './gateway-service.ts'
import { gatewayAnswer, liveGatewayMetrics, type GatewayView, gatewayViews } from './gateway-stats.ts'
import { callOptions } from '../../../server/http/store-context.ts'

declare module '../../../server/http/http-plugin.ts' {
  interface LiveParts {
    readonly gateway: readonly GatewayView[] | null
  }
}

/** Adds the gateways' statistics to a node's HTTP API and to the console's live view. */
export const plugin: HttpPlugin = {
  routes: (http) => [
    plainRoute({
      at: 'GET /api/v1/gateway',
      id: 'listGateways',
      isQuiet: true,
      tag: 'live',
      summary: 'List every registered gateway with its statistics',
      answer: { json: gatewayAnswer.array() },
      handle: async ({ signal }) => {
        const range = serviceRange(gatewayService)
        const { instances } = await readRegistry(http.store, range, callOptions(signal))
        return gatewayViews(instances)
      },
    }),
  ],
  derive: async ({ services = null }) => ({
    gateway:
      services && (await gatewayViews(services.find(({ name }) => name === gatewayService)?.instances ?? [])),
  }),
  sample: async (context, parts) => {
    if (parts !== undefined) return liveGatewayMetrics(parts.gateway ?? [])
    return liveGatewayMetrics(await gatewayViews(nodeServicesOf(context)?.instances(gatewayService) ?? []))
  },
}
