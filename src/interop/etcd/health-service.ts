import { int, message, one, utf8 } from '../../core/contracts/protobuf.ts'
import { pause } from '../../core/contracts/waiting.ts'
import { method } from '../../engines/etcd/messages.ts'
import type { EtcdCall } from './etcd-call.ts'
import { GrpcError } from './grpc/grpc-error.ts'
import { type Handler, hasLeader, serverStream, unary } from './service.ts'

const request = message({ service: one(1, utf8) })
const response = message({ status: one(1, int) })
const statuses = { serving: 1, notServing: 2, serviceUnknown: 3 } as const
const pollMs = 500

export const healthMethods = {
  check: method('Health/Check', request, response, 'grpc.health.v1'),
  watch: method('Health/Watch', request, response, 'grpc.health.v1'),
}

/** gRPC's health service. A node is serving while it knows a leader. As in etcd, only the whole server has a status. */
export const healthService: readonly Handler[] = [
  unary(
    healthMethods.check,
    ({ service }, call) => {
      if (service !== '') throw new GrpcError('notFound', 'unknown service')
      return { status: healthOf(service, call) }
    },
    { isPublic: true },
  ),
  serverStream(healthMethods.watch, changesOfHealth, { isPublic: true }),
]

function healthOf(service: string, call: EtcdCall): number {
  if (service !== '') return statuses.serviceUnknown
  return hasLeader(call.endpoint) ? statuses.serving : statuses.notServing
}

async function* changesOfHealth({ service }: { readonly service: string }, call: EtcdCall) {
  let lastStatus: number | undefined
  while (!call.signal.aborted) {
    const status = healthOf(service, call)
    if (status !== lastStatus) yield { status }
    lastStatus = status
    await pause(call.endpoint.endpointHost.world, pollMs, call.signal)
  }
}
