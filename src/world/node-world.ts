import type { Logger, Presence, World } from '../core/contracts/world.ts'
import { NodeClock } from './clock.ts'
import { NodeDatagrams } from './datagrams.ts'
import { NodeDisk } from './disk.ts'
import { NodeLogger } from './logger.ts'
import { NodeNetwork } from './network.ts'
import { NodeProbes } from './probes.ts'
import { NodeRandom } from './random.ts'
import { NodeThreads } from './threads.ts'
import { NodeTimers } from './timers.ts'
import type { TlsOptions } from './tls-options.ts'
import { createTransportSecurity } from './transport-security.ts'

/** Options for {@link createNodeWorld}. */
export interface NodeWorldOptions {
  /** The root folder for all files. It is created with the first file. */
  readonly dataFolder: string
  /** The logger. Default: JSON lines on stderr, which worker threads always use. */
  readonly logger?: Logger
  /** TLS settings for connections, including those of worker threads. Default: unencrypted connections. */
  readonly tls?: TlsOptions
  /** Whether background timers keep the process alive. If false, it can exit once no call is waiting. Default: true. */
  readonly keepAlive?: boolean
}

/**
 * Creates a world backed by this machine's clock, sockets, files and threads. It does not need to be closed.
 * @throws `invalid-argument` if the `tls` settings are unusable.
 *
 * @example
 * ```ts
 * import { createNodeWorld, NodeLogger } from 'althing/world'
 *
 * export const quietWorld = createNodeWorld({ dataFolder: './data', logger: new NodeLogger('warn') })
 * ```
 */
export function createNodeWorld(options: NodeWorldOptions): World {
  const clock = new NodeClock()
  const logger = options.logger ?? new NodeLogger()
  const security = options.tls === undefined ? undefined : createTransportSecurity(options.tls, logger)
  return {
    clock,
    timers: new NodeTimers(clock, options.keepAlive),
    random: new NodeRandom(),
    network: new NodeNetwork(logger, security),
    datagrams: new NodeDatagrams(logger),
    probes: new NodeProbes(),
    disk: new NodeDisk(options.dataFolder, logger),
    threads: new NodeThreads(options.dataFolder, options.tls),
    logger,
    presence: latePresence(),
  }
}

/**
 * Presence needs Node.js on a known system. Others may hide a live process, or refuse connections for other reasons.
 */
function latePresence(): Presence | undefined {
  const isNode = !('bun' in process.versions || 'deno' in process.versions)
  if (!isNode || !['linux', 'darwin', 'win32'].includes(process.platform)) return undefined
  const load = async (): Promise<Presence> => new (await import('./presence.ts')).NodePresence()
  return {
    announce: async () => await (await load()).announce(),
    check: async (sign, signal) => await (await load()).check(sign, signal),
  }
}
