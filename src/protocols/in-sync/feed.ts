import type { Core } from '../raft/core.ts'
import { Progress } from '../raft/progress.ts'
import { Replicator } from '../raft/replicator.ts'
import type { Message, NodeId } from '../raft/types.ts'

type AppendReply = Extract<Message, { type: 'appendEntriesReply' }>
type SnapshotReply = Extract<Message, { type: 'installSnapshotReply' }>

/**
 * Replicates the local log to some peers, as a Raft leader does, and tracks their progress. A chain's head also
 * tracks peers that it does not feed itself.
 */
export class Feed {
  readonly #core: Core
  readonly #replicator: Replicator
  readonly #peers = new Map<NodeId, Progress>()
  #fed: readonly Progress[] = []

  constructor(core: Core) {
    this.#core = core
    this.#replicator = new Replicator(core)
  }

  get peers(): ReadonlyMap<NodeId, Progress> {
    return this.#peers
  }

  get round(): number {
    return this.#replicator.round
  }

  /** Sets the peers to track and to feed. A new peer's replies before `firstRound` may describe a deleted replica. */
  setPeers(known: readonly NodeId[], fed: readonly NodeId[], firstRound: number): void {
    const { log, nowMs, options } = this.#core
    for (const peer of this.#fed) {
      if (fed.includes(peer.id) || peer.state !== 'snapshot') continue
      this.#core.emit({ type: 'cancelSnapshot', to: peer.id })
      peer.becomeProbe()
    }
    for (const id of [...this.#peers.keys()]) if (!known.includes(id)) this.#peers.delete(id)
    for (const id of known)
      if (!this.#peers.has(id))
        this.#peers.set(id, new Progress(id, log.lastIndex + 1, firstRound, nowMs, options))
    const previouslyFed = this.#fed
    this.#fed = [...this.#peers.values()].filter(({ id }) => fed.includes(id))
    for (const peer of this.#fed) if (!previouslyFed.includes(peer)) peer.becomeProbe(log.lastIndex + 1)
  }

  close(): void {
    this.setPeers([], [], 0)
  }

  beginRound(round: number): void {
    this.#replicator.beginRound(round)
    for (const peer of this.#fed) this.#replicator.heartbeat(peer)
  }

  replicate(): void {
    for (const peer of this.#fed) this.#replicator.replicate(peer)
  }

  announceCommit(): void {
    for (const peer of this.#fed)
      if (peer.toldCommitIndex < this.#core.commitIndex) this.#replicator.announce(peer)
  }

  /** Handles a peer's reply. Returns false if it was ignored as stale or from an unknown peer. */
  answered(message: AppendReply | SnapshotReply): boolean {
    const peer = this.#peers.get(message.from)
    if (peer === undefined || message.round < peer.firstRound) return false
    peer.lastReplyMs = this.#core.nowMs
    peer.ackedRound = Math.max(peer.ackedRound, message.round)
    const isFed = this.#fed.includes(peer)
    if (message.type === 'installSnapshotReply') this.#snapshotAnswered(peer, message)
    else if (message.success) this.#matched(peer, message.matchIndex)
    // Only the leader may infer data loss from a round number. A relay may have restarted since that round.
    else if (isFed)
      this.#replicator.refused(peer, this.#core.role === 'leader' ? message : { ...message, round: 0 })
    if (isFed) this.#replicator.replicate(peer)
    return true
  }

  snapshotSent(to: NodeId, index: number, ok: boolean): void {
    const peer = this.#peers.get(to)
    if (peer?.state === 'snapshot') peer.becomeProbe(ok ? index + 1 : undefined)
  }

  peerUnreachable(id: NodeId): void {
    const peer = this.#fed.find((fedPeer) => fedPeer.id === id)
    if (peer?.state === 'replicate') peer.becomeProbe()
  }

  #snapshotAnswered(peer: Progress, message: SnapshotReply): void {
    if (message.installed) {
      if (peer.state === 'snapshot') peer.leaveSnapshot(Math.min(message.index, this.#core.log.lastIndex))
      this.#matched(peer, message.index)
    }
    this.#core.emit({ type: 'snapshotProgress', message })
  }

  /** A relay can be behind its successor, if it was dropped from the chain or lost forwarded entries in a crash. */
  #matched(peer: Progress, index: number): void {
    const { role, log } = this.#core
    this.#replicator.matched(peer, role === 'leader' ? index : Math.min(index, log.lastIndex))
  }
}
