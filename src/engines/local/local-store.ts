import { LazyPromise } from '../../core/base/lazy-promise.ts'
import { InheritedLeases } from './inherited-leases.ts'
import { reportFailure } from '../../core/contracts/background-failure.ts'
import { BurstTracker } from '../../core/admission/burst-tracker.ts'
import { localCapabilities } from './local-capabilities.ts'
import type { Blobs } from '../../core/contracts/blobs.ts'
import { type AlthingError, isAlthingError, refusal } from '../../core/contracts/errors.ts'
import type { JobStore } from '../../core/contracts/job-store.ts'
import type { Log } from '../../core/contracts/log.ts'
import {
  type CallOptions,
  type LeaseGrant,
  type LeaseId,
  type LeaseStatus,
  nodeConsistency,
  type RangeReply,
  type RangeRequest,
  type ReadOptions,
  type Store,
  type StoreCapabilities,
  type TxnReply,
  type TxnRequest,
  type Watch,
  type WatchRequest,
} from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { decodeCommand, encodeMutation } from '../../core/model/codec.ts'
import type { StoreMutation, StoreReply } from '../../core/model/types.ts'
import { isReadOnly, type TxnMutation } from '../../core/model/txn.ts'
import {
  validateLease,
  validateMutation,
  validateRange,
  validateRenewals,
} from '../../core/model/validate.ts'
import { createMemoryNodeStorage, openNodeStorage } from '../../cluster/storage/node-storage.ts'
import { openCopy } from '../../cluster/replication/replicated-group.ts'
import type { DiskStorageOptions, PartitionOptions } from '../../cluster/storage/storage.ts'
import { closedError, CommandStore } from '../../cluster/store/command-store.ts'
import { defaultTimeoutMs, withDeadline } from '../../cluster/store/deadline.ts'
import { allLeases } from '../../cluster/store/lease-pages.ts'
import { ownBatch, ownKeyValue, ownReads, ownTxnReply } from '../../cluster/store/own-copies.ts'
import { type StoreBounds, withReserve } from '../../cluster/store/store-admission.ts'
import type { Callback } from '../../cluster/store/group-copy.ts'
import { StoreHost } from '../../cluster/store/store-host.ts'
import type { Guests } from './share-store.ts'
import { LocalBroadcast } from './local-broadcast.ts'
import type { Watcher } from '../../cluster/store/watch-hub.ts'
import { WatchStream } from '../../cluster/store/watch-stream.ts'
import type { EngineAdapters, LocalBlobs, LocalLogs } from '../engine-adapters.ts'
import type { GroupObserver } from '../../cluster/replication/group-shell-options.ts'
import { sealKey, sealsIn, withSeal } from '../../core/contracts/seals.ts'

/** Options for a store that is embedded in this process. */
export interface LocalStoreOptions {
  /** The clock, network and disk to run on, such as those from `createNodeWorld`. */
  readonly world: World
  /** The data folder, relative to the world's disk. If omitted, all data is kept in memory only. */
  readonly directory?: string
  /** Takes a snapshot after this many log entries. Default: 100,000, or up to four times that for a large state. */
  readonly snapshotEntries?: number
  /** About how many past revisions to keep for reads and watches. 0 removes this limit. Default: 25,000. */
  readonly keepRevisions?: number
  /** About how long to keep past revisions, in milliseconds. 0 removes this limit. Default: 1 hour. */
  readonly keepMs?: number
  /** The store's quota, and its limits on leases and request sizes. */
  readonly bounds?: Partial<StoreBounds>
  /** The approximate memory for keys, in bytes. More go to disk. Default: 96 MiB, or no limit in the simulator. */
  readonly cacheBytes?: number
  /** Takes a snapshot after this many bytes of log. Default: 64 MiB, or up to four times that for a large state. */
  readonly snapshotBytes?: number
  /** Takes a snapshot once the oldest entry since the last one is this many milliseconds old. Default: 24 hours. */
  readonly snapshotAgeMs?: number
  /** Settings for the write-ahead log and snapshot files. */
  readonly files?: Omit<DiskStorageOptions, 'identity'>
  /** Storage settings for topic partitions. */
  readonly log?: PartitionOptions
  /** Receives the store's replication events, for tracing and invariant checks. */
  readonly observer?: GroupObserver
}

