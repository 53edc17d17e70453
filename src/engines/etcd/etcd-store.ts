import { hostsOf } from '../../core/contracts/address.ts'
import { type AlthingError, invalidArgument, isAlthingError } from '../../core/contracts/errors.ts'
import {
  type CallOptions,
  type LeaseGrant,
  type LeaseId,
  type LeaseStatus,
  limitsOf,
  type Operation,
  type RangeReply,
  type RangeRequest,
  type ReadOptions,
  readsOwnCopy,
  type RenewalSource,
  type Store,
  type StoreCapabilities,
  type TxnReply,
  type Watch,
  type WatchRequest,
} from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { isReadOnly, type TxnMutation } from '../../core/model/txn.ts'
import type { StoreMutation, StoreReply } from '../../core/model/types.ts'
import { fewLeases, validateMutation, validateRange, validateRenewals } from '../../core/model/validate.ts'
import { closedError, CommandStore } from '../../cluster/store/command-store.ts'
import { checkRequest } from '../../cluster/store/request-limits.ts'
import { problemOfWatch } from '../../cluster/store/watch-validation.ts'
import type { EtcdUser } from './authentication.ts'
import { EtcdCalls, unary } from './calls.ts'
import { Endpoints, type EtcdTls } from './endpoints.ts'
import { etcdCapabilities, etcdCapabilitiesOf } from './etcd-capabilities.ts'
import { EtcdLeases } from './etcd-leases.ts'
import { EtcdWatch } from './etcd-watch.ts'
import { type GrpcLibrary, loadGrpc } from './grpc-library.ts'
import { meet } from './meet.ts'
import { type EtcdTxnResponse, methods } from './messages.ts'
import { type OlderRead, OlderReads, statesRevision, writesAndReadsOlder } from './older-reads.ts'
import { RangeReader } from './range-reader.ts'
import { renewalEntry } from './renewal-thread.ts'
import { leavesLeasesToSuccessor, type ServerVersion } from './server-version.ts'
import { etcdTxnRequest, revisionOf, txnReplyOf } from './txn-plan.ts'

/** Options for {@link openEtcdStore}. */
export interface EtcdStoreOptions {
  /** `host:port` of one or more members. */
  readonly endpoints: readonly string[]
  /** TLS settings. Default: unencrypted connections. */
  readonly tls?: EtcdTls
  /** The credentials to use if etcd has authentication enabled. */
  readonly user?: EtcdUser
  /** The timeout for calls that do not set their own, in milliseconds. Default: 5000. */
  readonly timeoutMs?: number
}

/**
 * Opens a store on etcd 3.4 or later, through its v3 API. The server's version determines the guarantees.
 * @throws `not-found` if `@grpc/grpc-js` is not installed, `invalid-argument`, or like {@link EtcdStore.connect}.
 */
export async function openEtcdStore(world: World, options: EtcdStoreOptions): Promise<EtcdStore> {
  if (options.endpoints.length === 0)
    throw invalidArgument('endpoints', options.endpoints, 'one or more addresses of the form host:port')
  const store = new EtcdStore(world, await loadGrpc(), options)
  try {
    await store.connect()
    return store
  } catch (error) {
    await store.close()
    throw error
  }
}

/** A {@link Store} on etcd. `docs/engines/etcd.md` lists how it differs from the built-in engines. */
export class EtcdStore extends CommandStore implements Store {
  readonly hasRole: boolean
  /** The hosts of the store's servers, if known. */
  readonly serverHosts: readonly string[] | undefined
  /** Lets a worker thread renew this store's leases. */
  readonly renewal: RenewalSource
  #capabilities = etcdCapabilities
  readonly #world: World
  readonly #endpoints: Endpoints
  readonly #calls: EtcdCalls
  readonly #reader: RangeReader
  readonly #leases: EtcdLeases
  readonly #olderReads: OlderReads
  readonly #watches = new Set<EtcdWatch>()
  #isClosed = false

