import { errorText } from '../../../core/base/error-text.ts'
import type { z } from 'zod'
import type { Sent } from '../../../core/block/operation.ts'
import type { gateway } from '../../../server/http/answers.ts'
import type { ServiceInstance } from '../../discovery/discovery-types.ts'
import { askGateway } from './gateway-admin.ts'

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
