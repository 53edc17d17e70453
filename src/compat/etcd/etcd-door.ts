import { createHash } from 'node:crypto'
import { RequestGate } from '../../core/admission/request-gate.ts'
import type { Doorway, FrontDoor } from '../endpoints/doorway.ts'
import { authService } from './auth-service.ts'
import { clusterService } from './cluster-service.ts'
import { concurrencyService } from './concurrency-service.ts'
import type { EtcdDoor } from './etcd-call.ts'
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

/** As in etcd: 1.5 MiB for a request, and room for gRPC's own. */
const messageBytesMax = 2 * 1024 * 1024
const termKeptMs = 100

/** Serves etcd's v3 API at `listen`. Rejects with `unavailable` when the address is taken. */
export async function startEtcdDoor(doorway: Doorway, listen: string): Promise<FrontDoor> {
  const callers = new EtcdCallers(doorway)
  const closing = new AbortController()
  const door: EtcdDoor = {
    doorway,
    gate: new RequestGate(doorway.world, { place: 'etcd-api', sliceMs: Infinity, restingLimit: 32 }),
    leaseIds: new LeaseIds(doorway),
    toldRevision: 0,
    header: headersOf(doorway),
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
    world: doorway.world,
    routes: handlers.map((handler) => routeOf(door, handler)),
    messageBytesMax,
    statusOf,
    answered: (path, outcome, startedMs) =>
      doorway.answered(path.slice(path.lastIndexOf('.') + 1), outcome, startedMs),
    closing: etcdError('stopped'),
    servePlain: (stream, origin) => gateway.serve(new Http2Exchange(stream), origin),
  })
  const gateway = new JsonGateway(doorway, server)
  const listener = await doorway.listen(listen, (socket, origin) => gateway.accept(socket, origin), {
    alpn: ['h2', 'http/1.1'],
  })
  return {
    address: listener.address,
    async close() {
      closing.abort()
      await Promise.all([server.close(), gateway.close()])
      await listener.close()
      door.leaseIds.close()
    },
  }
}

/** The id of a member is that of its node. The cluster's is made from our own, which is a text. */
function headersOf({ node, world, clusterId: name }: Doorway): EtcdDoor['header'] {
  const clusterId = createHash('sha256').update(name).digest().readBigUInt64BE()
  const memberId = BigInt(node.id)
  let known = { leader: 0, term: 0, atMs: Number.NEGATIVE_INFINITY }
  return (revision = node.host.model.revision) => {
    const { group } = node.host
    const nowMs = world.clock.monotonicMs()
    // A group's status is too dear for every reply.
    if (group.leader !== known.leader || nowMs - known.atMs > termKeptMs)
      known = { leader: group.leader, term: group.status().term, atMs: nowMs }
    return { clusterId, memberId, revision, raftTerm: known.term }
  }
}
