import { BurstTracker } from '../../core/admission/burst-tracker.ts'
import { AlthingError, asAlthingError, type Outcome, withOutcome } from '../../core/contracts/errors.ts'
import type { Log } from '../../core/contracts/log.ts'
import {
  type Broadcast,
  type CallOptions,
  type LeaseGrant,
  type LeaseId,
  type LeaseStatus,
  limitsOf,
  type RangeReply,
  type RangeRequest,
  type ReadOptions,
  readsOwnCopy,
  type RenewalSource,
  type Store,
  type StoreCapabilities,
  type TxnReply,
  type TxnRequest,
  type Watch,
  type WatchRequest,
} from '../../core/contracts/store.ts'
import { settledWithin } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import { isReadOnly, withOwnConditions, type TxnMutation } from '../../core/model/txn.ts'
import type { StoreMutation, StoreReply } from '../../core/model/types.ts'
import {
  validateLease,
  validateMutation,
  validateRange,
  validateRenewals,
} from '../../core/model/validate.ts'
import { closedError, CommandStore } from '../../cluster/store/command-store.ts'
import { defaultTimeoutMs, withDeadline } from '../../cluster/store/deadline.ts'
import { allLeases, pageOfLeases } from '../../cluster/store/lease-pages.ts'
import { ownBatch, ownKeyValue, ownTxnReply } from '../../cluster/store/own-copies.ts'
import { checkRequest } from '../../cluster/store/request-limits.ts'
import type { Watcher } from '../../cluster/store/watch-hub.ts'
import { WatchStream } from '../../cluster/store/watch-stream.ts'
import { problemOfWatch } from '../../cluster/store/watch-validation.ts'
import { StoreCopy, type StoreCopyOptions } from './store-copy.ts'
import type { Abandon } from './log-writer.ts'
import type { SharedLog } from './shared-log.ts'

export interface LogStoreOptions extends Omit<StoreCopyOptions, 'world' | 'log'> {
  /** @internal */
  readonly control?: Store['control']
  /** The guarantees that the store provides. */
  readonly capabilities: StoreCapabilities
  /** Lets a worker thread renew this store's leases. */
  readonly renewal?: RenewalSource
  /** The hosts of the store's servers, if known. */
  readonly serverHosts?: readonly string[] | undefined
  readonly borrowed?: Store['borrowed']
  /** The broadcast channel, which is closed with the store. */
  readonly broadcast?: Broadcast & { close(): void }
  /** Opens the log that stores topics. */
  readonly openLog?: () => Promise<Log>
  /** The timeout for calls that do not set their own, in milliseconds. Default: 5000. */
  readonly timeoutMs?: number
}

/** How long `close` waits for the end of its session to reach the log. */
const endSessionMs = 250

/**
 * A {@link Store} on NATS JetStream. The stream `ALTHING_name` is an ordered log of commands, which each
 * process applies to its own replica. Snapshots in `ALTHING_name_SNAPSHOTS` allow the log to be truncated.
 *
 * A write resolves once the local replica has applied it. A linearizable read first appends an empty message,
 * and waits to receive it. A serializable read uses the replica immediately.
 */
export class NatsStore extends CommandStore implements Store {
  /** The guarantees that the store provides. */
  readonly capabilities: StoreCapabilities
  /** Lets a worker thread renew this store's leases. */
  readonly renewal?: RenewalSource
  /** The hosts of the store's servers, if known. */
  readonly serverHosts?: readonly string[] | undefined
  readonly borrowed?: Store['borrowed']
  /** The channel for broadcasts to the store's clients. */
  readonly broadcast?: Broadcast & { close(): void }
  /** Opens the log that stores topics. */
  readonly openLog?: () => Promise<Log>
  /** The in-process replica that holds the store's data. */
  readonly copy: StoreCopy
  readonly #world: World
  readonly #timeoutMs: number
  readonly #streams = new Set<WatchStream>()
  readonly #bursts: BurstTracker
  #closing: Promise<void> | undefined

