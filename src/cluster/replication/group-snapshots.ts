import { isAlthingError, refusal } from '../../core/contracts/errors.ts'
import type { Logger, Timer, Timers } from '../../core/contracts/world.ts'
import type { SnapshotMeta } from '../../protocols/raft/types.ts'
import type { GroupModel } from './group-model.ts'
import { ContentDigest } from '../snapshots/content-digest.ts'
import type { RaftStorage } from '../storage/storage.ts'

export interface GroupSnapshotsOptions {
  readonly storage: RaftStorage
  readonly model: GroupModel
  readonly logger: Logger
  readonly timers: Timers
  /** The snapshot that the replica starts from. */
  readonly newest: SnapshotMeta | undefined
  readonly entriesMax: number
  readonly bytesMax: number
  /** True if the user set the two limits above, which then do not grow with the state. */
  readonly isFixed?: boolean
  /** The longest time that an applied entry may go without a snapshot. */
  readonly maxAgeMs: number
  readonly keepEntries: number
  /** Describes a snapshot of the current state, or `undefined` if nothing is applied or a restore is running. */
  describe(): SnapshotMeta | undefined
  /** Set if members must agree on snapshots (PBFT). It requests one, which {@link GroupSnapshots.takeAgreed} takes. */
  readonly wanted?: (() => void) | undefined
  /** Called when a snapshot is durable, so that the log can be compacted. An agreed snapshot has a `digest`. */
  saved(snapshot: SnapshotMeta, keepEntries: number, digest?: Uint8Array): void
  fail(cause: unknown): void
}

/** A frozen state that waits to be written. */
interface Frozen {
  readonly snapshot: SnapshotMeta
  readonly chunks: ReturnType<GroupModel['snapshot']>
}

/** The most agreed snapshots that may wait. Beyond it, the newest replaces the one before. */
const maxAgreed = 8

/** Entries kept for slow followers stay in memory, so fewer are kept if they exceed this size. */
const maxKeepBytes = 16 * 1024 * 1024

// A snapshot's cost grows with the state. So beyond this size, the log between snapshots grows in proportion (Raft
// thesis, section 5.1.2), up to `maxLimitFactor` times, since the log is in memory and is replayed at startup.
const largeStateBytes = 128 * 1024 * 1024
const maxLimitFactor = 4
/** The pause after each chunk of a large state. All members snapshot at about the same time, and must keep serving. */
const chunkPauseMs = 10

/**
 * Decides when a replica takes a snapshot, by the log's size and age or on request, and saves one at a time. Under
 * PBFT, all members must take theirs at the same index. Those are "agreed" snapshots, which go through the log.
 */
export class GroupSnapshots {
  readonly #options: GroupSnapshotsOptions
  #newest: SnapshotMeta | undefined
  #bytesSince = 0
  #saving: Promise<SnapshotMeta> | undefined
  /** Runs from the first applied entry that no snapshot covers. */
  #ageTimer: Timer | undefined
  readonly #agreed: Frozen[] = []
  /** The entries to keep before the next agreed snapshot. */
  #keepEntries: number
  /** How many log segments have been kept for a large state since its last snapshot began. */
  #segmentsKept = 0
  /** True if a caller waits for the snapshot that is being saved, which is then written without pauses. */
  #isUrgent = false
  #isClosed = false

  constructor(options: GroupSnapshotsOptions) {
    this.#options = options
    this.#newest = options.newest
    this.#keepEntries = options.keepEntries
  }

