import type { Credentials } from '../access/access-control.ts'
import type { AlthingError } from '../../core/contracts/errors.ts'
import type { World } from '../../core/contracts/world.ts'
import type { NodeStatus } from '../node/node-status.ts'
import { type Hello, type Method, methods } from './protocol.ts'
import type { Plain } from '../operating/operator-calls.ts'
import { RpcConnection } from './rpc-connection.ts'

/** Options for {@link NodeClient.open}. */
export interface NodeClientOptions {
  /** The expected cluster id. Nodes of any other cluster are rejected. Default: any cluster is accepted. */
  readonly clusterId?: string
  /** The timeout for the handshake and for each call, in milliseconds. Default: 2000. */
  readonly timeoutMs?: number
  /** The credentials to authenticate with, if access control is enabled. */
  readonly credentials?: Credentials
  /** Whether to authenticate as a client or as a cluster node. Default: `'client'`. */
  readonly as?: 'client' | 'node'
}

/** A connection to a single node, for its status and admin operations. It never fails over to another node. */
export class NodeClient {
  readonly #connection: RpcConnection
  readonly #world: World
  readonly #timeoutMs: number

  /**
   * Connects to the node at `host:port`.
   * @throws `unavailable`, `timeout`, `unauthenticated` or `incompatible-peer`.
   *
   * @example
   * ```ts
   * import { NodeClient } from 'althing/engines'
   *
   * const node = await NodeClient.open(world, '127.0.0.1:7401')
   * console.log((await node.status()).leader)
   * node.close()
   * ```
   */
  static async open(world: World, address: string, options: NodeClientOptions = {}): Promise<NodeClient> {
    const { clusterId = '', timeoutMs = 2_000, credentials, as = 'client' } = options
    const hello: Hello = { kind: 'client', clusterId, from: 0, credentials }
    const connection = await RpcConnection.open(
      { world, address, hello, as },
      new AbortController().signal,
      timeoutMs,
    )
    return new NodeClient(world, connection, timeoutMs)
  }

  private constructor(world: World, connection: RpcConnection, timeoutMs: number) {
    this.#world = world
    this.#connection = connection
    this.#timeoutMs = timeoutMs
  }

  /** Returns the node's current status. */
  async status(): Promise<NodeStatus> {
    return JSON.parse(String(await this.#call(methods.status, null))) as NodeStatus
  }

  /**
   * Asks the node, if it is the leader, to transfer leadership to member `to`. Poll {@link status} to see
   * when the transfer is complete.
   */
  async transferLeadership(to: number): Promise<void> {
    await this.#call(methods.transferLeadership, to)
  }

  /** Injects a network partition between this node and `peers`, for testing. An empty list heals it. */
  async blockPeers(peers: readonly number[]): Promise<void> {
    await this.#call(methods.block, peers)
  }

  /** Runs an admin operation by name, such as `member.add`. `timeoutMs` defaults to the client's timeout. */
  async operate(name: string, argument: Plain = null, timeoutMs?: number): Promise<Plain> {
    return (await this.#call(methods.operate, [name, argument], timeoutMs)) as Plain
  }

  /** Closes the connection. */
  close(): void {
    this.#connection.close()
  }

  #call(method: Method, body: unknown, timeoutMs = this.#timeoutMs): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const timer = this.#world.timers.after(timeoutMs, () => this.#connection.close())
      this.#connection.request(method, timeoutMs, 0, body, {
        done: (error: AlthingError | undefined, reply: unknown) => {
          timer.cancel()
          if (error === undefined) resolve(reply)
          else reject(error)
        },
      })
    })
  }
}
