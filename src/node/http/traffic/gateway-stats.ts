import { errorText } from '../../../base/error-text.ts'
import type { z } from 'zod'
import type { Sent } from '../../../coordination/operation.ts'
import type { gateway } from '../answers.ts'
import type { ServiceInstance } from '../../../coordination/discovery/discovery-types.ts'
import { askGateway } from '../../gateway/gateway-admin.ts'

/** One gateway and what it says of itself. */
export type GatewayView = Sent<z.output<typeof gateway>>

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
