import type { NodeId, RaftStatus } from '../../protocols/raft/types.ts'

/** The log is in memory. Past this, a peer's transfer has to start again. */
const maxKeptBytes = 1024 * 1024 * 1024
/** About what an entry takes in memory beside its data. */
const entryOverheadBytes = 200

/**
 * The entries that a leader keeps for peers that get a large state. That takes minutes, while the log is cut every few seconds: without them, such a peer
 * would need the next snapshot as soon as it has installed one.
 */
export class KeptForPeers {
  /** The index of the state that each peer is sent, and the bytes applied since. */
  readonly #peers = new Map<NodeId, { readonly index: number; entries: number; bytes: number }>()

  sending(peer: NodeId, index: number): void {
    this.#peers.set(peer, { index, entries: 0, bytes: 0 })
  }

  failed(peer: NodeId): void {
    this.#peers.delete(peer)
  }

  applied(bytes: number): void {
    if (this.#peers.size === 0) return
    for (const kept of this.#peers.values()) {
      kept.entries++
      kept.bytes += bytes + entryOverheadBytes
    }
  }

  /** How many entries to keep before the snapshot at `index`: at least `usual`. */
  keepEntries(index: number, usual: number, status: () => RaftStatus): number {
    let keep = usual
    for (const [peer, kept] of this.#peers) {
      const progress = status().progress.get(peer)
      const matchIndex = progress?.matchIndex ?? 0
      const needed = index - Math.max(kept.index, matchIndex)
      const hasCaughtUp = matchIndex >= kept.index && needed <= usual
      const isTooMuch = (needed * kept.bytes) / Math.max(1, kept.entries) > maxKeptBytes
      if (progress === undefined || hasCaughtUp || isTooMuch) this.#peers.delete(peer)
      else keep = Math.max(keep, needed)
    }
    return keep
  }
}
