import type { NodeId, RaftStatus } from '../../protocols/raft/types.ts'

/** The most log to keep in memory for a peer. Beyond it, that peer needs another snapshot. */
const maxKeptBytes = 1024 * 1024 * 1024
/** Roughly the memory that an entry takes beyond its data. */
const entryOverheadBytes = 200

/**
 * Makes a leader keep its log for peers that are receiving a large snapshot. A transfer takes minutes, but the log is
 * compacted every few seconds, so such a peer would otherwise need the next snapshot at once.
 */
export class KeptForPeers {
  /** For each peer, the index of its snapshot, and the entries and bytes applied since. */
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

  /** How many entries to keep before the snapshot at `index`, which is at least `usual`. */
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
