import type { Socket } from 'node:net'
import type { CallerOrigin, Credentials } from '../../cluster/access/access-control.ts'
import type { PrincipalRef } from '../../cluster/access/principal.ts'
import { hostOf, isLoopback } from '../../core/contracts/address.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import { retry } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import type { ClusterNode } from '../../cluster/node/cluster-node.ts'
import type { ClusterStore } from '../../engines/cluster/cluster-store.ts'
import { advertisedEndpoint } from '../../cluster/members/member-endpoints.ts'
import type { EndpointName, EndpointStatus } from '../../cluster/node/node-status.ts'
import type { EndpointMeter } from '../../server/metrics/endpoint-meter.ts'
import type { CallerStores } from '../../server/http/access/caller-stores.ts'
import { NodeStores } from '../../server/node-stores.ts'
import { EndpointListener, type EndpointTls } from './endpoint-listener.ts'
import type { EndpointStore } from './endpoint-store.ts'
import { declaredAdapters } from '../../blocks/declared-adapters.ts'
import type { TakeBackupOptions, TakenBackup } from '../../server/backup/backup-types.ts'

/** A server of another system's protocol on a node. */
export interface EndpointServer {
  /** `host:port`, as bound. */
  readonly address: string
  /** Ends its connections so that clients move to another node, and keep their sessions and leases. Idempotent. */
  close(): Promise<void>
}

export interface EndpointHostOptions {
  readonly world: World
  readonly node: ClusterNode
  readonly clusterId: string
  readonly meter: EndpointMeter
  /** Backs up the data of all blocks, for etcd's snapshot call. */
  readonly takeBackup: (options: TakeBackupOptions) => AsyncGenerator<Uint8Array[], TakenBackup, undefined>
  readonly tls?: EndpointTls
  /** Serves other machines although access control is off. */
  readonly isInsecure?: boolean
}

/** The default store as one caller may use it. */
export interface CallerStore {
  readonly store: EndpointStore
  /** Idempotent. */
  release(): void
}

/** Refused connections are logged this often at most; the metrics count them all. */
const warningEveryMs = 1_000
const maxElectionMs = 5_000

/** What each front door of a node gets: how callers connect, who they are, and the store in their name. */
export class EndpointHost {
  readonly world: World
  readonly node: ClusterNode
  readonly clusterId: string
  readonly takeBackup: EndpointHostOptions['takeBackup']
  /** With the rights of the node: only for what a door keeps for itself. */
  readonly own: ClusterStore
  readonly #name: EndpointName
  readonly #options: EndpointHostOptions
  readonly #stores: CallerStores
  readonly #stopReviews: () => void
  #listener: EndpointListener | undefined
  #warnedMs = Number.NEGATIVE_INFINITY

  constructor(name: EndpointName, options: EndpointHostOptions) {
    this.#name = name
    this.#options = options
    this.world = options.world
    this.node = options.node
    this.clusterId = options.clusterId
    this.takeBackup = options.takeBackup
    const stores = new NodeStores(options, declaredAdapters())
    this.own = stores.openOwn()
    this.#stores = stores.forCallers()
    this.#stopReviews = this.node.access.onChange(() => this.#listener?.review())
  }

