import { withDefaults } from '../../core/base/with-defaults.ts'
import { randomId } from '../../core/block/names.ts'
import { AlthingError } from '../../core/contracts/errors.ts'
import type { LeaseGrant, LeaseId, LeaseStatus } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { encodeCommand } from '../../core/model/codec.ts'
import type { StoreModel } from '../../core/model/store-model.ts'
import type { StateHash, StoreChange, StoreMutation } from '../../core/model/types.ts'
import { HistoryKeeper } from '../../cluster/store/history-keeper.ts'
import type { HistoryBounds } from '../../cluster/store/history-policy.ts'
import { SpaceWarning } from '../../cluster/store/space-warning.ts'
import { StoreAdmission, type StoreBounds, type StoreSpace } from '../../cluster/store/store-admission.ts'
import { WatchHub, type WatchHubBounds } from '../../cluster/store/watch-hub.ts'
import { LeaseTimer } from './lease-timer.ts'
import type { AppliedMessage } from './log-machine.ts'
import { encodeMessage } from './log-message.ts'
import { type Abandon, LogWriter } from './log-writer.ts'
import { LogReader, type LogReaderObserver } from './log-reader.ts'
import { type ReplyCallback, SessionCommands } from './session-commands.ts'
import type { LogMessage, SharedLog } from './shared-log.ts'
import { type SnapshotBounds, SnapshotKeeper } from './snapshot-keeper.ts'

export interface StoreCopyOptions
  extends Partial<HistoryBounds>,
    Partial<WatchHubBounds>,
    Partial<SnapshotBounds> {
  /** The clock, network and disk to run on. */
  readonly world: World
  readonly log: SharedLog
  /** Limits that this process enforces on its writes. */
  readonly bounds?: Partial<StoreBounds>
}

/** The whole replica is in memory, so the quota is lower than that of an Althing server. */
const defaultQuotaBytes = 512 * 1024 * 1024

/**
 * This process's replica of a NATS store. It reads and appends to the shared log, deduplicates commands,
 * serves watches, enforces the quota, expires leases, compacts history and takes snapshots.
 */
export class StoreCopy {
  readonly watches: WatchHub
  readonly model: StoreModel
  readonly #world: World
  readonly #log: SharedLog
  readonly #reader: LogReader
  readonly #writer: LogWriter
  readonly #commands: SessionCommands
  readonly #leases: LeaseTimer
  readonly #snapshots: SnapshotKeeper
  readonly #history: HistoryKeeper
  readonly #admission: StoreAdmission
  readonly #spaceWarning: SpaceWarning
  #onFailed: (error: AlthingError) => void = () => undefined
  #failure: AlthingError | undefined
  /** True if this process wrote the last applied message. The last writer compacts the history. */
  #wroteLast = false
  #isStarted = false
  #closing: Promise<void> | undefined

