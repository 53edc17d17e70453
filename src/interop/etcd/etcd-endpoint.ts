// Puts the etcd endpoint together: its gRPC services and the JSON gateway, which share one port.
import { createHash } from 'node:crypto'
import { RequestGate } from '../../core/admission/request-gate.ts'
import type { EndpointHost, EndpointServer } from '../endpoints/endpoint-host.ts'
import { authService } from './auth-service.ts'
import { clusterService } from './cluster-service.ts'
import { concurrencyService } from './concurrency-service.ts'
import type { EtcdEndpoint } from './etcd-call.ts'
import { EtcdCallers } from './etcd-callers.ts'
import { etcdError, statusOf } from './etcd-status.ts'
import { Http2Exchange } from './gateway/exchange.ts'
import { JsonGateway } from './gateway/json-gateway.ts'
import { GrpcServer } from './grpc/grpc-server.ts'
import { healthService } from './health-service.ts'
import { kvService } from './kv-service.ts'
import { LeaseIds } from './lease-ids.ts'
import { leaseService } from './lease-service.ts'
import { maintenanceService } from './maintenance-service.ts'
import { type Handler, routeOf } from './service.ts'
import { watchService } from './watch-service.ts'

/** As in etcd: 1.5 MiB for a request, plus room for gRPC's overhead. */
const maxMessageBytes = 2 * 1024 * 1024
const termCachedMs = 100

/** Serves etcd's v3 API at `listen`. Rejects with `unavailable` when the address is taken. */
export async function startEtcdEndpoint(endpointHost: EndpointHost, listen: string): Promise<EndpointServer> {
  const callers = new EtcdCallers(endpointHost)
  const closing = new AbortController()
  const endpoint: EtcdEndpoint = {
    endpointHost,
    gate: new RequestGate(endpointHost.world, { place: 'etcd-api', sliceMs: Infinity, restingLimit: 32 }),
    leaseIds: new LeaseIds(endpointHost),
    reportedRevision: 0,
    header: headersOf(endpointHost),
    identify: (token, origin) => callers.identify(token, origin),
  }
  const handlers: readonly Handler[] = [
    ...healthService,
    ...kvService,
    ...watchService,
    ...leaseService,
    ...concurrencyService(closing.signal),
    ...clusterService,
    ...maintenanceService,
    ...authService(callers),
  ]
  const server: GrpcServer = new GrpcServer({
    world: endpointHost.world,
    routes: handlers.map((handler) => routeOf(endpoint, handler)),
    messageBytesMax: maxMessageBytes,
    statusOf,
    answered: (path, outcome, startedMs) =>
      endpointHost.answered(path.slice(path.lastIndexOf('.') + 1), outcome, startedMs),
    closing: etcdError('stopped'),
    servePlain: (stream, origin) => gateway.serve(new Http2Exchange(stream), origin),
  })
  const gateway = new JsonGateway(endpointHost, server)
  const listener = await endpointHost.listen(listen, (socket, origin) => gateway.accept(socket, origin), {
    alpn: ['h2', 'http/1.1'],
  })
  return {
    address: listener.address,
    async close() {
      closing.abort()
      await Promise.all([server.close(), gateway.close()])
      await listener.close()
      endpoint.leaseIds.close()
    },
  }
}

/** Returns the builder of response headers. etcd's cluster id is a number, so it is a hash of Althing's, a string. */
function headersOf({ node, world, clusterId: name }: EndpointHost): EtcdEndpoint['header'] {
  const clusterId = createHash('sha256').update(name).digest().readBigUInt64BE()
  const memberId = BigInt(node.id)
  let cached = { leader: 0, term: 0, atMs: Number.NEGATIVE_INFINITY }
  return (revision = node.host.model.revision) => {
    const { group } = node.host
    const nowMs = world.clock.monotonicMs()
    // Reading the group's status is too expensive for every reply, so the term is cached.
    if (group.leader !== cached.leader || nowMs - cached.atMs > termCachedMs)
      cached = { leader: group.leader, term: group.status().term, atMs: nowMs }
    return { clusterId, memberId, revision, raftTerm: cached.term }
  }
}