  /** Absent until the door listens. */
  get status(): EndpointStatus | undefined {
    if (this.#listener === undefined) return undefined
    const { address, clients } = this.#listener
    const hasTls = this.#options.tls !== undefined
    return { name: this.#name, address: advertisedEndpoint(address, this.node.advertised), hasTls, clients }
  }

  /**
   * Where clients reach the door `name` of a member (default: this node), also while that member is down. `undefined`: it has no such door, or has
   * not said so yet.
   */
  advertised(
    name: EndpointName,
    member = this.node.id,
  ): Pick<EndpointStatus, 'address' | 'hasTls'> | undefined {
    if (name === this.#name && member === this.node.id) return this.status
    return this.node.endpointsOf(member).find((endpoint) => endpoint.name === name)
  }

  /** `accept` gets each connection once it is secured. Rejects with `unavailable` when the address is taken. */
  async listen(
    address: string,
    accept: (socket: Socket, origin: CallerOrigin) => void,
    options: { readonly alpn?: string | readonly string[] } = {},
  ): Promise<EndpointListener> {
    const { tls, isInsecure = false } = this.#options
    const needsAccessControl = !isLoopback(address) && !isInsecure
    this.#listener = await EndpointListener.start({
      ...options,
      address,
      tls,
      accept,
      logger: this.world.logger,
      takesClients: () => !this.node.isDraining,
      objection: (origin) => this.#objection(origin, needsAccessControl),
      refused: (from, reason, isDenied) => this.#refused(from, reason, isDenied),
    })
    return this.#listener
  }

  /** Rejects with `unauthenticated`, `permission-denied`, `overloaded` or `unavailable`. Nobody signs in as a node. */
  signIn({ token, user, password }: Credentials, origin: CallerOrigin): Promise<PrincipalRef> {
    return this.#overElection(() => this.node.access.authenticate({ token, user, password }, origin))
  }

  /** Resolves once this node's copy has all that was acknowledged before. Rejects with `unavailable`. */
  caughtUp(): Promise<void> {
    return this.#overElection(() => this.node.access.caughtUp())
  }

  /** The nodes check each of its calls against the caller's rights. Throws `overloaded`. */
  take(principal: PrincipalRef): CallerStore {
    // `NodeStores` opens only clients of the cluster.
    return this.#stores.take(principal) as CallerStore & ReturnType<CallerStores['take']>
  }

  /** Takes one request from the caller's rate limit at this door, which is beside that of our own protocol. Throws `overloaded`. */
  count(principal: PrincipalRef, origin: CallerOrigin, bytes: number): void {
    const { access } = this.node
    if (access.limits.isUnlimited) return
    const name = access.nameOf(principal) || hostOf(origin.remoteAddress)
    access.limits.take(`${name} (${this.#name})`, bytes)
  }

  /** For the metrics. `method` and `outcome` are the protocol's own names, never a caller's text. `startedMs` is by the monotonic clock. */
  answered(method: string, outcome: string, startedMs: number): void {
    const seconds = (this.world.clock.monotonicMs() - startedMs) / 1_000
    this.#options.meter.answered(this.#name, method, outcome, seconds)
  }

  async close(): Promise<void> {
    this.#stopReviews()
    await Promise.all([this.own.close(), this.#stores.close()])
  }

  /** A client that moves here from a dead leader arrives during the election, and some clients take a failed sign-in for final. */
  #overElection<T>(attempt: () => Promise<T>): Promise<T> {
    const mayRepeat = (error: unknown): boolean =>
      isAlthingError(error, 'unavailable') && !this.node.isClosing
    return retry(this.world, attempt, {
      timeoutMs: maxElectionMs,
      backoff: { minMs: 10, maxMs: 100 },
      mayRepeat,
    })
  }

  /** Decided for the whole connection, so it also holds for what a protocol answers before anybody signs in. */
  #objection({ identity }: CallerOrigin, needsAccessControl: boolean): string | undefined {
    if (this.node.access.isEnabled) return undefined
    if (needsAccessControl)
      return 'access control is off, and other machines can reach this address: switch it on (`althing access enable`), or start the node with --endpoint-insecure'
    if (identity?.kind === 'anonymous') return 'access control is off, so clients must present a certificate'
    return undefined
  }

  #refused(from: string, reason: string, isDenied: boolean): void {
    const endpoint = this.#name
    this.#options.meter.refused(endpoint)
    if (isDenied) this.node.access.audit?.denied({ who: '', from, what: `${endpoint}.connect` })
    const nowMs = this.world.clock.monotonicMs()
    if (nowMs - this.#warnedMs < warningEveryMs) return
    this.#warnedMs = nowMs
    this.world.logger.log('warn', 'an etcd or ZooKeeper endpoint refused a connection', {
      endpoint,
      remoteAddress: from,
      reason,
    })
  }
}