  constructor(world: World, grpc: GrpcLibrary, options: EtcdStoreOptions) {
    super({ skipTo: undefined, healthSlot: {} })
    const { endpoints, tls, user } = options
    this.#world = world
    this.serverHosts = hostsOf(endpoints)
    this.hasRole = (user ?? tls) !== undefined
    this.#endpoints = new Endpoints(world, grpc, endpoints, tls)
    this.#calls = new EtcdCalls(world, this.#endpoints, options)
    this.#calls.healthSlot = this.control?.healthSlot
    this.#reader = new RangeReader(this.#calls)
    this.#leases = new EtcdLeases(world, this.#calls)
    this.#olderReads = new OlderReads(this.#calls, this.#reader)
    const engine = { endpoints: [...endpoints], tls, user }
    this.renewal = { entry: renewalEntry, engine }
  }

  /** The store's guarantees. They are conservative until {@link connect} has read the server's version. */
  get capabilities(): StoreCapabilities {
    return this.#capabilities
  }

  /** Connects and checks the version. Throws `unavailable`, `timeout`, `incompatible-peer` or `unauthenticated`. */
  async connect(options: CallOptions = {}): Promise<void> {
    const { version } = await this.#calls.read(meet, options, false)
    const members = leavesLeasesToSuccessor(version) ? 0 : await this.#memberCount(options)
    this.#capabilities = etcdCapabilitiesOf(version, members)
  }

