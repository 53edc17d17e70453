import type { ByteString } from '../../core/base/bytes.ts'
import { AlthingError, asAlthingError, withOutcome, refusal } from '../../core/contracts/errors.ts'
import { isStoreFull } from '../../core/contracts/store-reserve.ts'
import type { Blobs } from '../../core/contracts/blobs.ts'
import type { JobStore } from '../../core/contracts/job-store.ts'
import type { Log } from '../../core/contracts/log.ts'
import {
  type CallOptions,
  type KeyRange,
  type LeaseGrant,
  type LeaseId,
  type LeaseStatus,
  limitsOf,
  type RangeReply,
  type RangeRequest,
  type ReadOptions,
  type RenewalSource,
  type Store,
  type StoreCapabilities,
  type TxnReply,
  type Watch,
  type WatchRequest,
} from '../../core/contracts/store.ts'
import { isReadOnly, withOwnConditions, type TxnMutation } from '../../core/model/txn.ts'
import type { StoreMutation, StoreReply } from '../../core/model/types.ts'
import { fewLeases, validateMutation, validateRange, withinLimit } from '../../core/model/validate.ts'
import { closedError, CommandStore } from '../../cluster/store/command-store.ts'
import type { HistoryBounds } from '../../cluster/store/history-policy.ts'
import { checkRequest } from '../../cluster/store/request-limits.ts'
import { BatchQueue } from './batch-queue.ts'
import type { Calls } from './calls.ts'
import type { ChangeNotices } from './change-notices.ts'
import { HistoryLine } from './history-line.ts'
import { LeaseCalls } from './lease-calls.ts'
import type { ServerCommands, ServerConnection, ServerMutation } from './server.ts'
import { ServerBroadcast } from './server-broadcast.ts'
import { Upkeep } from './upkeep.ts'
import { WatchFeed } from './watch-feed.ts'
import { detached } from '../../core/base/async-context.ts'

type Offers = 'renewal' | 'serverHosts' | 'borrowed' | 'openLog' | 'openBlobs' | 'openJobs' | 'control'

export interface PollingStoreOptions<Call, Answer, Command, Reply> extends Pick<Store, Offers> {
  readonly calls: Calls<Call, Answer>
  readonly connection: ServerConnection<Call, Answer>
  readonly commands: ServerCommands<Call, Answer, Command, Reply>
  /** Without this, the client is notified of every change. */
  readonly notices?: ChangeNotices | undefined
  /** Without this, renewals use `calls` too. */
  readonly leases?: LeaseCalls
  readonly capabilities: StoreCapabilities
  readonly history: HistoryBounds
  /** The name of the server's history; see `HistoryPage.epoch`. */
  readonly epoch?: string
  /** See `Broadcast.scope`. */
  readonly broadcastScope?: string
  readonly plainKeys?: ((store: Store) => Store['plainKeys']) | undefined
}

const dropHistoryEveryMs = 2_000

/** A store that can renew several leases in one call. */
export type RenewingStore = Store & Required<Pick<Store, 'keepLeasesAlive'>>

/**
 * A {@link Store} on PostgreSQL or Redis. The server applies each transaction (see `server.ts`). This class adds the
 * batching of calls, watches that poll the history, and the expiry of leases.
 */
export class PollingStore<Call, Answer, Command, Reply> extends CommandStore implements Store {
  readonly capabilities: StoreCapabilities
  readonly renewal?: RenewalSource
  readonly serverHosts?: readonly string[] | undefined
  readonly borrowed?: Store['borrowed']
  readonly openLog?: () => Promise<Log>
  readonly openBlobs?: () => Promise<Blobs>
  readonly openJobs?: () => Promise<JobStore>
  readonly incarnation = this.control?.incarnation?.bind(this.control)
  readonly plainKeys?: Store['plainKeys']
  readonly broadcast: ServerBroadcast<Call, Answer>
  readonly #calls: Calls<Call, Answer>
  readonly #connection: ServerConnection<Call, Answer>
  readonly #commands: ServerCommands<Call, Answer, Command, Reply>
  readonly #seenHistory: HistoryLine
  readonly #writes: BatchQueue<Command, Reply, Call, Answer>
  readonly #gets: BatchQueue<ByteString, RangeReply, Call, Answer>
  readonly #leases: LeaseCalls
  readonly #feed: WatchFeed
  readonly #upkeep: Upkeep
  #dropHistoryAtMs: number
  #closing: Promise<void> | undefined

