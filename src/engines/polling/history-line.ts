/** Older gaps are forgotten, since no watch resumes from that far back. */
const maxGaps = 64

interface Gap {
  /** This client saw the revisions from `after` (exclusive) to `to`, and then the server lost them. */
  readonly after: number
  readonly to: number
}

/**
 * Tracks which of a server's histories this client has seen. A server that loses acknowledged writes (in a failover,
 * or a crash between two syncs) reuses their revisions for other changes. It then starts a new epoch, and its list of
 * epochs shows where the two histories diverge.
 */
export class HistoryLine {
  #epoch: string
  #seen = 0
  readonly #gaps: Gap[] = []

  constructor(epoch: string) {
    this.#epoch = epoch
  }

  /** The server's name for the history that this client has seen. */
  get epoch(): string {
    return this.#epoch
  }

  /** Records a revision from a reply. */
  see(revision: number): void {
    if (revision > this.#seen) this.#seen = revision
  }

  /** Moves to a new epoch, which shares the history up to `lostAfter`. Returns whether a seen revision was lost. */
  move(epoch: string, lostAfter: number | undefined): boolean {
    this.#epoch = epoch
    if (lostAfter === undefined || this.#seen <= lostAfter) return false
    this.#gaps.push({ after: lostAfter, to: this.#seen })
    if (this.#gaps.length > maxGaps) this.#gaps.shift()
    this.#seen = lostAfter
    return true
  }

  /**
   * If `revision` lies in a lost part of the history, returns the last revision before that part. A watch that
   * resumes at `revision` must then resync. This is needless but harmless if it got that revision from the new epoch.
   */
  lastIntactBefore(revision: number): number | undefined {
    const gap = this.#gaps.find(({ after, to }) => revision > after && revision <= to)
    return gap?.after
  }
}