const identity = { clusterId: 'local', nodeId: 1 }
const noSession = { session: 0, sequence: 0, acknowledged: 0 }

/** Implements `openLocalStore`, as a Raft group of one. What `share` starts is closed before the folder is unlocked. */
export async function startLocalStore(
  given: LocalStoreOptions,
  { localLog, localBlobs, localJobs, reserveShare }: EngineAdapters,
  share?: (store: Store) => Promise<Guests | undefined>,
): Promise<LocalStore> {
  const options = withReserve(given, { reserveShare })
  const { world, directory, cacheBytes } = options
  const files = { snapshotSuffix: '.state', ...options.files, identity } as const
  const node =
    directory === undefined ? createMemoryNodeStorage() : await openNodeStorage(world, directory, files)
  let store: LocalStore | undefined
  try {
    const opened = node.groups.get(1) ?? (await node.createGroup(1, { voters: [1] }))
    const ready = Promise.withResolvers<void>()
    const failed = (error: AlthingError): void => {
      ready.reject(isAlthingError(error.cause, 'incompatible-peer') ? error.cause : error)
      store?.fail(error)
      options.observer?.failed?.(error)
    }
    const leaderReady = (): void => {
      ready.resolve()
      options.observer?.leaderReady?.()
    }
    const { snapshotEntries, snapshotBytes, snapshotAgeMs, keepRevisions, keepMs, bounds } = options
    const host = await openCopy(
      opened,
      {
        world,
        raft: { id: 1 },
        keepEntries: 0,
        observer: { ...options.observer, leaderReady, failed },
        snapshotEntries,
        snapshotBytes,
        snapshotAgeMs,
      },
      (start) => StoreHost.open(start, { world, keepRevisions, keepMs, bounds, cacheBytes }),
    )
    const previousTerm = await beginTerm(host, ready.promise)
    const durability = directory === undefined ? 'memory' : 'disk'
    store = new LocalStore(
      world,
      host,
      durability,
      () => node.close(),
      localLog && (() => localLog({ ...options, node, durability, failed })),
      localBlobs && (() => localBlobs(options)),
      localJobs,
    )
    await resumeState(store, directory, previousTerm)
    // Start the topics' partitions, or they would neither apply their retention nor let the write-ahead log be cut.
    if (node.groups.size > 1) await store.openLog()
    store.guests = await share?.(store)
    return store
  } catch (error) {
    await (store ?? node).close()
    throw error
  }
}

/** Starts the group, and resolves with the term of the previous run. */
async function beginTerm({ group }: StoreHost, ready: Promise<void>): Promise<number> {
  const { term } = group.status()
  group.start()
  await ready
  return term
}

async function resumeState(
  store: LocalStore,
  directory: string | undefined,
  previousTerm: number,
): Promise<void> {
  await store.host.finishMoving()
  if (directory !== undefined && store.host.model.leaseCount > 0)
    await store.inheritLeases(directory, previousTerm)
}

/** A {@link Store} that is embedded in this process, as opened by `memory:` and `file:` URLs. */
export class LocalStore extends CommandStore implements Store {
  /** The guarantees that the store provides. */
  readonly capabilities: StoreCapabilities
  /** The channel for broadcasts to the store's clients. */
  readonly broadcast: LocalBroadcast
  /** The in-process replica that holds the store's data. */
  readonly host: StoreHost
  /** Opens the job store that queues use. */
  readonly openJobs?: () => Promise<JobStore>
  /** @internal The other processes that use this store. */
  guests: Guests | undefined
  readonly #world: World
  readonly #release: () => Promise<void>
  readonly #streams = new Set<WatchStream>()
  readonly #topics: LazyPromise<LocalLogs> | undefined
  readonly #blobs: LazyPromise<LocalBlobs> | undefined
  readonly #bursts: BurstTracker
  #inherited: InheritedLeases | undefined
  #draining: Promise<unknown> | undefined
  #closing: Promise<void> | undefined

