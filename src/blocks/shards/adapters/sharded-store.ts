import { EntryGate } from '../../../core/admission/entry-gate.ts'
import type { ByteString } from '../../../core/base/bytes.ts'
import {
  type AlthingError,
  asAlthingError,
  invalidArgument,
  isAlthingError,
  withOutcome,
} from '../../../core/contracts/errors.ts'
import type { Blobs } from '../../../core/contracts/blobs.ts'
import { writeTxn } from '../../../core/contracts/fenced-txn.ts'
import type { Log } from '../../../core/contracts/log.ts'
import type { ShardAdmin } from '../../../core/contracts/shards.ts'
import {
  type CallOptions,
  type GrantLeaseRequest,
  type LeaseGrant,
  type LeaseId,
  type LeaseStatus,
  type Operation,
  type OperationReply,
  type RangeReply,
  type RangeRequest,
  type ReadOptions,
  type RenewalSource,
  type Store,
  type StoreCapabilities,
  type TxnReply,
  type TxnRequest,
  type Watch,
  type WatchRequest,
  type WriteOptions,
} from '../../../core/contracts/store.ts'
import { untilAborted } from '../../../core/contracts/waiting.ts'
import type { World } from '../../../core/contracts/world.ts'
import { clusterCapabilities } from '../../../cluster/client/cluster-capabilities.ts'
import type { ClusterStore } from '../../../engines/cluster/cluster-store.ts'
import { closedError } from '../../../cluster/store/command-store.ts'
import { problemOfWatch } from '../../../cluster/store/watch-validation.ts'
import { hindranceOf } from '../model/hindrance.ts'
import { readsThePast } from '../model/shard-model.ts'
import { type ShardRequest, txnOf } from '../model/shard-requests.ts'
import { clientMutation, clientRange } from '../../../core/model/system-keys.ts'
import { isReadOnly, type TxnMutation } from '../../../core/model/txn.ts'
import { validateMutation, validateRange } from '../../../core/model/validate.ts'
import { checkReadOptions } from '../read-options.ts'
import { divide } from './divided-txn.ts'
import { ShardCommands } from './shard-commands.ts'
import type { ShardRouter } from './shard-router.ts'
import { ShardTxns } from './shard-txns.ts'
import { ShardedWatch } from './sharded-watch.ts'
import { TimedCall } from './timed-call.ts'

/** Lease expiry is coarser than in a single store, since each shard deletes a lease's keys separately. */
export const shardedCapabilities: StoreCapabilities = {
  ...clusterCapabilities,
  leaseExpiryResolutionMs: 300,
  sharded: true,
}

/**
 * A gate limits concurrent listings of one set of shards. Splits create new sets, so gates are dropped at this count.
 */
const maxGates = 1_000
/** A listing (a range read) locks its range on each shard. Thousands at once would hold the locks until they expire. */
const maxListings = 512

