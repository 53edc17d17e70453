import { asAlthingError } from '../../core/contracts/errors.ts'
import { alreadyRuns, writeNote } from '../../server/cluster-note.ts'
import { type NodeServer, type NodeServerOptions, startNodeServer } from '../../server/node-server.ts'
import { raiseHeapLimitFor } from '../../world/heap-limit.ts'
import { leaveRoomForBuffers } from '../../world/heap-room.ts'

/** Starts a node that leaves word in its folder of where it listens. Rejects with `conflict`, saying where, when one runs there already. */
export async function startNotedNode(options: NodeServerOptions): Promise<NodeServer> {
  const { dataFolder, clusterId: cluster } = options
  raiseHeapLimitFor(dataFolder)
  const server = await startNodeServer(options).catch((error: unknown) => {
    throw alreadyRuns(dataFolder, error)
  })
  leaveRoomForBuffers()
  const { id, address } = server.node
  const http = { http: server.httpAddress }
  try {
    writeNote(dataFolder, [{ id, address, ...http, cluster, folder: '.' }])
  } catch (cause) {
    // A full disk, for one: the node serves all the same.
    const reason = asAlthingError(cause).message
    server.world.logger.log(
      'warn',
      'could not record the address of this node, so commands without --url will not find it',
      { reason },
    )
  }
  return server
}
