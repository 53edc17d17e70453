import { belongsTo, chordIdBits, distance, fingerStart, isBetween } from './identifiers.ts'
import type { ChordId, ChordPeer, ChordPlace } from './types.ts'

/** Room for a whole successor list, plus the nodes that joined while it was failing. */
const maxTimedOut = 512
const maxRecalls = 30
/** The most former neighbours to remember. */
const maxRemembered = 64

/** A Chord node's knowledge of its peers: its predecessor, its successor list and its finger table. */
export class RoutingTable {
  readonly #self: ChordPeer
  readonly #maxSuccessors: number
  #successors: readonly ChordPeer[] = []
  readonly #fingers: (ChordPeer | undefined)[] = Array.from({ length: chordIdBits }, () => undefined)
  #nextFinger = chordIdBits
  /** The successors that have timed out since a successor last answered. */
  readonly #timedOut = new Map<ChordId, ChordPeer>()
  #recallCount = 0
  /** Current and former neighbours, least recently seen first. They help to merge a split ring. */
  readonly #remembered = new Map<ChordId, ChordPeer>()
  predecessor: ChordPeer | undefined

  constructor(self: ChordPeer, maxSuccessors: number, place?: ChordPlace) {
    this.#self = self
    this.#maxSuccessors = maxSuccessors
    if (place === undefined) return
    this.predecessor = place.predecessor
    this.setSuccessors(place.successors)
    for (const [i, finger] of place.fingers.entries()) this.#fingers[i] = finger
  }

  get successors(): readonly ChordPeer[] {
    return this.#successors
  }

  get fingers(): readonly (ChordPeer | undefined)[] {
    return this.#fingers
  }

  /** Sets the list from a successor, followed by its own list. In a small ring, it stops before this node. */
  setSuccessors(peers: readonly ChordPeer[]): void {
    const kept: ChordPeer[] = []
    for (const peer of peers) {
      const last = kept.at(-1)
      const isInOrder = last === undefined || isBetween(last.id, peer.id, this.#self.id)
      if (peer.id === this.#self.id || !isInOrder || kept.length === this.#maxSuccessors) break
      kept.push(peer)
    }
    this.#successors = kept
    for (const peer of kept) this.remember(peer)
  }

  /** Drops a silent peer. Only the first successor leaves the list; neighbours correct the rest (Zave, section 4). */
  failed(peer: ChordPeer): void {
    if (this.#successors[0]?.id === peer.id) {
      this.#successors = this.#successors.slice(1)
      if (this.#timedOut.size < maxTimedOut) this.#timedOut.set(peer.id, peer)
    }
    this.forgetFinger(peer)
  }

  forgetFinger(peer: ChordPeer): void {
    for (const [i, finger] of this.#fingers.entries())
      if (finger?.id === peer.id) this.#fingers[i] = undefined
  }

  /** Records a neighbour, and evicts the least recently seen one when full. */
  remember(peer: ChordPeer): void {
    this.#remembered.delete(peer.id)
    this.#remembered.set(peer.id, peer)
    if (this.#remembered.size <= maxRemembered) return
    const [oldest] = this.#remembered.keys()
    if (oldest !== undefined) this.#remembered.delete(oldest)
  }

  /** Returns the former neighbours in rotation, skipping the current ones. */
  nextRemembered(): ChordPeer | undefined {
    const neighbourIds = new Set([
      this.#self.id,
      this.predecessor?.id,
      ...this.#successors.map(({ id }) => id),
    ])
    for (const peer of this.#remembered.values()) {
      if (neighbourIds.has(peer.id)) continue
      this.remember(peer)
      return peer
    }
    return undefined
  }

  /** Whether any successor has timed out since one last answered. */
  get hasLost(): boolean {
    return this.#timedOut.size > 0
  }

  /** Resets the failure history, after the first successor has answered. */
  successorAnswered(): void {
    this.#timedOut.clear()
    this.#recallCount = 0
  }

  /**
   * Refills an exhausted successor list with the peers that timed out, since the cause may have been a network
   * outage. Returns false if there are none, or after too many attempts.
   */
  recall(): boolean {
    this.#recallCount += 1
    const known = [...this.#timedOut.values(), ...(this.predecessor === undefined ? [] : [this.predecessor])]
    if (this.#recallCount > maxRecalls || known.length === 0) return false
    this.setSuccessors(known.sort((a, b) => distance(this.#self.id, a.id) - distance(this.#self.id, b.id)))
    return this.#successors.length > 0
  }

  /** The owner of `id` and its successors, if the successor list reaches that far (paper, section IV-E.3). */
  ownersOf(id: ChordId): readonly ChordPeer[] {
    let before = this.#self.id
    for (const [position, successor] of this.#successors.entries()) {
      if (belongsTo(before, id, successor.id)) return this.#successors.slice(position)
      before = successor.id
    }
    return []
  }

  /** The known nodes strictly between this node and `id`, closest to `id` first. */
  closerTo(id: ChordId, count: number): ChordPeer[] {
    const known = new Map<ChordId, ChordPeer>()
    for (const peer of [...this.#fingers, ...this.#successors])
      if (peer !== undefined && isBetween(this.#self.id, peer.id, id)) known.set(peer.id, peer)
    return [...known.values()].sort((a, b) => distance(a.id, id) - distance(b.id, id)).slice(0, count)
  }

  /** The next finger to refresh, farthest first. Fingers that point to the successor are set without a lookup. */
  nextFingerStart(): { readonly finger: number; readonly start: ChordId } | undefined {
    const [successor] = this.#successors
    if (successor === undefined) return undefined
    this.#nextFinger -= 1
    const start = fingerStart(this.#self.id, Math.max(0, this.#nextFinger))
    if (this.#nextFinger < 0 || belongsTo(this.#self.id, start, successor.id)) {
      for (let finger = 0; finger <= this.#nextFinger; finger++) this.#fingers[finger] = successor
      this.#nextFinger = chordIdBits
      return undefined
    }
    return { finger: this.#nextFinger, start }
  }

  setFinger(finger: number, peer: ChordPeer): void {
    this.#fingers[finger] = peer.id === this.#self.id ? undefined : peer
  }
}
