import { hostsOf } from '../../core/contracts/address.ts'
import { checkRegion } from '../../core/contracts/location.ts'
import type { Blobs } from '../../core/contracts/blobs.ts'
import type { JobStore } from '../../core/contracts/job-store.ts'
import type { Log } from '../../core/contracts/log.ts'
import {
  type AlthingError,
  asAlthingError,
  errorFromJson,
  invalidArgument,
  isAlthingError,
  withOutcome,
} from '../../core/contracts/errors.ts'
import {
  type CallOptions,
  type LeaseGrant,
  type LeaseId,
  type LeaseStatus,
  nodeConsistency,
  type RangeReply,
  type RangeRequest,
  type ReadOptions,
  readsOwnCopy,
  type RenewalSource,
  type Store,
  type StoreCapabilities,
  type TxnOptions,
  type TxnReply,
  type TxnRequest,
  type Watch,
  type WatchRequest,
} from '../../core/contracts/store.ts'
import type { ShardAdmin } from '../../core/contracts/shards.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import type { World } from '../../core/contracts/world.ts'
import type { Credentials } from '../access/access-control.ts'
import { decodeClientCommand, encodeCommand, encodeMutation } from '../../core/model/codec.ts'
import type { StoreMutation, StoreReply } from '../../core/model/types.ts'
import { isReadOnly, type TxnMutation } from '../../core/model/txn.ts'
import {
  validateLease,
  validateMutation,
  validateRange,
  validateRenewals,
} from '../../core/model/validate.ts'
import type { Numbering } from '../../core/model/wide-txn.ts'
import {
  decodeLeaseStatuses,
  decodeRangeReply,
  encodeRangeRequest,
  decodeStoreReply,
} from '../../core/model/wire.ts'
import { defaultTimeoutMs, withDeadline } from '../store/deadline.ts'
import { noSession, closedError, CommandStore } from '../store/command-store.ts'
import { allLeases, type LeasePage } from '../store/lease-pages.ts'
import { unwrapReply } from '../store/unwrap-reply.ts'
import { problemOfWatch } from '../store/watch-validation.ts'
import { callCluster } from './call.ts'
import { CallWindow } from './call-window.ts'
import { ClusterWatch } from './cluster-watch.ts'
import { CommandStamps } from './command-stamps.ts'
import { clusterCapabilities } from './cluster-capabilities.ts'
import { EndpointPool, type NodeSpeaker } from './endpoint-pool.ts'
import { decodeRenewals, type Method, malformed, methods } from './protocol.ts'
import { type ClientAdapters, type ClientParts, noAdapter } from './client-adapters.ts'
import { withoutBlocks } from '../../core/contracts/store-reserve.ts'
import { despiteOutage } from '../../core/contracts/store-health.ts'

/** Options for connecting to an Althing cluster. */
export interface ClusterStoreOptions {
  /** `host:port` of one or more nodes. */
  readonly endpoints: readonly string[]
  /** The expected cluster id. Nodes of any other cluster are rejected. Default: any cluster is accepted. */
  readonly clusterId?: string
  /** The name of the group whose store to open. Default: the cluster's default store. */
  readonly group?: string
  /** The region that this client runs in, which lets the cluster move leaders close to their writers. */
  readonly region?: string
  /** The credentials to authenticate with, if access control is enabled. */
  readonly credentials?: Credentials
  /** Replaces `credentials` when a node calls on a caller's behalf. Leases are then renewed on the main thread. */
  readonly node?: NodeSpeaker
  /** The timeout for calls that do not set their own, in milliseconds. Default: 5000. */
  readonly timeoutMs?: number
}

/**
 * A {@link Store} on an Althing cluster. Calls are retried on any node that can serve them until they time
 * out. Retried writes are deduplicated, so each is applied at most once.
 */