  /** Use `openLocalStore`, which also opens the storage. */
  constructor(
    world: World,
    host: StoreHost,
    durability: StoreCapabilities['durability'],
    release: () => Promise<void>,
    loadTopics?: () => Promise<LocalLogs>,
    loadBlobs?: () => Promise<LocalBlobs>,
    loadJobs?: EngineAdapters['localJobs'],
  ) {
    super()
    this.#world = world
    this.#bursts = new BurstTracker(world)
    this.host = host
    this.#release = release
    this.#topics = loadTopics && new LazyPromise(loadTopics)
    this.#blobs = loadBlobs && new LazyPromise(loadBlobs)
    if (loadJobs !== undefined) {
      const opener = new LazyPromise(() => loadJobs(this, world))
      this.openJobs = async () => (await opener.get())()
    }
    this.capabilities = localCapabilities(durability)
    this.broadcast = new LocalBroadcast(world, this.capabilities)
  }

  /** Reads a key or a range of keys. See {@link Store.range}. */
  range(request: RangeRequest, options: ReadOptions = {}): Promise<RangeReply> {
    return this.#read<RangeReply>(
      options,
      (done) => this.host.range(request, nodeConsistency(options), done),
      () => validateRange(request),
    ).then((reply) => ({ ...reply, kvs: reply.kvs.map(ownKeyValue) }))
  }

  /** Runs an atomic transaction: `then` if all its conditions hold, and `else` otherwise. */
  override async txn(request: TxnRequest, options: ReadOptions = {}): Promise<TxnReply> {
    return ownTxnReply(await super.txn(request, options))
  }

  /** Renews a lease for its full TTL. */
  keepLeaseAlive(lease: LeaseId, options: CallOptions = {}): Promise<LeaseGrant> {
    const renewal = this.#read<LeaseGrant>(
      options,
      (done) => this.host.keepLeaseAlive(lease, done),
      () => validateLease(lease),
    )
    return this.#inherited?.renewing([lease], renewal) ?? renewal
  }

  /** Renews several leases. Returns a grant or an error for each, in the same order. */
  keepLeasesAlive(
    leases: readonly LeaseId[],
    options: CallOptions = {},
  ): Promise<readonly (LeaseGrant | AlthingError)[]> {
    const renewal = this.#read<readonly (LeaseGrant | AlthingError)[]>(
      options,
      (done) => this.host.keepLeasesAlive(leases, done),
      () => validateRenewals(leases),
    )
    return this.#inherited?.renewing(leases, renewal) ?? renewal
  }

  /** @internal */
  async inheritLeases(directory: string, previousTerm = 0): Promise<void> {
    const terms = { previous: previousTerm, current: this.host.group.status().term }
    this.#inherited = new InheritedLeases(this.#world, directory)
    await this.#inherited
      .endAbandoned(this, [...this.host.model.leaseTtls()], terms)
      .catch((error: unknown) =>
        reportFailure(this.#world, 'could not end the leases of earlier runs', error),
      )
  }

  /** @internal See `Store.extendLease`. */
  extendLease(lease: LeaseId, extraMs: number): boolean {
    return this.host.extendLease(lease, extraMs)
  }

  /** Lists the active leases. */
  leases(options: ReadOptions = {}, ids?: readonly LeaseId[]): Promise<readonly LeaseStatus[]> {
    return allLeases(
      (request) => this.#read(options, (done) => this.host.leases(request, nodeConsistency(options), done)),
      ids,
    )
  }

  /** Watches a key or a range of keys for changes. */
  watch(request: WatchRequest): Watch {
    let watcher: Watcher | undefined
    const stream = new WatchStream(
      {
        resume: () => watcher?.resume(),
        stop: () => {
          watcher?.close()
          this.#streams.delete(stream)
        },
      },
      request.signal,
    )
    if (this.#closing !== undefined) {
      stream.fail(closedError())
      return stream
    }
    this.#streams.add(stream)
    this.host.watch(
      request,
      { push: (batch) => stream.push(ownBatch(batch)) },
      () => stream.isEnded,
      (error, started) => {
        if (error !== undefined) stream.fail(error)
        else if (stream.isEnded) started?.close()
        else watcher = started
      },
    )
    return stream
  }

  /** Opens the log that stores topics. */
  async openLog(): Promise<Log> {
    if (this.#closing !== undefined) throw closedError()
    if (this.#topics === undefined)
      throw refusal('missing-guarantee', 'this store was opened without support for topics')
    const topics = await this.#topics.get()
    await topics.start()
    return withSeal(topics.openLog(), ['append'], sealsIn(this.host.model.get(sealKey)).log)
  }

  /** Opens the blob store. */
  async openBlobs(): Promise<Blobs> {
    if (this.#closing !== undefined) throw closedError()
    if (this.#blobs === undefined)
      throw refusal('missing-guarantee', 'this store was opened without support for blobs')
    const blobs = await (await this.#blobs.get()).openBlobs()
    return withSeal(blobs, ['put', 'beginUpload'], sealsIn(this.host.model.get(sealKey)).blobs)
  }

  /** Ends all watches with `error`, after the underlying node has failed permanently. */
  fail(error: AlthingError): void {
    for (const stream of this.#streams) stream.fail(error)
  }

  /** Closes the store, and ends its watches. */
  close(): Promise<void> {
    const close = (): Promise<void> => (this.#closing ??= this.#close())
    this.#draining ??= this.guests?.drain()
    return this.#draining?.then(close) ?? close()
  }

  async #close(): Promise<void> {
    for (const stream of this.#streams) stream.fail(closedError())
    this.broadcast.close()
    this.host.close()
    await this.#topics?.ifLoaded((topics) => topics.close())
    await this.#blobs?.ifLoaded((folder) => folder.close())
    await this.guests?.close()
    await this.#release()
  }

  protected override readSerializable(txn: TxnMutation, options: CallOptions): Promise<TxnReply> {
    return this.#read(options, (done) => this.host.readTxn(txn, 'serializable', done))
  }

  protected override async mutate(mutation: StoreMutation, options: CallOptions): Promise<StoreReply> {
    validateMutation(mutation)
    if (this.#closing !== undefined) throw closedError('none')
    const bound = {
      timeoutMs: options.timeoutMs ?? defaultTimeoutMs,
      bursts: this.#bursts,
      outcome: () => 'unknown' as const,
    }
    return withDeadline<StoreReply>(this.#world, options, bound, (settle) => {
      const done: Callback<StoreReply> = (error, reply) => {
        if (reply === undefined) settle.reject(error)
        else settle.resolve(reply)
      }
      if (mutation.type === 'txn' && isReadOnly(mutation))
        return this.host.readInstead(ownReads(mutation), done)
      // Encode now, so that the caller may reuse its buffers as soon as the call returns.
      const data = encodeMutation(mutation, noSession)
      this.host.mutate(data, decodeCommand(data, this.host.valuesAre), done)
    })
  }

  async #read<T>(
    options: CallOptions,
    start: (done: Callback<T>) => void,
    validate?: () => void,
  ): Promise<T> {
    validate?.()
    if (this.#closing !== undefined) throw closedError()
    const bound = {
      timeoutMs: options.timeoutMs ?? defaultTimeoutMs,
      bursts: this.#bursts,
      outcome: () => undefined,
    }
    return withDeadline<T>(this.#world, options, bound, (settle) => {
      start((error, value) => {
        if (error === undefined) settle.resolve(value as T)
        else settle.reject(error)
      })
    })
  }
}