  constructor(options: PollingStoreOptions<Call, Answer, Command, Reply>) {
    super({ ...options.control, healthSlot: options.connection })
    const {
      calls,
      connection,
      commands,
      notices,
      capabilities,
      history,
      epoch = '',
      renewal,
      openLog,
    } = options
    this.capabilities = capabilities
    if (renewal !== undefined) this.renewal = renewal
    this.serverHosts = options.serverHosts
    this.borrowed = options.borrowed
    if (openLog !== undefined) this.openLog = openLog
    if (options.openBlobs !== undefined) this.openBlobs = options.openBlobs
    if (options.openJobs !== undefined) this.openJobs = options.openJobs
    this.#calls = calls
    this.#connection = connection
    this.#commands = commands
    this.#seenHistory = new HistoryLine(epoch)
    // One batch at a time: the server would serialize writes anyway, and remembers only the last batch's number.
    this.#writes = new BatchQueue(calls, commands.writes, { isMutation: true, maxSent: 1 })
    this.#gets = new BatchQueue(calls, commands.gets, { isMutation: false, maxSent: 2 })
    this.#leases = options.leases ?? new LeaseCalls(calls, commands)
    this.#feed = new WatchFeed({ calls, connection, commands, notices, seenHistory: this.#seenHistory })
    const { broadcasts } = commands
    const scope = options.broadcastScope
    this.broadcast = new ServerBroadcast({ calls, connection, broadcasts, capabilities, scope })
    this.#dropHistoryAtMs = history.keepRevisions === 0 && history.keepMs === 0 ? Infinity : -Infinity
    this.#upkeep = new Upkeep(calls, commands, history)
    if (calls.world.isServerless === true) this.#upkeep.runOnlyWhile(() => this.#feed.isWatching)
    else this.#upkeep.start()
    this.plainKeys = options.plainKeys?.(this)
  }

  async range(request: RangeRequest, options: ReadOptions = {}): Promise<RangeReply> {
    validateRange(request)
    const tooLong = this.#tooLong(request, 'range')
    if (tooLong !== undefined) throw tooLong
    const sweep = this.#upkeep.catchUp(options)
    if (sweep !== undefined) await sweep
    const reply = isGet(request)
      ? await this.#gets.submit(request.key, options)
      : await this.#calls.repeat(options, (attempt) => this.#commands.range(request, attempt))
    this.#seenHistory.see(reply.revision)
    return reply
  }

  keepLeaseAlive(lease: LeaseId, options: CallOptions = {}): Promise<LeaseGrant> {
    return this.#leases.keepLeaseAlive(lease, options)
  }

  keepLeasesAlive(
    leases: readonly LeaseId[],
    options: CallOptions = {},
  ): Promise<readonly (LeaseGrant | AlthingError)[]> {
    return this.#leases.keepLeasesAlive(leases, options)
  }

  async leases(options: ReadOptions = {}, ids?: readonly LeaseId[]): Promise<readonly LeaseStatus[]> {
    const few = fewLeases(ids)
    const sweep = this.#upkeep.catchUp(options)
    if (sweep !== undefined) await sweep
    return await this.#calls.repeat(options, (attempt) => this.#commands.leases(attempt, few))
  }

