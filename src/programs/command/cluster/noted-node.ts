import { asAlthingError } from '../../../core/contracts/errors.ts'
import { isLoopback } from '../../../core/contracts/address.ts'
import { consoleAddress } from '../../../server/http/access/console-token.ts'
import { alreadyRuns, writeNote } from '../../../server/cluster-note.ts'
import { consoleTokenFor, givenConsoleToken, keepConsoleToken } from '../../../server/kept-console-token.ts'
import {
  httpTlsOf,
  type NodeServer,
  type NodeServerOptions,
  startNodeServer,
} from '../../node/node-server.ts'
import { NodeRandom } from '../../../world/random.ts'
import { raiseHeapLimitFor } from '../../../world/heap-limit.ts'
import { leaveRoomForBuffers } from '../../../world/heap-room.ts'

export interface NotedNode {
  readonly server: NodeServer
  /** For the user to open. It has the token, unless that came from the environment. */
  readonly consoleUrl: string | undefined
}

/** Starts a node that leaves word in its folder of where it listens. Rejects with `conflict`, saying where, when one runs there already. */
export async function startNotedNode(options: NodeServerOptions): Promise<NotedNode> {
  const { dataFolder, clusterId: cluster } = options
  raiseHeapLimitFor(dataFolder)
  const consoleToken = needsToken(options)
    ? consoleTokenFor(dataFolder, { random: new NodeRandom() })
    : undefined
  const server = await startNodeServer({ ...options, consoleToken }).catch((error: unknown) => {
    throw alreadyRuns(dataFolder, error)
  })
  leaveRoomForBuffers()
  const { id, address } = server.node
  const http = { http: server.httpAddress }
  try {
    writeNote(dataFolder, [{ id, address, ...http, cluster, folder: '.' }])
    if (consoleToken !== undefined) keepConsoleToken(dataFolder, consoleToken)
  } catch (cause) {
    // A full disk, for one: the node serves all the same.
    const reason = asAlthingError(cause).message
    server.world.logger.log(
      'warn',
      'could not record the address of this node, so commands without --url will not find it',
      { reason },
    )
  }
  const origin = `${httpTlsOf(options) === undefined ? 'http' : 'https'}://${server.httpAddress}`
  const shown = consoleToken === givenConsoleToken() ? undefined : consoleToken
  return { server, consoleUrl: server.httpAddress && consoleAddress(origin, shown) }
}

/** On other addresses, the API needs access control. With `--http-insecure`, only a given token counts. */
function needsToken({ http, isHttpInsecure = false }: NodeServerOptions): boolean {
  return http !== undefined && (isHttpInsecure ? givenConsoleToken() !== undefined : isLoopback(http))
}
