import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import type { World } from '../../core/contracts/world.ts'
import type { NodeId } from '../../protocols/raft/types.ts'
import type { Credentials } from '../access/access-control.ts'
import { anonymous, type PrincipalRef } from '../access/principal.ts'
import { forwardedFlag, type Hello, type Method, speaksForFlag } from '../client/protocol.ts'
import { type ReplyHandler, RpcConnection } from '../client/rpc-connection.ts'

/** The most requests that may wait for the connection to the leader. Further ones are refused. */
const maxWaiting = 10_000
const connectTimeoutMs = 1_000

export interface LeaderLinkOptions {
  readonly clusterId: string
  /** The group whose leader to reach. Default: the default store. */
  readonly group?: string
  /** This node's region. */
  readonly region?: string
  /** Returns a member's address, or `undefined` if it is unknown. */
  addressOf(member: NodeId): string | undefined
  /** The credentials with which this node authenticates where the transport does not identify it. */
  credentials?(): Credentials
}

/** The connection over which a node forwards client requests to the leader. */
export class LeaderLink {
  readonly #world: World
  readonly #options: LeaderLinkOptions
  readonly #abort = new AbortController()
  #leader: NodeId = 0
  #connection: RpcConnection | undefined
  #opening: Promise<RpcConnection> | undefined
  #waiting = 0

  constructor(world: World, options: LeaderLinkOptions) {
    this.#world = world
    this.#options = options
  }

  /**
   * Forwards a request on behalf of `principal` (default: anonymous). An error's `outcome` says whether the
   * leader may have received it.
   */
  forward(
    leader: NodeId,
    method: Method,
    timeoutMs: number,
    body: unknown,
    handler: ReplyHandler,
    principal: PrincipalRef = anonymous,
  ): void {
    if (this.#leader !== leader) this.#switchLeader(leader)
    // An anonymous caller, as when access control is off, needs no identity in the request.
    const hasIdentity = principal[0] !== 'anonymous'
    const flags = hasIdentity ? forwardedFlag | speaksForFlag : forwardedFlag
    const forwardedBody = hasIdentity ? [principal, body] : body
    const connection = this.#connection
    if (connection !== undefined && !connection.isClosed) {
      connection.request(method, timeoutMs, flags, forwardedBody, handler)
      return
    }
    if (this.#waiting >= maxWaiting) {
      handler.done(refusal('overloaded', 'too many requests wait for a connection to the leader'), undefined)
      return
    }
    this.#waiting++
    this.#open().then(
      (opened) => {
        this.#waiting--
        opened.request(method, timeoutMs, flags, forwardedBody, handler)
      },
      (cause: unknown) => {
        this.#waiting--
        const problem = `the leader (node ${leader}) cannot be reached`
        handler.done(new AlthingError('unavailable', problem, { outcome: 'none', cause }), undefined)
      },
    )
  }

  close(): void {
    this.#abort.abort()
    this.#connection?.close()
    this.#connection = undefined
  }

  #switchLeader(leader: NodeId): void {
    this.#leader = leader
    this.#connection?.close()
    this.#connection = undefined
    this.#opening = undefined
  }

  #open(): Promise<RpcConnection> {
    if (this.#opening !== undefined) return this.#opening
    const opening = this.#dial(this.#leader)
    this.#opening = opening
    const isWanted = (): boolean => this.#opening === opening && !this.#abort.signal.aborted
    opening.then(
      (connection) => {
        // If the leader has changed meanwhile, even back to the same one, a newer attempt has replaced this one.
        if (isWanted()) this.#connection = connection
        else connection.close()
        if (this.#opening === opening) this.#opening = undefined
      },
      () => {
        if (this.#opening === opening) this.#opening = undefined
      },
    )
    return opening
  }

  async #dial(leader: NodeId): Promise<RpcConnection> {
    const { clusterId, group, addressOf, credentials, region } = this.#options
    const address = addressOf(leader)
    if (address === undefined)
      throw new AlthingError(
        'unavailable',
        'no leader is known: an election is in progress, or the cluster has no quorum',
      )
    const ownCredentials = credentials?.()
    const hello: Hello = { kind: 'client', clusterId, from: 0, group, credentials: ownCredentials, region }
    const options = { world: this.#world, address, hello, as: 'node' } as const
    return RpcConnection.open(options, this.#abort.signal, connectTimeoutMs)
  }
}
