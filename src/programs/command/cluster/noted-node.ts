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
  /** The address for the user to open. It includes the token, unless that came from the environment. */
  readonly consoleUrl: string | undefined
}

// Starts a node, and notes its addresses in its data folder, where commands find them. Rejects with `conflict` if a
// node already runs there.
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
    // The disk may be full, for example. The node still serves.
    const message = 'could not record the address of this node, so commands without --url will not find it'
    server.world.logger.log('warn', message, { reason: asAlthingError(cause).message })
  }
  const origin = `${httpTlsOf(options) === undefined ? 'http' : 'https'}://${server.httpAddress}`
  const printedToken = consoleToken === givenConsoleToken() ? undefined : consoleToken
  return { server, consoleUrl: server.httpAddress && consoleAddress(origin, printedToken) }
}

/** Whether the HTTP API needs the console's token: on loopback, or with `--http-insecure` if a token was given. */
function needsToken({ http, isHttpInsecure = false }: NodeServerOptions): boolean {
  return http !== undefined && (isHttpInsecure ? givenConsoleToken() !== undefined : isLoopback(http))
}
