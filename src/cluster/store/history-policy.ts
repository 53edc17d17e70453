import { invalidArgument } from '../../core/contracts/errors.ts'
import { softShare } from './store-admission.ts'

/** Limits on the history that a store keeps before compacting it. */
export interface HistoryBounds {
  /**
   * About how many past revisions to keep for historical reads and resuming watches. 0 removes this limit.
   * Default: 25,000, or fewer where they would take over 192 MiB in a store that cannot move them to disk.
   */
  readonly keepRevisions: number
  /**
   * How long to keep past revisions, in milliseconds. 0 removes this limit. A new leader counts the age of
   * earlier revisions from its election. Default: 1 hour.
   */
  readonly keepMs: number
}

/** Fills in the defaults. Throws `invalid-argument`. */
export function checkHistoryBounds(given: Partial<HistoryBounds>): HistoryBounds {
  const { keepRevisions = 25_000, keepMs = 3_600_000 } = given
  for (const [name, value] of Object.entries({ keepRevisions, keepMs }))
    if (!(Number.isSafeInteger(value) && value >= 0))
      throw invalidArgument(name, value, 'a whole number >= 0')
  return { keepRevisions, keepMs }
}

export interface HistoryState {
  readonly revision: number
  readonly revisionsKept: number
  readonly bytes: number
  readonly historyBytes: number
  readonly quotaBytes: number
  /** True if the store cannot move its history to disk. */
  readonly isInMemoryOnly?: boolean
}

interface Sample {
  readonly atMs: number
  readonly revision: number
}

/** How many (time, revision) samples cover `keepMs`. That sets how exactly a revision's age is known. */
const samplesKept = 32
/** The share of the quota that history may take once the store is nearly full. */
const historyShareWhenNearlyFull = 0.1
/** A store that cannot use the disk keeps this much history, or as much as its keys take if that is more. */
const maxMemoryBytes = 192 * 1024 * 1024
/** This many writes of bulk transactions count as one revision. Otherwise a queue's history would fill the quota. */
const bulkWritesPerRevision = 8

/**
 * Decides when a store's leader compacts the history, and to which revision. It does no I/O.
 * - By number: once there are 1.5 times `keepRevisions`.
 * - By age: up to the revision that was current `keepMs` ago.
 * - By size: a nearly full store drops its history's older half, repeatedly. Some stays for readers at a revision.
 * - By memory: likewise if the history has outgrown memory, unless the user has set `keepRevisions`.
 */
export class HistoryPolicy {
  readonly #bounds: HistoryBounds
  readonly #hasExplicitLimit: boolean
  #samples: Sample[] = []
  /** Counts the writes of bulk transactions since revision `from`. At the limit, history up to `from` becomes `due`. */
  #bulk = { writes: 0, from: 0, due: 0 }

  constructor(bounds: Partial<HistoryBounds> = {}) {
    this.#bounds = checkHistoryBounds(bounds)
    this.#hasExplicitLimit = bounds.keepRevisions !== undefined
  }

  /** How often to check the history's age, or 0 if age is not limited. */
  get checkEveryMs(): number {
    return Math.ceil(this.#bounds.keepMs / samplesKept)
  }

  /** Forgets the samples when this node becomes leader, since it does not know when earlier revisions were made. */
  restart(): void {
    this.#samples = []
  }

  /** Samples the current revision. Call it on each change, and every {@link checkEveryMs}. */
  note(revision: number, nowMs: number): void {
    if (this.#bounds.keepMs === 0) return
    const last = this.#samples.at(-1)
    if (last !== undefined && nowMs - last.atMs < this.checkEveryMs) return
    this.#samples.push({ atMs: nowMs, revision })
  }

  noteBulk(revision: number, writes: number): void {
    const maxWrites = this.#bounds.keepRevisions * bulkWritesPerRevision
    this.#bulk.writes += writes
    if (maxWrites > 0 && this.#bulk.writes >= maxWrites)
      this.#bulk = { writes: 0, from: revision, due: this.#bulk.from }
  }

  /** The revision to compact to now, if any. */
  due(state: HistoryState, nowMs: number): number | undefined {
    if (this.#bounds.keepRevisions === 0 && this.#bounds.keepMs === 0) return undefined
    const revision = Math.max(
      this.#byNumber(state),
      this.#byAge(nowMs),
      this.#bySize(state),
      this.#byMemory(state),
      this.#bulk.due,
    )
    const compactRevision = state.revision - state.revisionsKept
    return revision > compactRevision ? revision : undefined
  }

  #byNumber({ revision, revisionsKept }: HistoryState): number {
    const { keepRevisions } = this.#bounds
    return keepRevisions > 0 && revisionsKept >= keepRevisions * 1.5 ? revision - keepRevisions : 0
  }

  #byAge(nowMs: number): number {
    let revision = 0
    while (this.#samples.length > 0) {
      const { atMs, revision: noted } = this.#samples[0] as Sample
      if (nowMs - atMs < this.#bounds.keepMs) break
      this.#samples.shift()
      revision = noted
    }
    return revision
  }

  #byMemory({ revision, revisionsKept, bytes, historyBytes, isInMemoryOnly }: HistoryState): number {
    if (isInMemoryOnly !== true || this.#hasExplicitLimit) return 0
    const isTooMuch = historyBytes > Math.max(maxMemoryBytes, bytes - historyBytes)
    return isTooMuch ? revision - Math.floor(revisionsKept / 2) : 0
  }

  #bySize({ revision, revisionsKept, bytes, historyBytes, quotaBytes }: HistoryState): number {
    const isTooMuch =
      bytes >= softShare * quotaBytes && historyBytes > historyShareWhenNearlyFull * quotaBytes
    return isTooMuch ? revision - Math.floor(revisionsKept / 2) : 0
  }
}