export class ClusterStore<Link = unknown> extends CommandStore implements Store {
  /** The guarantees that the store provides. */
  readonly capabilities: StoreCapabilities = clusterCapabilities
  readonly hasRole: boolean
  /** The hosts of the store's servers, if known. */
  readonly serverHosts: readonly string[] | undefined
  /** Lets a worker thread renew this store's leases. */
  readonly renewal?: RenewalSource
  readonly #world: World
  readonly #pool: EndpointPool
  readonly #window: CallWindow
  readonly #options: ClusterStoreOptions
  readonly #adapters: ClientAdapters<Link>
  readonly #timeoutMs: number
  readonly #watches = new Set<ClusterWatch>()
  /** Numbers the writes of this client's session, so that nodes apply a retry once. Absent until it is registered. */
  #stamps: CommandStamps | undefined
  #registration: Promise<CommandStamps> | undefined
  #registrationProblem: AlthingError | undefined
  #isClosed = false

  /** `renewal` describes how a worker thread can renew this store's leases. It is absent in that thread itself. */
  constructor(
    world: World,
    options: ClusterStoreOptions,
    renewal: RenewalSource | undefined,
    adapters: ClientAdapters<Link>,
  ) {
    super({ serverNames: () => this.addresses, healthSlot: {} })
    this.#adapters = adapters
    if (options.endpoints.length === 0) {
      throw invalidArgument('endpoints', options.endpoints, 'one or more addresses of the form host:port')
    }
    if (options.region !== undefined) checkRegion('region', options.region)
    this.#world = world
    this.#timeoutMs = options.timeoutMs ?? defaultTimeoutMs
    this.#options = options
    this.serverHosts = hostsOf(options.endpoints)
    this.hasRole = (options.credentials ?? options.node) !== undefined || world.network.isSecured === true
    this.#window = new CallWindow(world, adapters.reserveShare)
    this.#pool = this.#newPool(options.endpoints, options.group)
    this.#pool.onBusy = (excess) => this.#window.narrow(excess)
    if (renewal !== undefined) this.renewal = renewal
  }

  /** `host:port` of the nodes that are known. */
  get addresses(): readonly string[] {
    return this.#pool.addresses
  }

  /** Connects to a node. Rejects with `unavailable` if none is reachable within the timeout. */
  async connect(options: CallOptions = {}): Promise<void> {
    await this.#read(methods.status, options, () => {}, null)
  }