  constructor(options: StoreCopyOptions) {
    const { world, log } = options
    this.#world = world
    this.#log = log
    this.#reader = new LogReader(world, log, this.#observer())
    const { machine } = this.#reader
    this.model = machine.model
    this.watches = new WatchHub(world, machine.model, {
      ...options,
      isInTouch: () => this.#reader.isFollowing,
    })
    this.#admission = new StoreAdmission(
      machine.model,
      withDefaults({ quotaBytes: defaultQuotaBytes }, options.bounds ?? {}),
    )
    this.#spaceWarning = new SpaceWarning(world.logger)
    this.#writer = new LogWriter({
      world,
      log,
      applied: () => this.#reader.sequence,
      wentBack: (sequence) => this.#reader.wentBack(sequence),
      makeRoom: () => this.#snapshots.makeRoom(),
    })
    this.#commands = new SessionCommands(this.#writer, () => randomId(world, 16))
    this.#leases = new LeaseTimer({
      world,
      machine,
      expire: (leases, done) => {
        const through = this.#reader.sequence
        this.#writer.write({ kind: 'expire', through, leases }, done)
      },
      tick: (done) => this.#writer.write({ kind: 'tick' }, done),
    })
    this.#snapshots = new SnapshotKeeper({
      world,
      log,
      machine,
      bounds: options,
      announce: (sequence) => this.#writer.write({ kind: 'snapshotTaken', sequence }, () => undefined),
    })
    this.#history = new HistoryKeeper({
      world,
      model: machine.model,
      bounds: options,
      isLeading: () => this.#wroteLast,
      quotaBytes: () => this.#admission.quotaBytes,
      compact: (revision, done) => this.#commands.submit({ type: 'compact', revision }, done),
    })
  }

  /** The sequence number of the last applied message. */
  get sequence(): number {
    return this.#reader.sequence
  }

  get space(): StoreSpace {
    return this.#admission.space
  }

  /** The fatal error that stopped this replica, if any. */
  get failure(): AlthingError | undefined {
    return this.#failure
  }

  /** The current or most recent error, if any. */
  get lastError(): AlthingError | undefined {
    return this.#writer.lastError ?? this.trouble
  }

  /** The error that currently prevents progress, if any. */
  get trouble(): AlthingError | undefined {
    if (!this.#log.isConnected)
      return new AlthingError('unavailable', "there is no connection to the store's NATS stream")
    return this.#reader.lastError
  }

  /** Returns the state hash. All replicas have the same hash at the same sequence number. */
  stateHash(): StateHash & { readonly sequence: number } {
    return { sequence: this.sequence, ...this.model.stateHash() }
  }

  onFailed(handler: (error: AlthingError) => void): void {
    this.#onFailed = handler
  }

  /** Starts reading the log, and calls `done` once the replica has caught up. */
  start(done: (error: AlthingError | undefined) => void): Abandon {
    this.#log.onConnected(() => this.#writer.resume())
    this.#reader.start()
    return this.#commands.open((error) => {
      this.#isStarted = error === undefined
      const finish = (): void => done(error ?? this.#failure)
      // After a failure, the next client or this one's timer ends the leases.
      const ending = this.#isStarted ? this.#endAbandoned() : undefined
      if (ending === undefined) finish()
      else void ending.then(finish, finish)
    })
  }

  /** Expires abandoned leases. Replicas apply this unchecked, so the server must refuse it if the log has moved. */
  #endAbandoned(): Promise<number> | undefined {
    const leases = this.#leases.abandoned()
    if (leases.length === 0) return undefined
    const items = [{ kind: 'command', data: encodeCommand({ type: 'expireLeases', leases }) }] as const
    return this.#log.appendAfter?.(
      this.sequence,
      encodeMessage({ writer: this.#writer.id, number: 0, items }),
    )
  }

  /** @internal See `LogReader.loadProgress`. */
  get loadProgress(): number {
    return this.#reader.loadProgress
  }

  /** Calls `done` once the replica has applied everything that was in the log at the time of this call. */
  barrier(done: (error: AlthingError | undefined) => void): Abandon {
    return this.#writer.write(undefined, (error) => done(error))
  }

  mutate(mutation: StoreMutation, done: ReplyCallback): Abandon | undefined {
    const bytes = bytesOf(mutation)
    const command = { session: 0, sequence: 0, acknowledged: 0, ...mutation }
    const refusal = this.#admission.refusal(command, bytes)
    if (refusal !== undefined) {
      done(refusal, undefined)
      return undefined
    }
    this.#admission.started(bytes)
    let isInFlight = true
    const ended = (): void => {
      if (isInFlight) this.#admission.ended(bytes)
      isInFlight = false
    }
    const abandon = this.#commands.submit(mutation, (error, reply) => {
      ended()
      done(error, reply)
    })
    return () => {
      ended()
      return abandon()
    }
  }

  renew(
    leases: readonly LeaseId[],
    done: (
      error: AlthingError | undefined,
      results: readonly (LeaseGrant | AlthingError)[] | undefined,
    ) => void,
  ): Abandon {
    return this.#writer.write({ kind: 'renew', leases }, (error, results) =>
      done(error, results as readonly (LeaseGrant | AlthingError)[] | undefined),
    )
  }

  /** Takes a snapshot, and purges the messages that it covers. Resolves with whether any were purged. */
  makeRoom(): Promise<boolean> {
    return this.#snapshots.makeRoom()
  }

  withRemaining(status: LeaseStatus): LeaseStatus {
    return this.#leases.withRemaining(status)
  }

  endSession(done: () => void): void {
    if (this.#failure !== undefined || !this.#isStarted || this.trouble !== undefined) done()
    else if (this.#commands.close(done) === undefined) done()
  }

  close(error: AlthingError): Promise<void> {
    this.#closing ??= this.#close(error)
    return this.#closing
  }

  async #close(error: AlthingError): Promise<void> {
    this.#stop(error)
    await this.#log.close()
  }

  #stop(error: AlthingError): void {
    this.#reader.close()
    this.#leases.close()
    this.#snapshots.close()
    this.#history.stop()
    this.watches.close()
    this.#writer.close(error)
  }

  #observer(): LogReaderObserver {
    return {
      moving: (message) => this.#leases.moved(message),
      changed: (change) => this.#changed(change),
      renewed: (lease) => this.#leases.renewed(lease),
      applied: (message, content) => this.#applied(message, content),
      replaced: () => {
        this.#leases.restart()
        this.watches.replaced()
      },
      following: () => this.#writer.resume(),
      failed: (error) => {
        this.#failure = error
        this.#world.logger.log(
          'error',
          'the NATS store has failed, and rejects all calls until it is reopened',
          { code: error.code, message: error.message },
        )
        this.#stop(error)
        this.#onFailed(error)
      },
    }
  }

  #changed(change: StoreChange): void {
    this.#leases.follow(change)
    this.watches.publish(change)
  }

  #applied(message: LogMessage, content: AppliedMessage | undefined): void {
    const isOwn = content?.writer === this.#writer.id
    this.#wroteLast = isOwn
    this.#history.check()
    this.#snapshots.applied(isOwn, message.data.byteLength)
    this.#spaceWarning.check(this.space)
    if (isOwn) this.#writer.applied(content)
  }
}

/** Estimates a command's size in the log. */
function bytesOf(mutation: StoreMutation): number {
  let bytes = 64
  if (mutation.type !== 'txn') return bytes
  for (const operation of [...mutation.then, ...mutation.else])
    bytes += 24 + operation.key.length + (operation.op === 'put' ? operation.value.byteLength : 0)
  return bytes
}
