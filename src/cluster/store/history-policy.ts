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

/** With the defaults. Throws `invalid-argument`. */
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
  /** The store cannot move its history to disk. */
  readonly isInMemoryOnly?: boolean
}

interface Moment {
  readonly atMs: number
  readonly revision: number
}

/** Moments noted within the time that history is kept: its age is known to within a part of so many. */
const momentsKept = 32
/** The share of the quota that history may take once the store is nearly full. */
const historyShareWhenNearlyFull = 0.1
/** A store that is only in memory keeps this much history, or as much as its keys take. */
const maxMemoryBytes = 192 * 1024 * 1024
/** So many writes of bulk transactions count as one revision. Otherwise a busy queue would fill the quota with history. */
const bulkWritesPerRevision = 8

/**
 * When the leader compacts, and to which revision. Pure: it is told the monotonic time and the state.
 *
 * By number: when half as many more have gathered than are to be kept. By age: the revision noted that long ago. By size: a store that is nearly full gives up
 * the older half of its history, again and again. Even a full one keeps a little: the workers that empty it read at a revision. So does a store whose
 * history has outgrown its memory, unless the user has set `keepRevisions`.
 */
export class HistoryPolicy {
  readonly #bounds: HistoryBounds
  readonly #hasStatedLength: boolean
  #moments: Moment[] = []
  /** Bulk writes since the revision `from`. The history up to `due` has enough of them behind it. */
  #bulk = { writes: 0, from: 0, due: 0 }

  constructor(bounds: Partial<HistoryBounds> = {}) {
    this.#bounds = checkHistoryBounds(bounds)
    this.#hasStatedLength = bounds.keepRevisions !== undefined
  }

  /** Time between two looks at the age of the history; 0: its age does not matter. */
  get lookEveryMs(): number {
    return Math.ceil(this.#bounds.keepMs / momentsKept)
  }

  /** This node begins to lead: it knows nothing of when its revisions were made. */
  restart(): void {
    this.#moments = []
  }

  /** Notes what revision there is now. To be called with each change, and whenever {@link lookEveryMs} has passed. */
  note(revision: number, nowMs: number): void {
    if (this.#bounds.keepMs === 0) return
    const last = this.#moments.at(-1)
    if (last !== undefined && nowMs - last.atMs < this.lookEveryMs) return
    this.#moments.push({ atMs: nowMs, revision })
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
    while (this.#moments.length > 0) {
      const { atMs, revision: noted } = this.#moments[0] as Moment
      if (nowMs - atMs < this.#bounds.keepMs) break
      this.#moments.shift()
      revision = noted
    }
    return revision
  }

  #byMemory({ revision, revisionsKept, bytes, historyBytes, isInMemoryOnly }: HistoryState): number {
    if (isInMemoryOnly !== true || this.#hasStatedLength) return 0
    const isTooMuch = historyBytes > Math.max(maxMemoryBytes, bytes - historyBytes)
    return isTooMuch ? revision - (revisionsKept >> 1) : 0
  }

  #bySize({ revision, revisionsKept, bytes, historyBytes, quotaBytes }: HistoryState): number {
    const isTooMuch =
      bytes >= softShare * quotaBytes && historyBytes > historyShareWhenNearlyFull * quotaBytes
    return isTooMuch ? revision - (revisionsKept >> 1) : 0
  }
}
