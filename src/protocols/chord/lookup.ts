import { distance } from './identifiers.ts'
import type { ChordId, ChordPeer } from './types.ts'

export interface LookupResult {
  readonly owners: readonly ChordPeer[]
  readonly hops: number
  readonly timeouts: number
}

const maxCandidates = 32

/**
 * The state of one iterative Chord lookup (paper, section IV-B). The searching node asks ever closer nodes itself. If
 * one does not answer, it asks the next closest candidate that any reply has named.
 */
export class Lookup {
  readonly id: ChordId
  readonly #asked = new Set<ChordId>()
  /** The longest list of the owner and its successors that any reply has given. */
  owners: readonly ChordPeer[] = []
  #candidates: ChordPeer[]
  #hops = 0
  #timeouts = 0

  constructor(id: ChordId, candidates: readonly ChordPeer[]) {
    this.id = id
    this.#candidates = [...candidates]
  }

  /** Returns the next node to ask, or `undefined` if no candidate is left. */
  next(): ChordPeer | undefined {
    const peer = this.#candidates.shift()
    if (peer !== undefined) this.#asked.add(peer.id)
    return peer
  }

  failed(): void {
    this.#timeouts += 1
  }

  /** Records a reply, and merges its nodes into the candidates: closest first, without duplicates. */
  answered(closer: readonly ChordPeer[], owners: readonly ChordPeer[]): void {
    this.#hops += 1
    if (owners.length > this.owners.length) this.owners = owners
    const known = new Set(this.#candidates.map(({ id }) => id))
    const fresh = closer.filter(({ id }) => !this.#asked.has(id) && !known.has(id))
    this.#candidates = [...this.#candidates, ...fresh]
      .sort((a, b) => distance(a.id, this.id) - distance(b.id, this.id))
      .slice(0, maxCandidates)
  }

  result(owners: readonly ChordPeer[]): LookupResult {
    return { owners, hops: this.#hops, timeouts: this.#timeouts }
  }
}