  private constructor(world: World, log: SharedLog, options: LogStoreOptions) {
    super({ healthSlot: {}, ...options.control })
    const { capabilities, renewal, broadcast, openLog, timeoutMs = defaultTimeoutMs } = options
    this.capabilities = capabilities
    if (renewal !== undefined) this.renewal = renewal
    this.serverHosts = options.serverHosts
    this.borrowed = options.borrowed
    if (broadcast !== undefined) this.broadcast = broadcast
    if (openLog !== undefined) this.openLog = openLog
    this.#world = world
    this.#timeoutMs = timeoutMs
    this.#bursts = new BurstTracker(world)
    this.copy = new StoreCopy({ ...options, world, log })
    this.copy.onFailed((error) => {
      for (const stream of this.#streams) stream.fail(error)
    })
  }

  /** Opens a store, and resolves once its replica has caught up. The log is closed with the store, or on failure. */
  static async open(world: World, log: SharedLog, options: LogStoreOptions): Promise<NatsStore> {
    const store = new NatsStore(world, log, options)
    try {
      await store.#load()
      return store
    } catch (error) {
      await store.close()
      throw withOutcome(asAlthingError(error), 'none')
    }
  }

  /** Reads a key or a range of keys. See {@link Store.range}. */
  async range(request: RangeRequest, options: ReadOptions = {}): Promise<RangeReply> {
    validateRange(request)
    const reply = await this.#read(options, () => this.copy.model.range(request))
    return { ...reply, kvs: reply.kvs.map(ownKeyValue) }
  }

  /** Runs an atomic transaction: `then` if all its conditions hold, and `else` otherwise. */
  override async txn(request: TxnRequest, options: ReadOptions = {}): Promise<TxnReply> {
    return ownTxnReply(await super.txn(request, options))
  }

  /** Renews a lease for its full TTL. */
  async keepLeaseAlive(lease: LeaseId, options: CallOptions = {}): Promise<LeaseGrant> {
    validateLease(lease)
    const [result] = await this.keepLeasesAlive([lease], options)
    if (result instanceof AlthingError) throw result
    return result as LeaseGrant
  }

  /** Renews several leases. Returns a grant or an error for each, in the same order. */
  async keepLeasesAlive(
    leases: readonly LeaseId[],
    options: CallOptions = {},
  ): Promise<readonly (LeaseGrant | AlthingError)[]> {
    validateRenewals(leases)
    this.#assertOpen('none')
    if (leases.length === 0) return []
    const asked = [...leases]
    return await this.#call(options, (done) => this.copy.renew(asked, done))
  }

  /** Lists the active leases. */
  async leases(options: ReadOptions = {}, ids?: readonly LeaseId[]): Promise<readonly LeaseStatus[]> {
    return await allLeases(
      (request) =>
        this.#read(options, () => {
          const page = pageOfLeases(this.copy.model, request)
          return { ...page, leases: page.leases.map((status) => this.copy.withRemaining(status)) }
        }),
      ids,
    )
  }

  /** Watches a key or a range of keys for changes. */
  watch(request: WatchRequest): Watch {
    let watcher: Watcher | undefined
    let abandon: Abandon | undefined
    const stream = new WatchStream(
      {
        resume: () => watcher?.resume(),
        stop: () => {
          watcher?.close()
          abandon?.()
          this.#streams.delete(stream)
        },
      },
      request.signal,
    )
    const problem =
      this.#closing === undefined ? (problemOfWatch(request) ?? this.copy.failure) : closedError()
    if (problem !== undefined) {
      stream.fail(problem)
      return stream
    }
    this.#streams.add(stream)
    const start = (error?: AlthingError): void => {
      if (stream.isEnded) return
      try {
        if (error !== undefined) throw error
        watcher = this.copy.watches.add(request, { push: (batch) => stream.push(ownBatch(batch)) })
      } catch (cause) {
        stream.fail(asAlthingError(cause))
        return
      }
      // The consumer may have left during the first batch.
      if (stream.isEnded) watcher.close()
    }
    // Catch up even for an older revision, since this replica may not know yet what has been compacted.
    abandon = this.copy.barrier(start)
    return stream
  }

  /** Closes the store, and ends its watches. */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  protected override readSerializable(txn: TxnMutation, options: CallOptions): Promise<TxnReply> {
    return this.#read({ ...options, consistency: 'serializable' }, () => this.copy.model.readTxn(txn))
  }

  protected override async mutate(mutation: StoreMutation, options: CallOptions): Promise<StoreReply> {
    validateMutation(mutation)
    this.#assertOpen('none')
    if (mutation.type === 'txn') {
      const problem = checkRequest(mutation, limitsOf(this.capabilities))
      if (problem !== undefined) throw problem
      if (isReadOnly(mutation)) {
        const own = withOwnConditions(mutation)
        const reply = await this.#read(options, () => this.copy.model.readTxn(own))
        return { ok: true, type: 'txn', reply }
      }
    }
    return await this.#call<StoreReply>(options, (done) => this.copy.mutate(mutation, done))
  }

  /** Waits for the replica to load. A large store takes long, so this fails only after a timeout without progress. */
  async #load(): Promise<void> {
    const started = Promise.withResolvers<AlthingError | undefined>()
    const abandon = this.copy.start(started.resolve)
    for (;;) {
      const before = this.copy.loadProgress
      try {
        return await this.#call<void>(
          {},
          (done) => void started.promise.then((error) => done(error, undefined)),
        )
      } catch (error) {
        if (this.copy.loadProgress > before) continue
        abandon()
        throw error
      }
    }
  }

  async #read<T>(options: ReadOptions, read: () => T): Promise<T> {
    this.#assertOpen()
    if (!readsOwnCopy(options) || options.signal?.aborted === true)
      await this.#call<void>(options, (done) => this.copy.barrier((error) => done(error, undefined)), false)
    return read()
  }

  #call<T>(
    options: CallOptions,
    start: (done: (error: AlthingError | undefined, value: T | undefined) => void) => Abandon | undefined,
    isMutation = true,
  ): Promise<T> {
    let abandon: Abandon | undefined
    const bound = {
      timeoutMs: options.timeoutMs ?? this.#timeoutMs,
      bursts: this.#bursts,
      health: this.control?.healthSlot?.health,
      isWrite: isMutation,
      outcome: () => {
        const outcome = abandon?.() ?? 'none'
        return isMutation ? outcome : undefined
      },
      lastError: () => this.copy.lastError,
    }
    return withDeadline<T>(this.#world, options, bound, (settle) => {
      abandon = start((error, value) => {
        if (error === undefined) settle.resolve(value as T)
        else settle.reject(error)
      })
    })
  }

  #assertOpen(outcome?: Outcome): void {
    if (this.#closing !== undefined) throw closedError(outcome)
    const { failure } = this.copy
    if (failure !== undefined) throw outcome === undefined ? failure : withOutcome(failure, outcome)
  }

  async #close(): Promise<void> {
    for (const stream of this.#streams) stream.fail(closedError())
    this.broadcast?.close()
    await this.#endSession()
    await this.copy.close(closedError())
  }

  /** Closes the session, if that takes almost no time. Calls in flight are given up at once. */
  #endSession(): Promise<void> {
    const ended = new Promise<void>((resolve) => this.copy.endSession(resolve))
    return settledWithin(this.#world, ended, endSessionMs, false)
  }
}
