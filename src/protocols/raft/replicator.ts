import { reportLostData, startSnapshot } from './peers.ts'
import { assert } from '../../core/base/assert.ts'
import type { Core } from './core.ts'
import { bytesOfEntries } from './log.ts'
import type { Progress } from './progress.ts'
import type { Entry, Message } from './types.ts'

type AppendEntriesReply = Extract<Message, { type: 'appendEntriesReply' }>

const noEntries: readonly Entry[] = []

/** A Raft leader's side of log replication: decides what to send to each follower (paper 5.3, thesis 10.2). */
export class Replicator {
  readonly #core: Core
  #round = 0

  constructor(core: Core) {
    this.#core = core
  }

  get round(): number {
    return this.#round
  }

  /** Begins a heartbeat round. A relay in a chain passes the leader's round number. */
  beginRound(round: number = this.#round + 1): void {
    this.#round = round
  }

  /** Sends the entries that the follower lacks, as far as its window allows. */
  replicate(peer: Progress): void {
    while (peer.isOpen && peer.nextIndex <= this.#core.log.lastIndex) {
      const prevLogTerm = this.#core.log.term(peer.nextIndex - 1)
      if (prevLogTerm === undefined) return startSnapshot(this.#core, peer)
      const { log, options } = this.#core
      const entries = log.entries(peer.nextIndex, log.lastIndex, options.messageBytesMax)
      this.#send(peer, peer.nextIndex - 1, prevLogTerm, entries)
      peer.sent(peer.nextIndex + entries.length - 1, bytesOfEntries(entries))
    }
  }

  /** Sends a heartbeat without entries, so that its reply waits for no disk. A due probe replaces it. */
  heartbeat(peer: Progress): void {
    const prevLogIndex = peer.nextIndex - 1
    const prevLogTerm = peer.state === 'snapshot' ? undefined : this.#core.log.term(prevLogIndex)
    if (prevLogTerm !== undefined) {
      const hasProbe = peer.state === 'probe' && peer.isOpen && prevLogIndex < this.#core.log.lastIndex
      if (!hasProbe) this.#send(peer, prevLogIndex, prevLogTerm, noEntries)
      this.replicate(peer)
      return
    }
    // The follower's position is compacted. Use index 0, on which all logs agree.
    this.#send(peer, 0, 0, noEntries)
    // Send a snapshot even if the window is full. The entries in flight were lost, or do not reach the log.
    if (peer.state !== 'snapshot') startSnapshot(this.#core, peer)
  }

  /** Sends the new commit index to a follower that has all entries, or soon will. */
  announce(peer: Progress): void {
    if (peer.state !== 'replicate') return
    const prevLogIndex = peer.nextIndex - 1
    const prevLogTerm = this.#core.log.term(prevLogIndex)
    if (prevLogTerm !== undefined) this.#send(peer, prevLogIndex, prevLogTerm, noEntries)
  }

  /** Records that the follower's durable log matches up to `index`. Returns whether that is progress. */
  matched(peer: Progress, index: number): boolean {
    assert(index <= this.#core.log.lastIndex, 'a follower has nothing that its leader has not', {
      follower: peer.id,
      matchIndex: index,
      lastIndex: this.#core.log.lastIndex,
    })
    const hasAdvanced = peer.matched(index)
    if (hasAdvanced) peer.matchedRound = this.#round
    if (peer.state === 'snapshot' && this.#core.log.term(peer.matchIndex) !== undefined) {
      peer.leaveSnapshot(peer.matchIndex)
      this.#core.emit({ type: 'cancelSnapshot', to: peer.id })
    }
    return hasAdvanced
  }

  /** Probes further back after a refusal, a whole term at a time (paper section 5.3). */
  refused(peer: Progress, message: AppendEntriesReply): void {
    if (message.rejectedIndex <= peer.matchIndex && message.round > peer.matchedRound)
      reportLostData(this.#core, peer)
    if (!peer.isCurrentRefusal(message.rejectedIndex)) return
    peer.becomeProbe(Math.min(this.#resumeIndex(message), message.rejectedIndex))
    this.replicate(peer)
  }

  #resumeIndex({ conflictTerm, conflictIndex, rejectedIndex }: AppendEntriesReply): number {
    if (conflictTerm === 0) return conflictIndex
    // Resume after this log's last entry of the conflicting term, or else at the follower's first entry of it.
    const log = this.#core.log
    const afterTerm = log.firstIndexOfTerm(conflictTerm + 1)
    const hasTerm = afterTerm <= rejectedIndex && log.term(afterTerm - 1) === conflictTerm
    return hasTerm ? Math.max(afterTerm, conflictIndex) : conflictIndex
  }

  #send(peer: Progress, prevLogIndex: number, prevLogTerm: number, entries: readonly Entry[]): void {
    peer.toldCommit(Math.min(this.#core.commitIndex, prevLogIndex + entries.length))
    this.#core.send(peer.id, {
      type: 'appendEntries',
      prevLogIndex,
      prevLogTerm,
      entries,
      leaderCommit: this.#core.commitIndex,
      round: this.#round,
    })
  }
}
