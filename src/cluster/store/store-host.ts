import { noSession } from './command-store.ts'
import { AlthingError, asAlthingError, isAlthingError, refusal } from '../../core/contracts/errors.ts'
import type { ValuesAre } from '../../core/contracts/binary.ts'
import { mayHaveLiars } from '../../protocols/consensus.ts'
import {
  type KeyRange,
  type LeaseGrant,
  type LeaseId,
  type RangeReply,
  type RangeRequest,
  storeLimits,
  type TxnReply,
  type WatchEvent,
  type WatchRequest,
} from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { decodeLoggedCommand } from '../../core/model/bulk-txn.ts'
import { decodeClientCommand, encodeCommand } from '../../core/model/codec.ts'
import { systemKeys, touchesSystemKeys } from '../../core/model/system-keys.ts'
import { SnapshotReader } from '../../core/model/snapshot-reader.ts'
import { StoreModel } from '../../core/model/store-model.ts'
import { isReadOnly, type TxnMutation } from '../../core/model/txn.ts'
import type { StateHash, StoreCommand, StoreReply } from '../../core/model/types.ts'
import type { CommittedCommand, GroupModel } from '../replication/group-model.ts'
import { runInSlices } from '../replication/in-slices.ts'
import type { CopyStart, ReplicatedGroup } from '../replication/replicated-group.ts'
import { DiskState } from '../state/disk-state.ts'
import { storeForm } from '../state/state-form.ts'
import { ReadAhead } from '../state/read-ahead.ts'
import type { Callback, GroupCopy } from './group-copy.ts'
import { HeldWrites } from './held-writes.ts'
import { HistoryKeeper } from './history-keeper.ts'
import type { HistoryBounds } from './history-policy.ts'
import { LeaseClock } from './lease-clock.ts'
import { type LeasePage, type LeasePageRequest, pageOfLeases } from './lease-pages.ts'
import { type RequestLimits, requestLimits } from './request-limits.ts'
import { SpaceWarning } from './space-warning.ts'
import { StoreAdmission, type StoreBounds, type StoreSpace, validateQuota } from './store-admission.ts'
import { WatchHub, type WatchHubBounds, type Watcher, type WatchSink } from './watch-hub.ts'
import { type ReserveShare, withoutBlocks } from '../../core/contracts/store-reserve.ts'

/** After a read, a follower asks for prompt updates for this long. */
const readerStaysMs = 200

export type Consistency = 'linearizable' | 'serializable'

/** Called once with a write's result: a reply, with `ok: false` if rejected, or an error if replication failed. */
export type MutationCallback = (error: AlthingError | undefined, reply: StoreReply | undefined) => void
export interface StoreHostOptions extends Partial<HistoryBounds>, Partial<WatchHubBounds> {
  /** The clock, network and disk to run on. */
  readonly world: World
  /** The limits that this member enforces while it is the leader. */
  readonly bounds?: Partial<StoreBounds>
  /**
   * The approximate memory for a store's keys, in bytes. A larger store keeps its keys on disk. Default: 96
   * MiB, or no limit in the simulator.
   */
  readonly cacheBytes?: number
}

/** A replica's state hash at a log index. All replicas must have the same hash at the same index. */
export interface IndexedHash extends StateHash {
  readonly index: number
}

/** Counts of the client requests that this member has served since it started. */
export interface StoreActivity {
  /** The number of range reads, lease listings and read-only transactions that this member served. */
  readonly reads: number
  /** The number of transactions that this member committed as leader. */
  readonly writes: number
}

/** One replica of a key-value store, with its watchers. As the leader, it also expires leases and enforces limits. */
export class StoreHost implements GroupCopy {
  readonly group: ReplicatedGroup
  readonly model: StoreModel
  readonly watches: WatchHub
  readonly mayHaveLiars: boolean
  /** The request size limits, if they are configured below the defaults. */
  readonly requestLimits: RequestLimits | undefined
  readonly reserveShare: ReserveShare
  readonly #world: World
  readonly #replayedIndex: number
  /** Absent if the store can only be in memory. */
  readonly #disk: DiskState | undefined
  /** The writes that wait while a store on disk is behind with its flush. */
  readonly #heldWrites = new HeldWrites()
  readonly #admission: StoreAdmission
  readonly #readAhead: ReadAhead
  readonly #leases: LeaseClock
  readonly #history: HistoryKeeper
  readonly #spaceWarning: SpaceWarning
  readonly #systemListeners: ((events: readonly WatchEvent[] | undefined) => void)[] = []
  #onCheckpoint: ((index: number, hash: StateHash) => void) | undefined
  #lastReadMs = -Infinity
  #hasSystemChanges = false
  #reads = 0
  #writes = 0