  /** Reads a key or a range of keys. See {@link Store.range}. */
  async range(request: RangeRequest, options: ReadOptions = {}): Promise<RangeReply> {
    validateRange(request)
    const body = [encodeRangeRequest(request), nodeConsistency(options)]
    // Any node can answer these, so they must not wait behind calls that need a quorum.
    if (readsOwnCopy(options)) return await this.#read(methods.range, options, decodeRangeReply, body)
    let timeoutMs = options.timeoutMs ?? this.#timeoutMs
    if (!this.#window.tryEnter()) {
      const { clock } = this.#world
      timeoutMs =
        (await this.#window.wait(request.key, clock.monotonicMs() + timeoutMs, options)) - clock.monotonicMs()
    }
    try {
      if (this.#isClosed) throw closedError()
      return await this.#call(methods.range, body, undefined, decodeRangeReply, options, { timeoutMs })
    } finally {
      this.#window.leave()
    }
  }

  /** Runs an atomic transaction: `then` if all its conditions hold, and `else` otherwise. */
  override txn(request: TxnRequest, options: TxnOptions = {}): Promise<TxnReply> {
    return options.minRevision === undefined ? super.txn(request, options) : this.#readSince(request, options)
  }

  /** Reads at `minRevision` or later. It tries the leader's replica first, which is too old only if it was deposed. */
  async #readSince(request: TxnRequest, options: TxnOptions): Promise<TxnReply> {
    const minRevision = wholeNumber('minRevision', options.minRevision, 0)
    const { compare = [], then = [], else: otherwise = [] } = request
    const txn = { type: 'txn', compare, then, else: otherwise } as const
    validateMutation(txn)
    if (!isReadOnly(txn) || (options.consistency ?? options.fence) !== undefined)
      return await super.txn(request, options)
    const deadlineMs = this.#world.clock.monotonicMs() + (options.timeoutMs ?? this.#timeoutMs)
    const reply = await this.readSerializable(txn, options)
    if (reply.revision >= minRevision) return reply
    const timeoutMs = Math.max(1, deadlineMs - this.#world.clock.monotonicMs())
    return await super.txn(request, { ...options, timeoutMs })
  }

  /**
   * Runs a transaction beyond the usual limits (see `wide-txn.ts`). Rejects with `incompatible-peer` while a member
   * could not apply it.
   * @internal
   */
  async wideTxn(
    request: TxnRequest,
    numberings: readonly Numbering[] = [],
    options: CallOptions = {},
  ): Promise<TxnReply> {
    const { compare = [], then = [], else: otherwise = [] } = request
    const reply = await this.mutate({ type: 'txn', compare, then, else: otherwise, numberings }, options)
    return unwrapReply(reply, 'txn').reply
  }

  /** Renews a lease for its full TTL. */
  async keepLeaseAlive(lease: LeaseId, options: CallOptions = {}): Promise<LeaseGrant> {
    validateLease(lease)
    return await this.#read(methods.keepLeaseAlive, options, leaseGrantFrom, lease)
  }

  /** Renews several leases. Returns a grant or an error for each, in the same order. */
  async keepLeasesAlive(
    leases: readonly LeaseId[],
    options: CallOptions = {},
  ): Promise<readonly (LeaseGrant | AlthingError)[]> {
    validateRenewals(leases)
    return await this.#read(methods.keepLeaseAlive, options, decodeRenewals, leases)
  }

  /** Lists the active leases. */
  async leases(options: ReadOptions = {}, ids?: readonly LeaseId[]): Promise<readonly LeaseStatus[]> {
    const consistency = nodeConsistency(options)
    return allLeases(
      ({ after = 0, limit = 0 }) =>
        this.#read(methods.leases, options, leasePageFrom, [consistency, after, limit]),
      ids,
    )
  }

  /** Returns a lease's status, or `undefined` if it does not exist. Only the leader reports `remainingMs`. */
  async lease(lease: LeaseId, options: CallOptions = {}): Promise<LeaseStatus | undefined> {
    validateLease(lease)
    const { leases } = await this.#read(methods.leases, options, leasePageFrom, [
      'linearizable',
      lease - 1,
      1,
    ])
    return leases.find((status) => status.lease === lease)
  }

