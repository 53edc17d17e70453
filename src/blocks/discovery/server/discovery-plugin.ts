import { prefixRange } from '../../../core/base/bytes.ts'
import type { HttpPlugin } from '../../../server/http/http-plugin.ts'
import { servicesPrefix } from '../instance-entry.ts'
import { type ServiceView, groupServices } from '../service-view.ts'
import { nodeServicesOf } from './node-services.ts'
import { lookUp } from './service-lookup.ts'
import { watchRoute } from './service-routes.ts'

declare module '../../../server/http/http-plugin.ts' {
  interface LiveParts {
    readonly services: readonly ServiceView[] | null
    /** Null if `services` is current. Otherwise the cluster is unreachable, and it is this node's last known list. */
    readonly staleServices: StaleServices | null
  }
}

/** Adds service discovery to a node's HTTP server: the watch route, lookups, and the console's live view. */
export const plugin: HttpPlugin = {
  routes: (http) => [watchRoute(http)],
  operationContext: (http) => ({
    allowsScripts: nodeServicesOf(http)?.allowsScripts,
    lookUpServices: (range, options) => lookUp(http, range, options),
  }),
  live: (context) => async (part) => {
    const registry = await part('services', ({ timeoutMs }) =>
      lookUp(context, prefixRange(servicesPrefix), { consistency: 'linearizable', timeoutMs }),
    )
    if (registry === null) return { services: null, staleServices: null }
    const age = nodeServicesOf(context)?.freshness.isKnown === true ? { ageMs: registry.ageMs } : {}
    return { services: groupServices(registry.instances), staleServices: registry.stale ? age : null }
  },
}

interface StaleServices {
  /** The time since the node last heard from the cluster. Absent if it has not since it started. */
  readonly ageMs?: number
}