  /** Returns the etcd version and the number of members, for `althing doctor`. */
  static async describe(store: EtcdStore): Promise<{ version: ServerVersion; members: number }> {
    const { version } = await store.#calls.read(meet, {})
    return { version, members: await store.#memberCount({}) }
  }

  /** Reads a key or a range of keys. See {@link Store.range}. */
  async range(request: RangeRequest, options: ReadOptions = {}): Promise<RangeReply> {
    validateRange(request)
    this.#assertOpen()
    return await this.#reader.range(request, options)
  }

  /** Renews a lease for its full TTL. */
  async keepLeaseAlive(lease: LeaseId, options: CallOptions = {}): Promise<LeaseGrant> {
    validateRenewals([lease])
    this.#assertOpen()
    return await this.#leases.keepAlive(lease, options)
  }

  /** Renews several leases. Returns a grant or an error for each, in the same order. */
  async keepLeasesAlive(
    leases: readonly LeaseId[],
    options: CallOptions = {},
  ): Promise<readonly (LeaseGrant | AlthingError)[]> {
    validateRenewals(leases)
    this.#assertOpen()
    return await this.#leases.keepManyAlive(leases, options)
  }

  /** Lists the active leases. */
  async leases(options: ReadOptions = {}, ids?: readonly LeaseId[]): Promise<readonly LeaseStatus[]> {
    this.#assertOpen()
    return await this.#leases.list(options, fewLeases(ids))
  }

  /** Watches a key or a range of keys for changes. */
  watch(request: WatchRequest): Watch {
    const parts = { endpoints: this.#endpoints, calls: this.#calls, reader: this.#reader }
    const watch: EtcdWatch = new EtcdWatch(this.#world, parts, request, () => this.#watches.delete(watch))
    const problem = this.#isClosed ? closedError() : problemOfWatch(request)
    if (problem === undefined) {
      this.#watches.add(watch)
      watch.start()
    } else watch.stream.fail(problem)
    return watch.stream
  }

  /** Closes the store, and ends its watches. */
  async close(): Promise<void> {
    if (this.#isClosed) return
    this.#isClosed = true
    for (const watch of this.#watches) watch.stream.fail(closedError())
    this.#calls.close()
    this.#endpoints.close()
  }

  protected override async mutate(mutation: StoreMutation, options: CallOptions): Promise<StoreReply> {
    validateMutation(mutation)
    if (this.#isClosed) throw closedError('none')
    switch (mutation.type) {
      case 'txn': {
        const problem = checkRequest(mutation, limitsOf(etcdCapabilities))
        if (problem !== undefined) throw problem
        return { ok: true, type: 'txn', reply: await this.#txn(mutation, options) }
      }
      case 'grantLease': {
        const grant = await this.#leases.grant(mutation.ttlMs, options)
        return { ok: true, type: 'grantLease', ...grant }
      }
      case 'revokeLease':
        return { ok: true, type: 'revokeLease', ...(await this.#leases.revoke(mutation.lease, options)) }
      case 'compact':
        return { ok: true, type: 'compact', compactRevision: await this.#compact(mutation.revision, options) }
      case 'closeSession':
        throw invalidArgument('type', mutation.type, 'a mutation type that etcd supports')
    }
  }

  protected override readSerializable(txn: TxnMutation, options: CallOptions): Promise<TxnReply> {
    return this.#txn(txn, { ...options, consistency: 'serializable' })
  }

  async #txn(txn: TxnMutation, options: ReadOptions): Promise<TxnReply> {
    const isSerializable = readsOwnCopy(options)
    const put = isSerializable ? undefined : lonePut(txn)
    if (put !== undefined) return await this.#put(put, options)
    if (writesAndReadsOlder(txn)) {
      const remaining = this.#calls.sharing(options)
      return await this.#olderReads.txn(txn, remaining, (plain) => this.#sendTxn(plain, remaining()))
    }
    try {
      return txnReplyOf(txn, await this.#sendTxn(txn, options))
    } catch (error) {
      throw await this.#reader.explained(error, oldestRead(txn), options)
    }
  }

  async #sendTxn(txn: TxnMutation, options: ReadOptions): Promise<EtcdTxnResponse> {
    const isSerializable = readsOwnCopy(options)
    return await this.#calls.make({
      repetition: isReadOnly(txn) ? 'repeatable' : 'once',
      needsLeader: !isSerializable,
      options,
      attempt: unary(methods.txn, etcdTxnRequest(txn, isSerializable)),
    })
  }

  /** Sends the most common transaction as a plain put, which costs etcd less. */
  async #put(put: Put, options: CallOptions): Promise<TxnReply> {
    const { key, value, lease = 0, previous = false } = put
    const request = {
      key,
      value,
      ...(lease === 0 ? {} : { lease: lease as number }),
      ...(previous ? { prevKv: true } : {}),
    }
    const attempt = unary(methods.put, request)
    const response = await this.#calls.make({ repetition: 'once', options, attempt })
    const { prevKv } = response
    return {
      revision: revisionOf(response),
      succeeded: true,
      replies: [previous && prevKv !== undefined ? { op: 'put', previous: prevKv } : { op: 'put' }],
    }
  }

  /** Compacts the history. If it was already compacted further, returns how far. */
  async #compact(revision: number, options: CallOptions): Promise<number> {
    try {
      const attempt = unary(methods.compact, { revision })
      await this.#calls.make({ repetition: 'repeatable', options, attempt })
      return revision
    } catch (error) {
      if (!isAlthingError(error, 'compacted')) throw error
      return await this.#reader.oldestRevision(revision - 1, '', options)
    }
  }

  /** Returns 0 if this user may not list the members. */
  async #memberCount(options: CallOptions): Promise<number> {
    try {
      const { members } = await this.#calls.read(unary(methods.memberList, {}), options, false)
      return members.length
    } catch (error) {
      if (isAlthingError(error, 'permission-denied')) return 0
      throw error
    }
  }

  #assertOpen(): void {
    if (this.#isClosed) throw closedError()
  }
}

type Put = Extract<Operation, { op: 'put' }>

function lonePut({ compare, then, else: otherwise }: TxnMutation): Put | undefined {
  const [only] = then
  if (then.length !== 1 || compare.length > 0 || otherwise.length > 0) return undefined
  return only?.op === 'put' && only.lease !== 'keep' ? only : undefined
}

/** Returns the transaction's read at the oldest explicit revision. */
function oldestRead({ then, else: otherwise }: TxnMutation): OlderRead | undefined {
  return [...then, ...otherwise].filter(statesRevision).toSorted((a, b) => a.revision - b.revision)[0]
}
