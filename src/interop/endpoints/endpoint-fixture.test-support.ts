import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { reservePorts } from '../../../test/engines/servers/reserve-ports.ts'
import type { Grant } from '../../cluster/access/grants.ts'
import type { Store } from '../../core/contracts/store.ts'
import type { Clock, World } from '../../core/contracts/world.ts'
import type { Plain } from '../../cluster/operating/operator-calls.ts'
import { NodeLogger } from '../../world/logger.ts'
import { createNodeWorld } from '../../world/node-world.ts'
import { NodeTimers } from '../../world/timers.ts'
import { type NodeServer, type NodeServerOptions, startNodeServer } from '../../programs/node/node-server.ts'
import type { EndpointName } from './node-endpoints.ts'
import { openClusterStore } from '../../blocks/open-stores.ts'

export interface EndpointFixtureOptions {
  /** Default 1. */
  readonly nodes?: number
  /** Default: both. */
  readonly endpoints?: readonly EndpointName[]
  /** Switches access control on. The user `root` has the password {@link rootPassword}. */
  readonly hasAccessControl?: boolean
  /** For all nodes and `store`. Default: the machine's. */
  readonly clock?: Clock
  /** For every node. */
  readonly server?: Partial<NodeServerOptions>
}

export const rootPassword = 'open sesame'
const clusterId = 'test'

/** Nodes in this process with their endpoints on free ports of this machine. Nodes count from 0 here, and keep their ports when they restart. */
export class EndpointFixture implements AsyncDisposable {
  /** A client of our own protocol, with all rights. */
  store!: Store
  /** With access control. */
  rootToken: string | undefined
  readonly folder: string
  readonly #options: readonly NodeServerOptions[]
  readonly #clock: Clock | undefined
  readonly #running = new Map<number, NodeServer>()

  static async open(options: EndpointFixtureOptions = {}): Promise<EndpointFixture> {
    const { nodes = 1 } = options
    const folder = await mkdtemp(join(tmpdir(), 'althing-endpoints-'))
    const fixture = new EndpointFixture(
      folder,
      nodesOf(options, folder, await reservePorts(3 * nodes)),
      options.clock,
    )
    try {
      await Promise.all(fixture.#options.map((_, index) => fixture.start(index)))
      if (options.hasAccessControl === true) await fixture.enableAccessControl()
      else fixture.#openStore()
      return fixture
    } catch (error) {
      await fixture.close()
      throw error
    }
  }

  private constructor(folder: string, options: readonly NodeServerOptions[], clock?: Clock) {
    this.folder = folder
    this.#clock = clock
    this.#options = options
  }

  /** `host:port` of an endpoint, even while its node is stopped. */
  address(endpoint: EndpointName, index = 0): string {
    const address = this.#options[index]?.endpoints?.[endpoint]
    if (address === undefined) throw new Error(`node ${index} has no endpoint ${endpoint}`)
    return address
  }

  addresses(endpoint: EndpointName): string[] {
    return this.#options.map((_, index) => this.address(endpoint, index))
  }

  server(index = 0): NodeServer {
    const server = this.#running.get(index)
    if (server === undefined) throw new Error(`node ${index} does not run`)
    return server
  }

  /** Waits until a node leads. */
  async leader(): Promise<number> {
    for (;;) {
      for (const [index, { node }] of this.#running) if (node.host.group.isLeaderReady) return index
      await sleep(5)
    }
  }

  /** Resolves when the node is ready, which needs a quorum. */
  async start(index: number): Promise<void> {
    const options = this.#options[index] as NodeServerOptions
    const server = await startNodeServer({ world: this.#worldOf(options), ...options })
    this.#running.set(index, server)
    // Telling the cluster of its endpoints takes a revision, which must not fall into a test.
    const isSettled = (): boolean => {
      const { isReady, doors = [] } = server.node.status()
      return isReady && doors.length === server.node.endpointsOf(options.id).length
    }
    while (this.#running.get(index) === server && !isSettled()) await sleep(5)
  }

  async stop(index: number): Promise<void> {
    const server = this.server(index)
    this.#running.delete(index)
    await server.close()
  }

  /** An operator's call, such as `access.user.add`. */
  async operate(name: string, argument: Plain = null): Promise<Plain> {
    const { node } = this.server(await this.leader())
    const answer = await node.operators.call([name, argument], { name: 'test', remoteAddress: 'test' })
    await Promise.all([...this.#running.values()].map((server) => server.node.access.caughtUp()))
    return answer as Plain
  }

  async enableAccessControl(): Promise<void> {
    this.rootToken = ((await this.operate('access.enable')) as { token: string }).token
    await this.operate('access.user.password', { name: 'root', password: rootPassword })
    await this.store?.close()
    this.#openStore()
  }

  /** A user with a role of the same name. Without a password, it signs in by its certificate. */
  async addUser(name: string, password: string | undefined, grants: readonly Grant[]): Promise<void> {
    await this.operate('access.role.add', { name })
    for (const grant of grants) await this.operate('access.role.grant', { name, grant } as unknown as Plain)
    const proof = password === undefined ? { allowsCertificate: true } : { password }
    await this.operate('access.user.add', { name, roles: [name], ...proof } as unknown as Plain)
  }

  async close(): Promise<void> {
    await this.store?.close()
    await Promise.all([...this.#running.keys()].map((index) => this.stop(index)))
    await rm(this.folder, { recursive: true, force: true })
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  #worldOf({ dataFolder, tls }: Pick<NodeServerOptions, 'dataFolder' | 'tls'>): World {
    const world = createNodeWorld({ dataFolder, tls, logger: new NodeLogger('error') })
    const clock = this.#clock
    return clock === undefined ? world : { ...world, clock, timers: new NodeTimers(clock) }
  }

  #openStore(): void {
    const { members, tls } = this.#options[0] as NodeServerOptions
    const world = this.#worldOf({ dataFolder: this.folder, tls })
    const credentials = this.rootToken === undefined ? {} : { token: this.rootToken }
    const endpoints = members.map(({ address }) => address)
    this.store = openClusterStore(world, { endpoints, clusterId, credentials })
  }
}

function nodesOf(
  options: EndpointFixtureOptions,
  folder: string,
  ports: readonly number[],
): NodeServerOptions[] {
  const { nodes = 1, endpoints = ['etcd', 'zookeeper'], server } = options
  const address = (index: number, offset: number): string => `127.0.0.1:${ports[3 * index + offset]}`
  const members = Array.from({ length: nodes }, (_, index) => ({ id: index + 1, address: address(index, 0) }))
  return members.map(({ id }, index) => ({
    id,
    members,
    clusterId,
    dataFolder: join(folder, `node-${id}`),
    endpoints: Object.fromEntries(
      endpoints.map((endpoint) => [endpoint, address(index, endpoint === 'etcd' ? 1 : 2)]),
    ),
    raft:
      nodes === 1 ? { electionTimeoutMs: 50, heartbeatMs: 10 } : { electionTimeoutMs: 500, heartbeatMs: 50 },
    ...server,
  }))
}
