import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import path from 'node:path'
import { text } from 'node:stream/consumers'
import { waitTimeoutMs } from '../../levels/level.ts'
import { reservePorts } from './reserve-ports.ts'
import { isOnPath } from './is-on-path.ts'
import { eventually, ServerProcess, temporaryFolder } from './server-process.ts'

const readyWithinMs = waitTimeoutMs
const jars = '/usr/share/java'

/** Debian's jar names the libraries that it needs, but no logger, and not the part of Netty that TLS needs. */
export const zooKeeperClassPath = `${jars}/zookeeper.jar:${jars}/slf4j-simple.jar:${jars}/netty-codec.jar`

/** `undefined` where a real ZooKeeper can be started. */
export function zooKeeperUnavailable(): string | undefined {
  if (isOnPath('java') && existsSync(`${jars}/zookeeper.jar`)) return undefined
  return 'ZooKeeper is not installed (Debian package zookeeper; npm run servers installs it as root)'
}

/** For tests: the JVM starts with the least work, and its code never gets fast. */
const quickStart = ['-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-Xmx512m']

export interface ZooKeeperServersOptions {
  readonly members: 1 | 3
  /** Further lines of `zoo.cfg` for every member. ZooKeeper reads a name that it does not know as the system property `zookeeper.NAME`. */
  readonly config?: Readonly<Record<string, string>>
  /** Default: flags for a quick start. */
  readonly javaFlags?: readonly string[]
  /**
   * Each member serves on a second port too, to clients that show a certificate of this authority. PEM files; `keyAndCertFile` has the key, as
   * PKCS #8, and then the certificate.
   */
  readonly tls?: { readonly caFile: string; readonly keyAndCertFile: string }
}

/** Real ZooKeeper servers on free ports of 127.0.0.1, with their data in a folder of their own. TTL nodes and all four-letter words are on. */
export class ZooKeeperServers {
  /** `host:port` where each member serves clients. */
  readonly addresses: readonly string[]
  /** And over TLS, where that was asked for. */
  readonly securedAddresses: readonly string[]
  readonly #members: readonly ServerProcess[]
  readonly #removeData: () => void

  private constructor(members: readonly ServerProcess[], ports: readonly Ports[], removeData: () => void) {
    this.#members = members
    this.addresses = ports.map(({ client }) => `127.0.0.1:${client}`)
    this.securedAddresses = ports.flatMap(({ secured }) =>
      secured === undefined ? [] : `127.0.0.1:${secured}`,
    )
    this.#removeData = removeData
  }

  /** Resolves when every member serves clients. */
  static async start(options: ZooKeeperServersOptions): Promise<ZooKeeperServers> {
    const folder = temporaryFolder('zookeeper')
    const free = await reservePorts(options.members * 4)
    const ports = Array.from({ length: options.members }, (_, index): Ports => {
      const [client, quorum, election, secured] = free.slice(index * 4) as [number, number, number, number]
      return { client, quorum, election, secured: options.tls === undefined ? undefined : secured }
    })
    const members = ports.map((_, index) => memberOf(index, ports, folder.path, options))
    const servers = new ZooKeeperServers(members, ports, folder.remove)
    for (const member of members) member.start()
    try {
      await Promise.all(members.map((_, index) => servers.#serves(index)))
      return servers
    } catch (error) {
      await servers.stop()
      const logs = members.map((member) => member.log).join('\n')
      throw new Error(`ZooKeeper did not start:\n${logs}`, { cause: error })
    }
  }

  get pids(): readonly number[] {
    return this.#members.flatMap(({ pid }) => pid ?? [])
  }

  /** A member's answer to a four-letter word, such as `srvr` or `mntr`. */
  ask(member: number, word: string): Promise<string> {
    const { hostname: host, port } = new URL(`tcp://${this.addresses[member]}`)
    const socket = connect({ host, port: Number(port), signal: AbortSignal.timeout(5_000) })
    socket.write(word)
    return text(socket)
  }

  async version(): Promise<string> {
    return /version: ([\d.]+)/.exec(await this.ask(0, 'srvr'))?.[1] ?? '0.0.0'
  }

  /** The member that says that it leads. */
  leader(): Promise<number> {
    return eventually('ZooKeeper has a leader', readyWithinMs, async () => {
      for (const [index, member] of this.#members.entries())
        if (member.isRunning && /^Mode: (leader|standalone)/m.test(await this.ask(index, 'srvr')))
          return index
      throw new Error('no member says that it leads')
    })
  }

  async kill(member: number): Promise<void> {
    await this.#members[member]?.kill()
  }

  /** On the same data and ports; resolves when the member serves clients. */
  async restart(member: number): Promise<void> {
    this.#members[member]?.start()
    await this.#serves(member)
  }

  async stop(): Promise<void> {
    await Promise.all(this.#members.map((member) => member.kill()))
    this.#removeData()
  }

  async #serves(member: number): Promise<void> {
    const isUp = await eventually(
      `ZooKeeper at ${this.addresses[member]} serves`,
      readyWithinMs,
      async () => {
        if (this.#members[member]?.isRunning !== true) return false
        const answer = await this.ask(member, 'srvr')
        if (!answer.includes('Mode: ')) throw new Error(answer)
        return true
      },
    )
    if (!isUp) throw new Error(`ZooKeeper at ${this.addresses[member]} has exited`)
  }
}

interface Ports {
  readonly client: number
  readonly quorum: number
  readonly election: number
  readonly secured: number | undefined
}

function memberOf(
  index: number,
  ports: readonly Ports[],
  folder: string,
  { config, javaFlags = quickStart, tls }: ZooKeeperServersOptions,
): ServerProcess {
  const own = ports[index] as Ports
  const dataDir = path.join(folder, `m${index}`)
  const peers = ports.map(({ quorum, election }, at) => [
    `server.${at + 1}`,
    `127.0.0.1:${quorum}:${election}`,
  ])
  const settings = {
    dataDir,
    clientPortAddress: '127.0.0.1',
    clientPort: own.client,
    // Sessions may last from 2 to 20 ticks, unless the maximum is set.
    tickTime: 500,
    maxSessionTimeout: 60_000,
    initLimit: 60,
    syncLimit: 30,
    maxClientCnxns: 0,
    'admin.enableServer': false,
    '4lw.commands.whitelist': '*',
    extendedTypesEnabled: true,
    ...(ports.length > 1 && Object.fromEntries(peers)),
    ...(tls !== undefined && {
      secureClientPortAddress: '127.0.0.1',
      secureClientPort: own.secured,
      serverCnxnFactory: 'org.apache.zookeeper.server.NettyServerCnxnFactory',
      'ssl.keyStore.location': tls.keyAndCertFile,
      'ssl.keyStore.type': 'PEM',
      'ssl.trustStore.location': tls.caFile,
      'ssl.trustStore.type': 'PEM',
    }),
    ...config,
  }
  const file = path.join(dataDir, 'zoo.cfg')
  mkdirSync(dataDir)
  writeFileSync(path.join(dataDir, 'myid'), `${index + 1}\n`)
  writeFileSync(
    file,
    Object.entries(settings)
      .map(([name, value]) => `${name}=${String(value)}\n`)
      .join(''),
  )
  return new ServerProcess('java', [
    ...javaFlags,
    '-Dorg.slf4j.simpleLogger.defaultLogLevel=warn',
    '-Dzookeeper.jmx.log4j.disable=true',
    '-cp',
    zooKeeperClassPath,
    'org.apache.zookeeper.server.quorum.QuorumPeerMain',
    file,
  ])
}
