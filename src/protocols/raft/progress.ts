import { assert } from '../../core/base/assert.ts'
import { Inflights } from './inflights.ts'
import type { NodeId, ProgressStatus, RaftOptions } from './types.ts'

/**
 * A Raft leader's view of one follower. Always `0 <= matchIndex < nextIndex`.
 *
 *     probe ── accepted ──> replicate        probe: one message at a time, to find where the logs agree
 *       ^  <── refused ───     │             replicate: messages are sent ahead of their replies
 *       │                      │             snapshot: nothing but heartbeats until the snapshot is there
 *       └──── snapshot <── log was cut ──┘
 */
export class Progress implements ProgressStatus {
  readonly id: NodeId
  /** The first round that the follower could hear. Replies to earlier ones may describe a log it has discarded. */
  readonly firstRound: number
  #state: ProgressStatus['state'] = 'probe'
  #matchIndex = 0
  #nextIndex: number
  #isProbing = false
  #toldCommitIndex = 0
  readonly #inflights: Inflights
  /** When the follower last replied in this term. */
  lastReplyMs: number
  /** The newest round that the follower has echoed. */
  ackedRound = 0
  /** The round in which `matchIndex` last advanced. A refusal of matched entries in a later round means data loss. */
  matchedRound = 0
  hasLostData = false
  /** True if the follower has reported that it serves no reader. See `LazyFollowers`. */
  mayLag = false

  constructor(id: NodeId, nextIndex: number, firstRound: number, nowMs: number, options: RaftOptions) {
    this.id = id
    this.firstRound = firstRound
    this.#nextIndex = nextIndex
    this.lastReplyMs = nowMs
    this.#inflights = new Inflights(options.inflightMessagesMax, options.inflightBytesMax)
  }

  get state(): ProgressStatus['state'] {
    return this.#state
  }

  get matchIndex(): number {
    return this.#matchIndex
  }

  get nextIndex(): number {
    return this.#nextIndex
  }

  /** The highest commit index sent to the follower, capped at that message's entries. It may not have arrived. */
  get toldCommitIndex(): number {
    return this.#toldCommitIndex
  }

  get inflightMessages(): number {
    return this.#inflights.count
  }

  /** Whether entries may be sent now. */
  get isOpen(): boolean {
    if (this.#state === 'probe') return !this.#isProbing
    return this.#state === 'replicate' && !this.#inflights.isFull
  }

  /** Records that the entries from `nextIndex` to `lastIndex` were sent. */
  sent(lastIndex: number, bytes: number): void {
    assert(this.isOpen && lastIndex >= this.#nextIndex, 'sends in order', {
      lastIndex,
      next: this.#nextIndex,
    })
    if (this.#state === 'probe') {
      this.#isProbing = true
      return
    }
    this.#nextIndex = lastIndex + 1
    this.#inflights.add(lastIndex, bytes)
  }

  toldCommit(index: number): void {
    this.#toldCommitIndex = Math.max(this.#toldCommitIndex, index)
  }

  /** Records that the follower's durable log matches up to `index`. Returns whether `matchIndex` advanced. */
  matched(index: number): boolean {
    // A late reply to an earlier probe does not end the probing.
    if (this.#state === 'probe' && index >= this.#nextIndex - 1) this.#becomeReplicate(index)
    if (index <= this.#matchIndex) return false
    this.#matchIndex = index
    this.#nextIndex = Math.max(this.#nextIndex, index + 1)
    this.#inflights.freeThrough(index)
    return true
  }

  /** Whether a refusal of the entries after `rejectedIndex` is current, rather than a reply to an old message. */
  isCurrentRefusal(rejectedIndex: number): boolean {
    if (this.#state === 'probe') return rejectedIndex === this.#nextIndex - 1
    return this.#state === 'replicate' && rejectedIndex > this.#matchIndex
  }

  /** Probes again for where the logs agree, starting at `nextIndex`, but never within the matched part. */
  becomeProbe(nextIndex: number = this.#matchIndex + 1): void {
    this.#state = 'probe'
    this.#toldCommitIndex = 0
    this.#nextIndex = Math.max(nextIndex, this.#matchIndex + 1)
    this.#isProbing = false
    this.#inflights.clear()
  }

  becomeSnapshot(): void {
    this.#state = 'snapshot'
    this.#inflights.clear()
  }

  /** Resumes replication once the follower has everything up to `index` on disk. */
  leaveSnapshot(index: number): void {
    this.becomeProbe(index + 1)
    this.matched(index)
  }

  #becomeReplicate(index: number): void {
    this.#state = 'replicate'
    this.#nextIndex = Math.max(this.#matchIndex, index) + 1
    this.#inflights.clear()
  }
}