  applied(bytes: number): void {
    this.#bytesSince += bytes
    if (this.#ageTimer === undefined) this.#startAgeTimer()
  }

  /** Called after the model was restored from `snapshot`. */
  restored(snapshot: SnapshotMeta): void {
    this.#newest = snapshot
    this.#bytesSince = 0
    this.#stopAgeTimer()
  }

  close(): void {
    this.#isClosed = true
    this.#stopAgeTimer()
  }

  takeWhenDue(appliedIndex: number): void {
    const { entriesMax, bytesMax, keepEntries, model } = this.#options
    if (this.#saving !== undefined) return
    const entries = appliedIndex - (this.#newest?.index ?? 0)
    const isPast = (factor: number): boolean =>
      entries >= entriesMax * factor || this.#bytesSince >= bytesMax * factor
    // The plain limits are tested first, since the factor for a large state has to ask the model for its size.
    const isLogLong = isPast(1) && isPast(this.#limitFactor)
    if (!isLogLong && model.isSnapshotDue?.() !== true) return
    const entriesThatFit = Math.floor((entries * maxKeepBytes) / Math.max(1, this.#bytesSince))
    this.takeSoon(Math.min(keepEntries, entriesThatFit))
  }

  /** Called when only this group keeps the log's oldest segment. Returns whether a large state may wait longer. */
  mayKeepSegment(): boolean {
    this.#segmentsKept += 1
    return this.#segmentsKept < this.#limitFactor
  }

  /**
   * Takes a snapshot, and resolves once it is durable and the log is compacted to `keepEntries` before it. Rejects
   * with a storage error, or with `unavailable` if nothing is applied or a snapshot is being installed.
   */
  async take(keepEntries: number, isUrgent = true): Promise<SnapshotMeta> {
    while (this.#saving !== undefined) {
      this.#isUrgent ||= isUrgent
      await this.#saving.catch(() => {})
    }
    const snapshot = this.#options.describe()
    if (snapshot === undefined) {
      throw refusal(
        'unavailable',
        'cannot take a snapshot now: the group has no applied state, or is installing a snapshot',
      )
    }
    this.#stopAgeTimer()
    if (this.#newest?.index === snapshot.index) {
      this.#options.saved(this.#newest, keepEntries)
      return this.#newest
    }
    this.#bytesSince = 0
    this.#isUrgent = isUrgent
    const frozen = this.#options.model.snapshot()
    const chunks = this.#limitFactor > 1 ? this.#withPauses(frozen) : frozen
    this.#saving = this.#save({ snapshot, chunks }, keepEntries).finally(() => (this.#saving = undefined))
    return this.#saving
  }

  /** Takes a snapshot in the background, or asks the members to agree on one. */
  takeSoon(keepEntries: number): void {
    const { wanted } = this.#options
    if (wanted === undefined) {
      this.take(keepEntries, false).catch((cause: unknown) => this.#postponeOrFail(cause))
      return
    }
    this.#keepEntries = keepEntries
    if (this.#ageTimer === undefined) this.#startAgeTimer()
    wanted()
  }

  /** Freezes the state for an agreed snapshot. Each one is saved, since a peer may need this member to attest it. */
  takeAgreed(): void {
    const snapshot = this.#options.describe()
    if (snapshot === undefined || snapshot.index <= (this.#newest?.index ?? 0)) return
    this.#stopAgeTimer()
    this.#bytesSince = 0
    if (this.#agreed.length >= maxAgreed) this.#agreed.pop()
    this.#agreed.push({ snapshot, chunks: this.#options.model.snapshot() })
    this.#saveAgreed()
  }

  /** The factor by which a large state raises the limits on the log between two snapshots. */
  get #limitFactor(): number {
    const { isFixed, model } = this.#options
    const bytes = isFixed === true ? 0 : (model.stateBytes?.() ?? 0)
    return Math.min(maxLimitFactor, Math.max(1, bytes / largeStateBytes))
  }

  /** Pauses between chunks, unless the group is idle, or its log has grown too much meanwhile. */
  async *#withPauses(chunks: Frozen['chunks']): AsyncIterable<Uint8Array> {
    const { timers, bytesMax } = this.#options
    for await (const chunk of chunks) {
      yield chunk
      if (this.#isUrgent || this.#bytesSince === 0 || this.#bytesSince > bytesMax) continue
      await new Promise<void>((resolve) => timers.after(chunkPauseMs, resolve))
    }
  }

  #saveAgreed(): void {
    const frozen = this.#saving === undefined && !this.#isClosed ? this.#agreed.shift() : undefined
    if (frozen === undefined) return
    this.#saving = this.#save(frozen, this.#keepEntries, new ContentDigest()).finally(() => {
      this.#saving = undefined
      this.#saveAgreed()
    })
    this.#saving.catch((cause: unknown) => this.#postponeOrFail(cause))
  }

  #startAgeTimer(): void {
    const { timers, maxAgeMs, keepEntries } = this.#options
    if (this.#isClosed) return
    this.#ageTimer = timers.after(maxAgeMs, () => {
      this.#ageTimer = undefined
      this.takeSoon(keepEntries)
    })
  }

  #stopAgeTimer(): void {
    this.#ageTimer?.cancel()
    this.#ageTimer = undefined
  }

  async #save(
    { snapshot, chunks }: Frozen,
    keepEntries: number,
    digest?: ContentDigest,
  ): Promise<SnapshotMeta> {
    this.#segmentsKept = 0
    await this.#options.storage.saveSnapshot(snapshot, digest?.through(chunks) ?? chunks)
    if (snapshot.index > (this.#newest?.index ?? 0)) {
      this.#newest = snapshot
      this.#options.model.snapshotSaved?.()
      this.#options.saved(snapshot, keepEntries, digest?.finish())
    }
    return snapshot
  }

  /** A full disk is not fatal. There may be room later, and until then the log grows. */
  #postponeOrFail(cause: unknown): void {
    if (isAlthingError(cause, 'no-space') || isAlthingError(cause, 'unavailable')) {
      this.#options.logger.log(
        'warn',
        "could not take a snapshot of this replica's state; it is postponed, and the replication log keeps growing until then",
        { reason: cause.message },
      )
      if (this.#ageTimer === undefined) this.#startAgeTimer()
      return
    }
    this.#options.fail(cause)
  }
}