  watch(request: WatchRequest): Watch {
    if (this.#calls.world.isServerless === true) detached(() => this.#upkeep.resume())
    return this.#feed.add(request, this.#tooLong(request, 'watch'))
  }

  /** Drops the history, after the server refused a write for lack of room. If this fails, the next refusal retries. */
  makeRoom(): void {
    this.#dropHistory().catch(() => {})
  }

  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  protected override async mutate(mutation: StoreMutation, options: CallOptions): Promise<StoreReply> {
    validateMutation(mutation)
    if (this.#closing !== undefined) throw closedError('none')
    switch (mutation.type) {
      case 'txn':
        return { ok: true, type: 'txn', reply: await this.#txn(mutation, options) }
      case 'grantLease': {
        const { ttlMs } = mutation
        const lease = await this.#write(mutation, options, (reply) => this.#commands.numberOf(reply))
        this.#upkeep.endsIn(ttlMs)
        return { ok: true, type: 'grantLease', lease, ttlMs }
      }
      case 'revokeLease': {
        const revision = await this.#write(mutation, options, (reply) => this.#commands.numberOf(reply))
        this.#seenHistory.see(revision)
        return { ok: true, type: 'revokeLease', revision }
      }
      case 'compact':
        return { ok: true, type: 'compact', compactRevision: await this.#compact(mutation.revision, options) }
      case 'closeSession':
        throw new AlthingError(
          'internal',
          'this engine does not support client session commands, which an Althing cluster uses to deduplicate retried writes',
        )
    }
  }

  protected override readSerializable(txn: TxnMutation, options: CallOptions): Promise<TxnReply> {
    return this.#txn(txn, options)
  }

  async #txn(txn: TxnMutation, options: CallOptions): Promise<TxnReply> {
    const { limits } = this.capabilities
    const tooLarge = limits === undefined ? undefined : checkRequest(txn, limits)
    if (tooLarge !== undefined) throw tooLarge
    // The reply is decoded against the operations that were sent. So this copies the caller's lists, which may change.
    const sent: TxnMutation = { ...txn, then: [...txn.then], else: [...txn.else] }
    const sweep = this.#upkeep.catchUp(options)
    if (sweep !== undefined) await sweep
    const read = isReadOnly(sent) ? withOwnConditions(sent) : undefined
    const reply = read
      ? await this.#calls.repeat(options, (attempt) => this.#commands.readTxn(read, attempt))
      : await this.#write(sent, options, (reply) => this.#commands.txnReplyOf(reply, sent))
    this.#seenHistory.see(reply.revision)
    return reply
  }

  async #write<T>(mutation: ServerMutation, options: CallOptions, read: (reply: Reply) => T): Promise<T> {
    try {
      return read(await this.#writes.submit(this.#commands.commandOf(mutation), options))
    } catch (error) {
      if (isStoreFull(error)) this.makeRoom()
      throw error
    }
  }

  /** Compacts the whole history, in which deleted values still take up room. */
  async #dropHistory(): Promise<void> {
    const nowMs = this.#calls.world.clock.monotonicMs()
    if (nowMs < this.#dropHistoryAtMs) return
    this.#dropHistoryAtMs = nowMs + dropHistoryEveryMs
    await this.#compact((await this.range({ key: '/', countOnly: true })).revision, {})
  }

  /** Compaction is idempotent, so it is retried like a read. */
  async #compact(revision: number, options: CallOptions): Promise<number> {
    try {
      const reached = await this.#calls.repeat(options, (attempt) =>
        this.#commands.compact(revision, attempt),
      )
      this.#upkeep.purgeSoon()
      return reached
    } catch (error) {
      const failure = asAlthingError(error)
      throw failure.outcome === undefined ? withOutcome(failure, 'unknown') : failure
    }
  }

  async #close(): Promise<void> {
    this.#feed.close()
    this.broadcast.close()
    this.#upkeep.close()
    this.#writes.close()
    this.#gets.close()
    this.#calls.close()
    await this.#connection.close()
  }

  /** Returns a `too-large` error if a bound of the range exceeds this server's limit on keys. */
  #tooLong(range: KeyRange, field: string): AlthingError | undefined {
    const limit = limitsOf(this.capabilities).keyBytesMax
    for (const name of ['key', 'end'] as const) {
      const bytes = range[name]
      if (typeof bytes !== 'string' || bytes.length <= limit) continue
      if (field === 'range' && range.end !== undefined && withinLimit(bytes, limit) !== bytes) continue
      return refusal(
        'too-large',
        `${field}.${name} has ${bytes.length} bytes, but at most ${limit} are allowed here`,
        { field: `${field}.${name}`, limit },
      )
    }
    return undefined
  }
}

/** Whether the request reads one whole key at the current revision. */
export function isGet({ end, revision, keysOnly, countOnly }: RangeRequest): boolean {
  return end === undefined && revision === undefined && keysOnly !== true && countOnly !== true
}