  /** Watches a key or a range of keys for changes. */
  watch(request: WatchRequest): Watch {
    const watch = new ClusterWatch(this.#world, this.#pool, request, () => this.#watches.delete(watch))
    const problem = this.#isClosed ? closedError() : problemOfWatch(request)
    if (problem === undefined) {
      this.#watches.add(watch)
      watch.start()
    } else watch.stream.fail(problem)
    return watch.stream
  }

  /** Opens the log that stores topics. All groups of a cluster share the same topics. */
  openLog(): Promise<Log> {
    return this.#adapters.clusterLog?.(this.#parts()) ?? noAdapter('topics')
  }

  /** Opens the job store that queues use. */
  openJobs(): Promise<JobStore> {
    return this.#adapters.clusterJobs?.(this.#parts(), this, this.#pool) ?? noAdapter('queues')
  }

  /** Opens the blob store. All groups share the same blobs, whose metadata is in the default store. */
  openBlobs(): Promise<Blobs> {
    return this.#adapters.clusterBlobs?.(this.#parts()) ?? noAdapter('blobs')
  }

  /** Opens the admin client for the cluster's sharded stores. */
  openShards(): Promise<ShardAdmin> {
    return this.#adapters.clusterShards?.(this.#parts()) ?? noAdapter('shards')
  }

  /** Opens the link through which a sharded store reaches its shards. */
  openShardLink(): Promise<Link> {
    return this.#adapters.shardLink?.(this.#parts()) ?? noAdapter('shards')
  }

  /** Closes the store, and ends its watches. */
  async close(): Promise<void> {
    if (this.#isClosed) return
    this.#isClosed = true
    for (const watch of this.#watches) watch.stream.fail(closedError())
    this.#window.close(closedError('none'))
    this.#pool.close()
  }

  protected override async readSerializable(txn: TxnMutation, options: CallOptions): Promise<TxnReply> {
    const command = encodeCommand({ ...noSession, ...txn })
    const reply = await this.#read(methods.readTxn, options, replyFrom, [command, 'serializable'])
    return unwrapReply(reply, 'txn').reply
  }

  #parts(): ClientParts {
    return {
      world: this.#world,
      timeoutMs: this.#timeoutMs,
      reserveShare: this.#adapters.reserveShare ?? withoutBlocks,
      openPool: () => this.#openExtraPool(),
      openDefaultStore: () =>
        new ClusterStore(
          this.#world,
          { ...this.#options, endpoints: this.addresses, group: undefined },
          undefined,
          this.#adapters,
        ),
    }
  }

  /** Opens separate connections, so that lease renewals never wait behind their traffic. They close with the store. */
  #openExtraPool(): EndpointPool {
    if (this.#isClosed) throw closedError()
    const pool = this.#newPool(this.addresses, undefined)
    const listener = this.#pool.onClose(() => pool.close())
    pool.onClose(() => this.#pool.offClose(listener))
    return pool
  }

  #newPool(endpoints: readonly string[], group: string | undefined): EndpointPool {
    const { clusterId = '', credentials, node, region } = this.#options
    const pool = new EndpointPool({
      world: this.#world,
      endpoints,
      clusterId,
      greeting: { group, credentials, region },
      node,
    })
    pool.healthSlot = this.control?.healthSlot
    return pool
  }

  async #read<T>(
    method: Method,
    options: ReadOptions,
    decode: (body: unknown) => T,
    body: unknown,
  ): Promise<T> {
    if (this.#isClosed) throw closedError()
    const isLocal = readsOwnCopy(options)
    return this.#call(method, body, undefined, decode, options, { isLocal })
  }

  /** Sends a write in this client's session, once the limit on calls in flight allows it. */
  protected override async mutate(mutation: StoreMutation, options: CallOptions): Promise<StoreReply> {
    validateMutation(mutation)
    if (this.#isClosed) throw closedError('none')
    let deadlineMs = this.#world.clock.monotonicMs() + (options.timeoutMs ?? this.#timeoutMs)
    const slot = this.#window.tryEnter() ? undefined : this.#window.wait(mutation, deadlineMs, options)
    // If the call must wait for a slot or a session, copy the mutation, so the caller cannot change its buffers.
    const unchangingMutation =
      slot === undefined && this.#stamps !== undefined ? mutation : deepCopy(mutation)
    if (slot !== undefined) deadlineMs = await slot
    let stamps = this.#stamps
    try {
      if (this.#isClosed) throw closedError('none')
      stamps ??= await this.#sessionWithin(deadlineMs, options)
      return await this.#mutateInSession(stamps, unchangingMutation, deadlineMs, options)
    } catch (error) {
      if (!isAlthingError(error, 'session-expired')) throw error
      if (this.#stamps === stamps) this.#stamps = undefined
      if (error.outcome !== 'none') throw error
      // The session was evicted while idle. The command was never applied, so it can be sent in a new session.
      stamps = await this.#sessionWithin(deadlineMs, options)
      return await this.#mutateInSession(stamps, unchangingMutation, deadlineMs, options)
    } finally {
      this.#window.leave()
    }
  }

  async #mutateInSession(
    stamps: CommandStamps,
    mutation: StoreMutation,
    deadlineMs: number,
    options: CallOptions,
  ): Promise<StoreReply> {
    const stamp = stamps.take()
    try {
      // Pass the stamp separately, since a copy made by `deepCopy` carries an empty one.
      const command = encodeMutation(mutation, stamp)
      const timeoutMs = deadlineMs - this.#world.clock.monotonicMs()
      return await this.#call(methods.mutate, command, mutation, replyFrom, options, { timeoutMs })
    } finally {
      stamps.settle(stamp)
    }
  }

  /** Waits until the deadline for the client's session. Concurrent callers share one registration. */
  #sessionWithin(deadlineMs: number, options: CallOptions): Promise<CommandStamps> {
    if (this.#stamps !== undefined) return Promise.resolve(this.#stamps)
    // The registration starts before the caller's timer, so it times out first, and a retry starts a fresh one.
    const registration = (this.#registration ??= this.#registerSession().finally(
      () => (this.#registration = undefined),
    ))
    // During a known outage, the caller fails at once, and nothing awaits this promise.
    registration.catch(() => {})
    const timeoutMs = deadlineMs - this.#world.clock.monotonicMs()
    const limits = { timeoutMs, outcome: () => 'none' as const, lastError: () => this.#registrationProblem }
    const health = this.control?.healthSlot?.health
    return withDeadline(this.#world, options, { ...limits, health, isWrite: true }, (settle) => {
      registration.then(settle.resolve, settle.reject)
    })
  }

  /** Registers a session. A failure has the outcome `none`, since no command of the caller has been sent. */
  async #registerSession(): Promise<CommandStamps> {
    // The key is random, so that a retried registration is recognized and no two clients share a session.
    const ownerKey = Buffer.from(this.#world.random.bytes(16)).toString('hex')
    const command = encodeCommand({ type: 'openSession', ownerKey })
    this.#registrationProblem = undefined
    const reply = await callCluster(this.#world, this.#pool, {
      method: methods.mutate,
      body: command,
      isMutation: true,
      decode: replyFrom,
      options: despiteOutage,
      timeoutMs: this.#timeoutMs,
      noticed: (problem) => {
        this.#registrationProblem = problem
      },
    }).catch((error: unknown) => {
      throw withOutcome(asAlthingError(error), 'none')
    })
    this.#stamps = new CommandStamps(unwrapReply(reply, 'openSession').session)
    return this.#stamps
  }

  #call<T>(
    method: Method,
    body: unknown,
    mutation: StoreMutation | undefined,
    decode: (body: unknown) => T,
    options: CallOptions,
    { isLocal = false, timeoutMs = options.timeoutMs ?? this.#timeoutMs },
  ): Promise<T> {
    const isNewWork = (): boolean => mutation === undefined || !this.#window.finishesWork(mutation)
    const { bursts } = this.#window
    const isMutation = mutation !== undefined
    const request = { method, body, isMutation, isNewWork, isLocal, bursts, decode, options, timeoutMs }
    return callCluster(this.#world, this.#pool, request)
  }
}

function deepCopy(mutation: StoreMutation): StoreMutation {
  const bytes = encodeCommand({ ...noSession, ...mutation })
  return decodeClientCommand(bytes) as StoreMutation
}

/** Throws the store's refusal inside the call, so that the call can set its outcome from its earlier attempts. */
function replyFrom(body: unknown): StoreReply {
  const reply = decodeStoreReply(body)
  if (!reply.ok) throw errorFromJson(reply.error)
  return reply
}

function leasePageFrom(body: unknown): LeasePage {
  if (!Array.isArray(body) || body.length !== 2 || typeof body[1] !== 'boolean')
    throw malformed('reply to a request to list leases')
  return { leases: decodeLeaseStatuses(body[0]), more: body[1] }
}

function leaseGrantFrom(body: unknown): LeaseGrant {
  if (!Array.isArray(body) || typeof body[0] !== 'number' || typeof body[1] !== 'number')
    throw malformed('reply to a request for a lease')
  return { lease: body[0], ttlMs: body[1] }
}