/** A {@link Store} over shards whose writes are ordered. Leases live in the cluster's default store. */
export class ShardedStore implements Store {
  readonly capabilities = shardedCapabilities
  readonly hasRole: boolean
  readonly serverHosts: readonly string[] | undefined
  readonly renewal: RenewalSource | undefined
  /** @internal The next write moves its shard's clock past all that this client has seen. */
  readonly control: Store['control'] = { skipTo: async (revision) => this.#txns.saw(revision) }
  readonly #world: World
  readonly #router: ShardRouter
  readonly #defaultStore: ClusterStore
  readonly #commands: ShardCommands
  readonly #txns: ShardTxns
  readonly #watches = new Set<ShardedWatch>()
  /** Limits concurrent listings for each set of shards, so that a shard that is down delays no others. */
  readonly #listingGates = new Map<string, EntryGate>()

  constructor(world: World, router: ShardRouter, defaultStore: ClusterStore) {
    this.#world = world
    this.#router = router
    this.#defaultStore = defaultStore
    this.renewal = defaultStore.renewal
    this.serverHosts = defaultStore.serverHosts
    this.hasRole = defaultStore.hasRole
    this.#commands = new ShardCommands(router.link, world.random)
    this.#txns = new ShardTxns(router, this.#commands)
  }

  /** The known nodes, as `host:port`. */
  get addresses(): readonly string[] {
    return this.#defaultStore.addresses
  }

  async range(request: RangeRequest, options: ReadOptions = {}): Promise<RangeReply> {
    validateRange(request)
    const txn = rangeTxn(clientRange(request))
    const call = this.#begin(options, 'read')
    let reply: TxnReply
    if (request.revision !== undefined) reply = await this.#txns.readAt(txn, request.revision, call)
    else if (request.end !== undefined && options.timeoutMs === undefined)
      reply = await this.#list(txn, options)
    else reply = await this.#txns.run(txn, options, call)
    const { kvs, count, more } = reply.replies[0] as Extract<OperationReply, { op: 'range' }>
    return { revision: reply.revision, kvs, count, more }
  }

  async txn(request: TxnRequest, options: ReadOptions & WriteOptions = {}): Promise<TxnReply> {
    if (options.fence !== undefined) return await writeTxn(this, request, options)
    const { compare = [], then = [], else: otherwise = [] } = request
    const given = { type: 'txn', compare, then, else: otherwise } as const
    validateMutation(given)
    const txn = ownCopy(clientMutation(given))
    const call = this.#begin(options, isReadOnly(txn) ? 'read' : 'write')
    if (txn.then.some(readsThePast) || txn.else.some(readsThePast))
      return await this.#withPastReads(txn, options, call)
    return await this.#txns.run(txn, options, call)
  }

  grantLease(request: GrantLeaseRequest, options?: CallOptions): Promise<LeaseGrant> {
    return this.#defaultStore.grantLease(request, options)
  }

  keepLeaseAlive(lease: LeaseId, options?: CallOptions): Promise<LeaseGrant> {
    return this.#defaultStore.keepLeaseAlive(lease, options)
  }

  keepLeasesAlive(
    leases: readonly LeaseId[],
    options?: CallOptions,
  ): Promise<readonly (LeaseGrant | AlthingError)[]> {
    return this.#defaultStore.keepLeasesAlive(leases, options)
  }

  async revokeLease(lease: LeaseId, options: CallOptions = {}): Promise<{ readonly revision: number }> {
    const call = this.#begin(options, 'write')
    await this.#defaultStore.revokeLease(lease, call.options)
    try {
      const clocks = await this.#askAll({ type: 'endLeases', leases: [lease], after: this.#txns.seen }, call)
      return { revision: this.#txns.saw(Math.max(...(clocks as number[]))) }
    } catch (error) {
      throw withOutcome(asAlthingError(error), 'unknown')
    }
  }

  async leases(options: ReadOptions = {}): Promise<readonly LeaseStatus[]> {
    const call = this.#begin(options, 'read')
    const statuses = await this.#defaultStore.leases({ ...options, ...call.options })
    const keysByLease = new Map<LeaseId, ByteString[]>()
    for (const answer of await this.#askAll({ type: 'leaseKeys' }, call))
      for (const [lease, keys] of answer as [LeaseId, ByteString[]][])
        keysByLease.set(lease, [...(keysByLease.get(lease) ?? []), ...keys])
    return statuses.map(({ lease, ttlMs, remainingMs }) => ({
      lease,
      ttlMs,
      keys: keysByLease.get(lease)?.sort() ?? [],
      ...(remainingMs !== undefined && { remainingMs }),
    }))
  }

  async compact(revision: number, options: CallOptions = {}): Promise<{ readonly compactRevision: number }> {
    validateMutation({ type: 'compact', revision })
    const call = this.#begin(options, 'write')
    await this.#txns.assertReached(revision, call)
    const floors = await this.#askAll({ type: 'compact', revision }, call)
    return { compactRevision: Math.max(...(floors as number[])) }
  }

  watch(request: WatchRequest): Watch {
    let problem = this.#router.link.isClosed ? closedError() : problemOfWatch(request)
    let visible = request
    try {
      if (problem === undefined) visible = clientRange(request)
    } catch (error) {
      problem = asAlthingError(error)
    }
    const watch: ShardedWatch = new ShardedWatch(
      {
        world: this.#world,
        router: this.#router,
        commands: this.#commands,
        range: (range, signal) => this.range(range, { signal }),
        saw: (revision) => this.#txns.saw(revision),
        ended: () => this.#watches.delete(watch),
      },
      visible,
    )
    this.#watches.add(watch)
    if (problem === undefined) watch.start()
    else watch.stream.fail(problem)
    return watch.stream
  }

  openLog(): Promise<Log> {
    return this.#defaultStore.openLog()
  }

  openBlobs(): Promise<Blobs> {
    return this.#defaultStore.openBlobs()
  }

  openShards(): Promise<ShardAdmin> {
    return this.#defaultStore.openShards()
  }

  close(): Promise<void> {
    for (const watch of this.#watches) watch.stream.fail(closedError())
    return this.#defaultStore.close()
  }

  /** Validates a call's options, and starts its timeout. */
  #begin(options: ReadOptions, kind: 'read' | 'write'): TimedCall {
    const onlyReads = kind === 'read'
    checkReadOptions(options, onlyReads)
    if (options.quorum !== undefined)
      throw invalidArgument(
        'quorum',
        options.quorum,
        `left out: the store's replication is ${this.#router.settings.replication}`,
      )
    if (this.#router.link.isClosed) throw closedError(onlyReads ? undefined : 'none')
    return new TimedCall(this.#world, options, this.#router.link.timeoutMs, this.#router.link.bursts)
  }

  /** Reads a range through its shards' gate. The timeout starts when the listing gets its turn. */
  #list(txn: TxnMutation, options: ReadOptions): Promise<TxnReply> {
    const run = (): Promise<TxnReply> => this.#txns.run(txn, options, this.#begin(options, 'read'))
    const shards = divide(this.#router.finder, txn).map(({ shard }) => shard.id)
    if (shards.length === 1) return run()
    const name = `${options.consistency} ${shards.join()}`
    const gate = this.#listingGates.get(name) ?? new EntryGate(maxListings)
    if (this.#listingGates.size > maxGates) this.#listingGates.clear()
    this.#listingGates.set(name, gate)
    const listed = gate.pass(this.#world.clock, options.signal, async (served) => {
      const reply = await run()
      served()
      return reply
    })
    return untilAborted(listed, options.signal)
  }

  // Runs a transaction that reads earlier revisions. These cannot change, so they are read first, for both branches.
  async #withPastReads(txn: TxnMutation, options: ReadOptions, call: TimedCall): Promise<TxnReply> {
    const past = new Map<Operation, OperationReply>()
    for (const operation of [...txn.then, ...txn.else]) {
      if (operation.op !== 'range' || operation.revision === undefined) continue
      const { replies } = await this.#txns.readAt(rangeTxn(operation), operation.revision, call)
      past.set(operation, replies[0] as OperationReply)
    }
    const present = (branch: readonly Operation[]): Operation[] => branch.filter((each) => !past.has(each))
    const reply = await this.#txns.run(
      { ...txn, then: present(txn.then), else: present(txn.else) },
      options,
      call,
    )
    const presentReplies = reply.replies.values()
    const branch = reply.succeeded ? txn.then : txn.else
    return {
      ...reply,
      replies: branch.map((each) => past.get(each) ?? (presentReplies.next().value as OperationReply)),
    }
  }

  /** Sends a request to every shard. A lease request is repeated if keys moved between shards meanwhile. */
  async #askAll(request: ShardRequest, call: TimedCall): Promise<unknown[]> {
    await call.join(this.#router.catchUp(call.options))
    const ask = async (shard: number): Promise<unknown[]> => {
      try {
        return [await this.#commands.ask(shard, request, call.queuedOptions)]
      } catch (error) {
        if (isAlthingError(error, 'not-found')) return []
        if (hindranceOf(error) !== 'locked') throw error
        await call.pause(error as AlthingError)
        return await ask(shard)
      }
    }
    for (;;) {
      const { shards, handovers } = this.#router.map
      const answers = await Promise.all(shards.map(({ id }) => ask(id)))
      if (request.type === 'compact') return answers.flat()
      await call.join(this.#router.catchUp(call.options))
      if (this.#router.map.handovers === handovers) return answers.flat()
    }
  }
}

function rangeTxn({ key, end, limit, order, keysOnly, countOnly, revision }: RangeRequest): TxnMutation {
  return txnOf({ op: 'range', key, end, limit, order, keysOnly, countOnly, revision })
}

/** Copies a validated transaction, since the caller may change its objects before they are sent. */
function ownCopy({ compare, then, else: otherwise }: TxnMutation): TxnMutation {
  const copy = <Item extends object>(item: Item): Item =>
    'value' in item && item.value instanceof Uint8Array
      ? { ...item, value: Buffer.from(item.value) }
      : { ...item }
  return { type: 'txn', compare: compare.map(copy), then: then.map(copy), else: otherwise.map(copy) }
}
