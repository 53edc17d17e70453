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
  /** The one that the group starts from. */
  readonly newest: SnapshotMeta | undefined
  readonly entriesMax: number
  readonly bytesMax: number
  /** The user chose these two: they do not grow with the state. */
  readonly isFixed?: boolean
  /** Longest time for which an applied entry is in the log alone. */
  readonly maxAgeMs: number
  readonly keepEntries: number
  /** What a snapshot of the model as it is now stands for; `undefined` when nothing was applied yet, or while the model is being restored. */
  describe(): SnapshotMeta | undefined
  /** Where the members agree on their snapshots: told that one is due. It is taken by {@link GroupSnapshots.takeAgreed}. */
  readonly wanted?: (() => void) | undefined
  /** A snapshot is durable: the log may be cut. One that was agreed on has a `digest`. */
  saved(snapshot: SnapshotMeta, keepEntries: number, digest?: Uint8Array): void
  fail(cause: unknown): void
}

/** A state that is frozen and waits for the disk. */
interface Frozen {
  readonly snapshot: SnapshotMeta
  readonly chunks: ReturnType<GroupModel['snapshot']>
}

/** Frozen states that wait. Past it, the newest takes the place of the one before. */
const maxAgreed = 8

/** Entries that are kept for slow followers stay in memory: fewer are kept where they are large. */
const maxKeepBytes = 16 * 1024 * 1024

/**
 * A snapshot takes time in proportion to the state. So beyond this size the log between two grows with it (Ongaro's thesis, 5.1.2), but only up to
 * `maxStretch` times: the log is in memory too, and a start replays it.
 */
const largeStateBytes = 128 * 1024 * 1024
const maxStretch = 4
/** After each chunk of a large state. All members write theirs at about the same time, and calls must not wait for the processor or the disk meanwhile. */
const chunkPauseMs = 10

/** When a group takes snapshots of its model: as its log grows and ages, and when it is told to. One at a time. */
export class GroupSnapshots {
  readonly #options: GroupSnapshotsOptions
  #newest: SnapshotMeta | undefined
  #bytesSince = 0
  #saving: Promise<SnapshotMeta> | undefined
  /** Set while an entry is in the log alone; it began with the first of them. */
  #ageing: Timer | undefined
  readonly #agreed: Frozen[] = []
  /** For the next one that is agreed on. */
  #keepEntries: number
  /** Segments of the log that were kept for a large state, since its last snapshot began. */
  #segmentsKept = 0
  /** Somebody waits for the snapshot that is being saved. */
  #isUrgent = false
  #isClosed = false

  constructor(options: GroupSnapshotsOptions) {
    this.#options = options
    this.#newest = options.newest
    this.#keepEntries = options.keepEntries
  }

  applied(bytes: number): void {
    this.#bytesSince += bytes
    if (this.#ageing === undefined) this.#startAgeing()
  }

  /** The model was restored from `snapshot`. */
  restored(snapshot: SnapshotMeta): void {
    this.#newest = snapshot
    this.#bytesSince = 0
    this.#stopAgeing()
  }

  close(): void {
    this.#isClosed = true
    this.#stopAgeing()
  }

  takeWhenDue(appliedIndex: number): void {
    const { entriesMax, bytesMax, keepEntries, model } = this.#options
    if (this.#saving !== undefined) return
    const entries = appliedIndex - (this.#newest?.index ?? 0)
    const isPast = (stretch: number): boolean =>
      entries >= entriesMax * stretch || this.#bytesSince >= bytesMax * stretch
    if (!(isPast(1) && isPast(this.#stretch)) && model.isSnapshotDue?.() !== true) return
    this.takeSoon(Math.min(keepEntries, Math.floor((entries * maxKeepBytes) / Math.max(1, this.#bytesSince))))
  }

  /** The node's log has begun another segment, and cannot drop its oldest for this group. Whether that may go on for now. */
  mayKeepSegment(): boolean {
    this.#segmentsKept += 1
    return this.#segmentsKept < this.#stretch
  }

  /**
   * A snapshot of all that is applied is durable when this resolves, and the log cut to the `keepEntries` before it. Rejects with `not-found` when nothing was applied
   * yet, `unavailable` while a snapshot from the leader is being installed, and with what the storage says.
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
    this.#stopAgeing()
    if (this.#newest?.index === snapshot.index) {
      this.#options.saved(this.#newest, keepEntries)
      return this.#newest
    }
    this.#bytesSince = 0
    this.#isUrgent = isUrgent
    const frozen = this.#options.model.snapshot()
    const chunks = this.#stretch > 1 ? this.#paced(frozen) : frozen
    this.#saving = this.#save({ snapshot, chunks }, keepEntries).finally(() => (this.#saving = undefined))
    return this.#saving
  }

  /** Takes one, or asks the members for one. */
  takeSoon(keepEntries: number): void {
    const { wanted } = this.#options
    if (wanted === undefined) {
      this.take(keepEntries, false).catch((cause: unknown) => this.#postponed(cause))
      return
    }
    this.#keepEntries = keepEntries
    if (this.#ageing === undefined) this.#startAgeing()
    wanted()
  }

  /** Of the state as it is at this moment. Each is saved in its turn, for another member may need this one's word on it. */
  takeAgreed(): void {
    const snapshot = this.#options.describe()
    if (snapshot === undefined || snapshot.index <= (this.#newest?.index ?? 0)) return
    this.#stopAgeing()
    this.#bytesSince = 0
    if (this.#agreed.length >= maxAgreed) this.#agreed.pop()
    this.#agreed.push({ snapshot, chunks: this.#options.model.snapshot() })
    this.#saveAgreed()
  }

  get #stretch(): number {
    const { isFixed, model } = this.#options
    const bytes = isFixed === true ? 0 : (model.stateBytes?.() ?? 0)
    return Math.min(maxStretch, Math.max(1, bytes / largeStateBytes))
  }

  /** At full speed while nothing is written, and once the log has grown too much meanwhile. */
  async *#paced(chunks: Frozen['chunks']): AsyncIterable<Uint8Array> {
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
    this.#saving.catch((cause: unknown) => this.#postponed(cause))
  }

  #startAgeing(): void {
    const { timers, maxAgeMs, keepEntries } = this.#options
    if (this.#isClosed) return
    this.#ageing = timers.after(maxAgeMs, () => {
      this.#ageing = undefined
      this.takeSoon(keepEntries)
    })
  }

  #stopAgeing(): void {
    this.#ageing?.cancel()
    this.#ageing = undefined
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

  /** A full disk is not the end: there may be room later, and until then the log grows. */
  #postponed(cause: unknown): void {
    if (isAlthingError(cause, 'no-space') || isAlthingError(cause, 'unavailable')) {
      this.#options.logger.log(
        'warn',
        "could not take a snapshot of this replica's state; it is postponed, and the replication log keeps growing until then",
        {
          reason: cause.message,
        },
      )
      if (this.#ageing === undefined) this.#startAgeing()
      return
    }
    this.#options.fail(cause)
  }
}