  /** Loads the snapshot without blocking the event loop, and creates the replica. Call `group.start()` to run it. */
  static async open(start: CopyStart, options: StoreHostOptions): Promise<StoreHost> {
    const model = new StoreModel()
    const disk = DiskState.of(options.world, start, storeForm(model), options.cacheBytes)
    if (start.snapshot !== undefined)
      await (disk?.load(start.snapshot) ?? restore(options.world, model, start.snapshot))
    return new StoreHost(start, options, model, disk)
  }

  private constructor(
    start: CopyStart,
    options: StoreHostOptions,
    model: StoreModel,
    disk: DiskState | undefined,
  ) {
    const { world } = options
    this.#world = world
    this.#replayedIndex = start.replayedIndex
    this.mayHaveLiars = mayHaveLiars(start.protocol)
    this.model = model
    this.#disk = disk
    this.watches = new WatchHub(world, model, { ...options, isInTouch: () => this.group.leader !== 0 })
    this.reserveShare = options.bounds?.reserveShare ?? withoutBlocks
    this.#admission = new StoreAdmission(model, options.bounds, () => disk?.hasEngine === true)
    this.requestLimits = requestLimits(options.bounds?.request ?? {})
    this.#readAhead = new ReadAhead({
      timers: world.timers,
      prefetch: (keys) => disk?.prefetch(keys, 'pooled'),
      decode: (entry) => this.#commandOf(entry),
    })
    this.#spaceWarning = new SpaceWarning(world.logger)
    this.group = start.replicate(this.#groupModel(), {
      leaderReady: () => {
        this.#leases.start()
        this.#history.start()
      },
      notLeading: () => this.#stopLeading(),
      applied: () => this.#applied(),
      replaced: () => {
        this.watches.replaced()
        this.#notifySystemListeners(undefined)
      },
    })
    const isLeading = (): boolean => this.group.isLeaderReady
    this.#leases = new LeaseClock({
      world,
      model,
      isLeading,
      expire: (leases, done) => this.#proposeOwn({ type: 'expireLeases', leases }, done),
    })
    this.#history = new HistoryKeeper({
      hasDisk: () => disk?.hasEngine === true,
      world,
      model,
      isLeading,
      bounds: options,
      quotaBytes: () => this.#admission.quotaBytes,
      compact: (revision, done) => this.#proposeOwn({ ...noSession, type: 'compact', revision }, done),
    })
    disk?.start({
      failed: (cause) => this.group.fail(cause),
      caughtUp: () => this.#heldWrites.release(),
      emptied: () => this.group.takeSnapshotIfDue?.(),
    })
  }

  /** Resolves once keys that were moved to disk at startup are durable there. */
  async finishMoving(): Promise<void> {
    if (this.#disk?.hasMoved !== true) return
    await this.group.takeSnapshot?.().catch((error: unknown) => {
      if (!isAlthingError(error, 'no-space')) throw error
    })
  }

  /**
   * Calls `listener` synchronously with the events of each change to system keys, or with `undefined` after a
   * snapshot replaces the state.
   */
  onSystemChange(listener: (events: readonly WatchEvent[] | undefined) => void): void {
    this.#systemListeners.push(listener)
  }

  /** Sets the one handler for the state hash at each checkpoint in the log. It runs before the next entry. */
  onCheckpoint(handler: (index: number, hash: StateHash) => void): void {
    this.#onCheckpoint = handler
  }

  /** Returns the hash of this replica's current state. */
  stateHash(): IndexedHash {
    return { index: this.group.appliedIndex, ...this.model.stateHash() }
  }

  /** Recomputes the state hash in the background, and resolves with whether it matches the incremental one. */
  async verifyStateHash(): Promise<boolean> {
    const expected = this.model.stateHash()
    // The first step freezes the state synchronously, so no command can come between it and `expected`.
    const actual = (await runInSlices(this.#world, this.model.recomputeStateHash(), () => true))?.value
    return actual?.hash === expected.hash && actual.sessionsHash === expected.sessionsHash
  }

  get isOnDisk(): boolean {
    return this.#disk?.isOnDisk === true
  }

  /** Whether the values in this store's commands are decoded as copies, or as views of the input buffer. */
  get valuesAre(): ValuesAre {
    return this.isOnDisk ? 'pooled' : 'copies'
  }

  /** The store's size, relative to the quota on this member. */
  get space(): StoreSpace {
    return this.#admission.space
  }

  /** The quota in bytes for stores that must fit in memory, such as shards. */
  get memoryQuotaBytes(): number {
    return this.#admission.memoryQuotaBytes
  }

  get activity(): StoreActivity {
    return { reads: this.#reads, writes: this.#writes }
  }

  /** Rejects writes that need space with `no-space` and this reason, whatever the quota. `undefined` ends that. */
  refuseGrowth(reason: string | undefined): void {
    this.#admission.refuseGrowth(reason)
    this.#spaceWarning.check(this.space)
  }

  /** Sets the quota for all members, through the log. */
  setQuota(bytes: number, done: Callback<{ readonly quotaBytes: number }>): void {
    try {
      validateQuota(bytes)
    } catch (error) {
      return done(asAlthingError(error), undefined)
    }
    const command: StoreCommand = { type: 'setQuota', bytes }
    this.mutate(encodeCommand(command), command, (error) => done(error, { quotaBytes: bytes }))
  }

  /**
   * Commits and applies a validated command, whose encoding is `data`. Read-only transactions bypass the log.
   * The command and its buffers must not be shared or changed afterwards. Fails with `no-space` or
   * `too-large` beyond the store's limits.
   */
  mutate(data: Uint8Array, command: StoreCommand, done: MutationCallback): void {
    if (command.type === 'txn' && isReadOnly(command)) return this.readInstead(command, done)
    const mustWaitForDisk =
      !this.#heldWrites.isEmpty || (this.#disk?.isBehind === true && this.group.isLeaderReady)
    if (!mustWaitForDisk) return this.#propose(data, command, done)
    const refusal = this.#heldWrites.hold(data.byteLength, () => this.#propose(data, command, done))
    if (refusal !== undefined) done(refusal, undefined)
  }

  #propose(data: Uint8Array, command: StoreCommand, done: MutationCallback): void {
    const refusal = this.group.isLeaderReady ? this.#admission.refusal(command, data.byteLength) : undefined
    if (refusal !== undefined) {
      done(refusal, undefined)
      return
    }
    this.#admission.started(data.byteLength)
    this.group.propose(data, command, (result) => {
      this.#admission.ended(data.byteLength)
      if (result.ok && command.type === 'txn') this.#writes++
      if (result.ok) done(undefined, result.reply as StoreReply)
      else done(result.error, undefined)
    })
    if (command.type === 'txn' && this.isOnDisk) this.#readAhead.proposed(command)
  }

  /** Reads a range of keys with the given consistency. */
  range(request: RangeRequest, consistency: Consistency, done: Callback<RangeReply>): void {
    this.#read(consistency, () => this.model.range(request), done, [request])
  }

  /** Runs a read-only transaction on any member, without a log entry. Fails with `invalid-argument` if it writes. */
  readTxn(txn: TxnMutation, consistency: Consistency, done: Callback<TxnReply>): void {
    this.#read(consistency, () => this.model.readTxn(txn), done, txn.then)
  }

  /** Lists a page of leases. */
  leases(request: LeasePageRequest, consistency: Consistency, done: Callback<LeasePage>): void {
    const read = (): LeasePage => {
      const page = pageOfLeases(this.model, request)
      if (!this.group.isLeaderReady) return page
      return { ...page, leases: page.leases.map((status) => this.#leases.withRemaining(status)) }
    }
    this.#read(consistency, read, done)
  }

  /** @internal See `Store.extendLease`. */
  extendLease(lease: LeaseId, extraMs: number): boolean {
    return this.#leases.extend(lease, extraMs)
  }

  /** Renews a lease. Only the leader can do this. */
  keepLeaseAlive(lease: LeaseId, done: Callback<LeaseGrant>): void {
    this.keepLeasesAlive([lease], (error, results) => {
      const result = error ?? results?.[0]
      if (result === undefined || result instanceof AlthingError) done(result, undefined)
      else done(undefined, result)
    })
  }

  /** Renews leases, with results in the same order. It runs only on the leader, which first confirms its leadership. */
  keepLeasesAlive(leases: readonly LeaseId[], done: Callback<readonly (LeaseGrant | AlthingError)[]>): void {
    if (!this.group.isLeaderReady) {
      const notLeading = refusal('unavailable', 'this node is not the leader')
      done(this.group.failure ?? notLeading, undefined)
      return
    }
    this.group.readBarrier((error) => {
      if (error !== undefined) done(error, undefined)
      else if (!this.group.isLeaderReady)
        done(refusal('unavailable', 'this node lost leadership while it was handling the request'), undefined)
      else
        done(
          undefined,
          leases.map((lease) => this.#leases.renew(lease)),
        )
    })
  }

  /**
   * Starts a watch on this replica. Without `fromRevision`, it first catches up with all acknowledged writes.
   * `started` is called once, and nothing is pushed after `cancelled()` returns true.
   */
  watch(request: WatchRequest, sink: WatchSink, cancelled: () => boolean, started: Callback<Watcher>): void {
    const start = (error?: AlthingError): void => {
      if (error !== undefined) {
        started(error, undefined)
        return
      }
      if (cancelled()) return
      let watcher: Watcher
      try {
        watcher = this.watches.add(request, sink)
      } catch (cause) {
        started(cause as AlthingError, undefined)
        return
      }
      started(undefined, watcher)
    }
    if (request.fromRevision === undefined) this.group.readBarrier(start)
    else start(this.group.failure)
  }

  /** Stops the replica. */
  close(): void {
    this.watches.close()
    this.group.close()
    this.#stopLeading()
  }

  #groupModel(): GroupModel {
    const { model } = this
    const disk = this.#disk
    return {
      apply: (entry, hint) => this.#apply(entry, hint as StoreCommand | undefined),
      prefetch:
        disk && ((entries, hints) => (disk.isOnDisk ? this.#readAhead.committed(entries, hints) : undefined)),
      mayLag: () =>
        this.watches.size === 0 && this.#world.clock.monotonicMs() - this.#lastReadMs > readerStaysMs,
      snapshot: () => model.snapshot(),
      ...disk?.snapshots,
      // The snapshot of a store on disk holds only the recent changes, so it never counts as large.
      stateBytes: () => (disk?.isOnDisk === true ? 0 : model.bytes),
      restore: (chunks) => model.restoring(chunks),
    }
  }

  #applied(): void {
    this.#disk?.check()
    this.#history.check()
    this.#spaceWarning.check(this.space)
    if (!this.#hasSystemChanges) return
    this.#hasSystemChanges = false
    // Followers must learn of system keys at once, since every node acts on them, as on a revoked permission.
    this.group.updateFollowers?.()
  }

  #stopLeading(): void {
    this.#leases.stop()
    this.#history.stop()
    this.#heldWrites.release()
  }

  /** Proposes a command that this member issues itself. */
  #proposeOwn(command: StoreCommand, done: (failed: boolean) => void): void {
    this.mutate(encodeCommand(command), command, (error) => done(error !== undefined))
  }

  /** @internal Serves a read-only transaction without the log. Its reply is not kept, since a retry is harmless. */
  readInstead(txn: TxnMutation, done: MutationCallback): void {
    const read = (): StoreReply => {
      try {
        return { ok: true, type: 'txn', reply: this.model.readTxn(txn) }
      } catch (error) {
        return { ok: false, error: asAlthingError(error).toJSON() }
      }
    }
    this.#read('linearizable', read, done, txn.then)
  }

  #read<T>(
    consistency: Consistency,
    read: () => T,
    done: Callback<T>,
    ranges: readonly KeyRange[] = [],
  ): void {
    const serve = (error?: AlthingError): void => {
      if (error !== undefined) {
        done(error, undefined)
        return
      }
      this.#reads++
      let value: T
      try {
        value = read()
      } catch (cause) {
        done(cause as AlthingError, undefined)
        return
      }
      done(undefined, value)
    }
    this.#whenReadable(consistency, ranges, serve)
  }

  /** Calls `serve` once the read is allowed. On a slow disk, it first prefetches the first key of each range. */
  #whenReadable(
    consistency: Consistency,
    ranges: readonly KeyRange[],
    serve: (error?: AlthingError) => void,
  ): void {
    if (this.group.role !== 'leader') this.#lastReadMs = this.#world.clock.monotonicMs()
    const disk = this.#disk
    const reading =
      ranges.length > 0 && disk?.isSlow === true ? disk.prefetch(ranges.map(({ key }) => key)) : undefined
    if (reading !== undefined)
      reading.then(
        () => this.#whenReadable(consistency, [], serve),
        (cause: unknown) => serve(asAlthingError(cause)),
      )
    else if (consistency === 'serializable') serve(this.group.failure)
    else this.group.readBarrier(serve)
  }

  #notifySystemListeners(events: readonly WatchEvent[] | undefined): void {
    this.#hasSystemChanges = true
    for (const listener of this.#systemListeners) listener(events)
  }

  #commandOf({ index, data }: CommittedCommand): StoreCommand {
    const decode = this.mayHaveLiars ? decodeClientCommand : decodeLoggedCommand
    return decode(data, index <= this.#replayedIndex ? 'views' : this.valuesAre)
  }

  // Decodes an entry. An invalid one means damage, and stops the node, unless a Byzantine leader may have ordered it:
  // then all members skip it alike.
  #decode(entry: CommittedCommand): StoreCommand | AlthingError {
    try {
      return this.#commandOf(entry)
    } catch (error) {
      if (!this.mayHaveLiars || !isAlthingError(error)) throw error
      this.#world.logger.log('warn', 'ignored a committed log entry that is not a valid command', {
        index: entry.index,
      })
      return error
    }
  }

  /** Applies an entry, and notifies leases, watchers and listeners. `hint` is its command, if already decoded. */
  #apply(entry: CommittedCommand, hint: StoreCommand | undefined): StoreReply {
    const command = hint ?? this.#decode(entry)
    if (isAlthingError(command)) return { ok: false, error: command.toJSON() }
    // A checkpoint compares the replicas' hashes. Skip it while a large delete's unread keys leave this one unknown.
    if (command.type === 'checkpoint' && !this.model.sums.isSettled)
      return { ok: true, type: 'checkpoint', revision: this.model.revision, hash: '', sessionsHash: '' }
    const { reply, change } = this.model.applyWithChange(command)
    if (change !== undefined) {
      if (this.group.isLeaderReady) this.#leases.follow(change)
      const isBulk =
        command.type === 'txn' && (command.isBulk ?? command.then.length > storeLimits.txnOperationsMax)
      if (isBulk) this.#history.noteBulk(change.revision, change.events.length)
      this.watches.publish(change)
      const { revision, removals } = change
      // A large delete lists ranges instead of events, so its system keys are looked up in the history.
      const events = removals ? [...this.model.history.events(systemKeys, revision, revision)] : change.events
      if (touchesSystemKeys(events)) this.#notifySystemListeners(events)
    }
    if (reply.ok && reply.type === 'checkpoint') this.#onCheckpoint?.(entry.index, reply)
    return reply
  }
}

/** Returns a group's replica as a store. Throws `invalid-argument` if the group is not a store. */
export function storeOf(copy: GroupCopy): StoreHost {
  if (copy instanceof StoreHost) return copy
  throw refusal('invalid-argument', 'this group is not a key-value store')
}

async function restore(world: World, model: StoreModel, snapshot: AsyncIterable<Uint8Array>): Promise<void> {
  const reader = new SnapshotReader()
  const always = (): boolean => true
  for await (const chunk of snapshot) await runInSlices(world, reader.add(chunk), always)
  await runInSlices(world, model.adopting(reader), always)
}
