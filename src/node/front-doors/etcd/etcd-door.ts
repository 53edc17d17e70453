import { createHash } from 'node:crypto'
import type { Doorway, FrontDoor } from '../doorway.ts'
import type { EtcdDoor } from './etcd-call.ts'
import { etcdError, statusOf } from './etcd-status.ts'
import { GrpcServer } from './grpc/grpc-server.ts'
import { healthService } from './health-service.ts'
import { kvService } from './kv-service.ts'
import { LeaseIds } from './lease-ids.ts'
import { leaseService } from './lease-service.ts'
import { type Handler, routeOf } from './service.ts'
import { watchService } from './watch-service.ts'

/** As in etcd: 1.5 MiB for a request, and room for gRPC's own. */
const messageBytesMax = 2 * 1024 * 1024

/** Serves etcd's v3 API at `listen`. Rejects with `unavailable` when the address is taken. */
export async function startEtcdDoor(doorway: Doorway, listen: string): Promise<FrontDoor> {
  const door: EtcdDoor = {
    doorway,
    leaseIds: new LeaseIds(doorway),
    header: headersOf(doorway),
    identify: (_token, origin) => doorway.node.access.recognise({}, origin) ?? doorway.signIn({}, origin),
  }
  const handlers: readonly Handler[] = [...healthService, ...kvService, ...watchService, ...leaseService]
  const server = new GrpcServer({
    world: doorway.world,
    routes: handlers.map((handler) => routeOf(door, handler)),
    messageBytesMax,
    statusOf,
    answered: (path, outcome, startedMs) =>
      doorway.answered(path.slice(path.lastIndexOf('.') + 1), outcome, startedMs),
    closing: etcdError('stopped'),
  })
  const listener = await doorway.listen(listen, (socket, origin) => server.accept(socket, origin), {
    alpn: 'h2',
  })
  return {
    address: listener.address,
    async close() {
      await server.close()
      await listener.close()
    },
  }
}

/** The id of a member is that of its node. The cluster's is made from our own, which is a text. */
function headersOf({ node, clusterId: name }: Doorway): EtcdDoor['header'] {
  const clusterId = createHash('sha256').update(name).digest().readBigUInt64BE()
  const memberId = BigInt(node.id)
  return (revision = node.host.model.revision) => ({
    clusterId,
    memberId,
    revision,
    raftTerm: node.host.group.status().term,
  })
}
