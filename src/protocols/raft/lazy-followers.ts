import type { Core } from './core.ts'
import type { Progress } from './progress.ts'

/** A group is busy after this many proposals over at least `forMs`, with no gap longer than `pauseMs`. */
const busy = { proposals: 16, forMs: 1_000, pauseMs: 1_000 }
/** The most that is withheld from a follower. */
const lagMax = { ms: 100, entries: 128, bytes: 256 * 1024 }
/** When a commit or a read takes this many times as long as a usual commit, the spare followers are asked too. */
const hedge = { factor: 4, minMs: 10, maxMs: 40 }
/** How often all followers get an entry at once (a race), to find the fastest quorum again. */
const raceEveryMs = 1_000

/**
 * Saves a busy Raft leader messages, by postponing some until its next heartbeat. A follower that serves no reader
 * ({@link Progress.mayLag}) gets no message just to announce a commit. If the quorum is faster without it, it becomes
 * a spare: it gets its entries in batches, and confirms no reads.
 *
 * To Raft this looks like a slow network, so safety does not depend on anything here.
 */
export class LazyFollowers {
  readonly #core: Core
  readonly #spares = new Set<Progress>()
  #proposals = 0
  #busySinceMs = 0
  #proposedMs = -Infinity
  /** During a race, the entry that went to all followers at once. Those that lack it at its commit become spares. */
  #raceIndex: number | undefined
  #raceDueMs = 0
  /** A moving average of the commit latency, sampled one proposal at a time. */
  #commitMs = 0
  #sample: { readonly index: number; readonly atMs: number } | undefined
  /** When to stop waiting: to send what was postponed, for a commit, and for a read. `Infinity` if nothing waits. */
  #lagDueMs = Infinity
  #commitHedgeMs = Infinity
  #readHedgeMs = Infinity

  constructor(core: Core) {
    this.#core = core
  }

  /** When all followers must next be sent a heartbeat round. */
  dueMs(isConfirmingReads: boolean): number {
    return Math.min(this.#lagDueMs, this.#hedgeDueMs(isConfirmingReads))
  }

  /** Call after appending a proposal, and before sending it. */
  proposed(): void {
    const { nowMs, log } = this.#core
    if (nowMs - this.#proposedMs > busy.pauseMs) {
      this.#proposals = 0
      this.#busySinceMs = nowMs
    }
    this.#proposals++
    this.#sample ??= { index: log.lastIndex, atMs: nowMs }
    this.#proposedMs = nowMs
    if (nowMs < this.#raceDueMs || this.#raceIndex !== undefined) return
    // A spare first gets its backlog, so the race begins with the next proposal.
    if (this.#spares.size > 0) this.#spares.clear()
    else if (this.#isBusy) this.#raceIndex = log.lastIndex
  }

  /** Call after the commit index has advanced. Updates the latency, and ends a race whose entry has committed. */
  committed(peers: Iterable<Progress>): void {
    const { nowMs, commitIndex, log, quorum } = this.#core
    if (this.#sample !== undefined && commitIndex >= this.#sample.index) {
      this.#commitMs += (Math.min(hedge.maxMs, nowMs - this.#sample.atMs) - this.#commitMs) / 8
      this.#sample = undefined
    }
    if (this.#commitHedgeMs !== Infinity)
      this.#commitHedgeMs = commitIndex < log.lastIndex ? nowMs + this.#hedgeMs : Infinity
    if (this.#raceIndex === undefined || commitIndex < this.#raceIndex) return
    this.#raceIndex = undefined
    for (const peer of peers)
      if (peer.mayLag && peer.matchIndex < commitIndex && quorum.has(peer.id)) this.#spares.add(peer)
    if (this.#spares.size > 0) this.#raceDueMs = nowMs + raceEveryMs
  }

  postponesAnnouncement(peer: Progress): boolean {
    if (!peer.mayLag || peer.state !== 'replicate' || !this.#isBusy) return false
    const { nowMs, options } = this.#core
    this.#lagDueMs = Math.min(this.#lagDueMs, nowMs + Math.min(lagMax.ms, options.heartbeatMs))
    return true
  }

  postponesEntries(peer: Progress): boolean {
    if (!this.#spares.has(peer)) return false
    const { nowMs, log, commitIndex } = this.#core
    const count = log.lastIndex + 1 - peer.nextIndex
    if (count === 0 || count >= lagMax.entries || peer.nextIndex < log.firstIndex) return false
    if (log.bytesAfter(peer.nextIndex - 1) >= lagMax.bytes || !this.postponesAnnouncement(peer)) return false
    if (commitIndex < log.lastIndex)
      this.#commitHedgeMs = Math.min(this.#commitHedgeMs, nowMs + this.#hedgeMs)
    return true
  }

  postponesReadRound(peer: Progress): boolean {
    if (!this.#spares.has(peer) || !this.postponesAnnouncement(peer)) return false
    this.#readHedgeMs = this.#core.nowMs + this.#hedgeMs
    return true
  }

  /** Called when a round goes to all followers, with everything that was postponed. */
  flushed(isConfirmingReads: boolean): void {
    const { nowMs } = this.#core
    if (nowMs >= this.#hedgeDueMs(isConfirmingReads)) this.endSpares()
    this.#lagDueMs = this.#commitHedgeMs = this.#readHedgeMs = Infinity
  }

  /** Treats all followers equally again, because the quorum may need different ones. */
  endSpares(): void {
    this.#spares.clear()
    this.#raceIndex = undefined
    this.#raceDueMs = 0
  }

  #hedgeDueMs(isConfirmingReads: boolean): number {
    return Math.min(this.#commitHedgeMs, isConfirmingReads ? this.#readHedgeMs : Infinity)
  }

  get #hedgeMs(): number {
    return Math.max(hedge.minMs, Math.min(hedge.maxMs, hedge.factor * this.#commitMs))
  }

  get #isBusy(): boolean {
    return (
      this.#proposals >= busy.proposals &&
      this.#proposedMs - this.#busySinceMs >= busy.forMs &&
      this.#core.nowMs - this.#proposedMs <= busy.pauseMs
    )
  }
}
