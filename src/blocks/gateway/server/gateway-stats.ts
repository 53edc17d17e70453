import { errorText } from '../../../core/base/error-text.ts'
import { z } from 'zod'
import type { Sent } from '../../../core/block/operation.ts'
import type { ServiceInstance } from '../../discovery/discovery-types.ts'
import { askGateway } from './gateway-admin.ts'
import type { GatewayMetrics } from '../gateway-metrics.ts'
import { type LiveSample, sum } from '../../../server/http/live/live-sample.ts'

export const gatewayAnswer = z
  .object({
    id: z.string(),
    address: z.string(),
    stats: z.unknown().describe('statistics reported by the gateway; null if it does not respond'),
    problem: z.string().optional(),
  })
  .meta({ id: 'Gateway' })

/** One registered gateway, with the statistics that it reports. */
export type GatewayView = Sent<z.output<typeof gatewayAnswer>>

export function gatewayViews(instances: readonly ServiceInstance[]): Promise<readonly GatewayView[]> {
  return Promise.all(instances.map(gatewayView))
}

async function gatewayView(instance: ServiceInstance): Promise<GatewayView> {
  const { id, address } = instance
  try {
    return { id, address, stats: (await askGateway(instance, '/stats')) ?? null }
  } catch (error) {
    return { id, address, stats: null, problem: errorText(error) }
  }
}

export function liveGatewayMetrics(gateways: readonly GatewayView[]): Partial<LiveSample> {
  const metrics = gateways.flatMap(({ stats }) => metricsIn(stats) ?? [])
  return { requests: sum(metrics.map(({ requests }) => requests)), errors: sum(metrics.map(errorsIn)) }
}

/** Counts the 5xx replies, the gateway's own refusals, and the replies that were aborted midway. */
export function errorsIn({ replies, refusals, broken }: GatewayMetrics): number {
  return Object.values(refusals).reduce((total, count) => total + count, replies['5xx'] + broken)
}

/** Checks the shape first, since any program may have registered as a gateway. */
function metricsIn(stats: unknown): GatewayMetrics | undefined {
  const metrics = (stats as { readonly metrics?: Partial<GatewayMetrics> } | null)?.metrics
  const isWhole = metrics?.replies !== undefined && metrics.refusals !== undefined
  return isWhole ? (metrics as GatewayMetrics) : undefined
}
