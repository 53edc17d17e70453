import { invalidArgument } from '../../core/contracts/errors.ts'
import type { KeyHash } from './key-hash.ts'
import { mixBits } from '../../core/base/mix-bits.ts'

interface Member {
  readonly name: string
  readonly weight: number
  readonly hash: number
}

/**
 * Weighted rendezvous hashing (Thaler and Ravishankar, 1998; Schindelhauer and Schomaker, 2005). A key
 * belongs to the member that scores highest for it, in any process. It needs no tuning, and a membership
 * change moves only that member's keys. Lookups take O(n), so prefer {@link HashRing} for hundreds of
 * members.
 */
export class Rendezvous {
  readonly #hash: KeyHash
  /** Sorted by name, so that the order of adding does not matter, and the first name wins a tie. */
  #members: readonly Member[] = []
  #isWeighted = false

  /** Creates an instance with no members. Get `hash` from `createKeyHash`. */
  constructor(hash: KeyHash) {
    this.#hash = hash
  }

  /** The number of members. */
  get size(): number {
    return this.#members.length
  }

  /** Returns each member's weight, by name. */
  members(): ReadonlyMap<string, number> {
    return new Map(this.#members.map(({ name, weight }) => [name, weight]))
  }

  /**
   * Adds a member or changes its weight (default 1). Its share of keys is proportional to its weight. Throws
   * `invalid-argument` unless the weight is from 0.01 to 100.
   */
  add(member: string, weight = 1): void {
    if (!(weight >= 0.01 && weight <= 100)) throw invalidArgument('weight', weight, 'a number in 0.01..100')
    const others = this.#members.filter(({ name }) => name !== member)
    this.#setMembers([...others, { name: member, weight, hash: this.#hash(member) }])
  }

  /** Removes a member. Returns `false` if it was not present. */
  remove(member: string): boolean {
    const others = this.#members.filter(({ name }) => name !== member)
    const wasThere = others.length < this.size
    this.#setMembers(others)
    return wasThere
  }

  /** Returns the member that owns a key, or `undefined` if there are no members. */
  owner(key: string): string | undefined {
    const keyHash = this.#hash(key)
    let best: Member | undefined
    let bestScore = Number.NEGATIVE_INFINITY
    for (const member of this.#members) {
      const score = this.#score(keyHash, member)
      if (score <= bestScore) continue
      best = member
      bestScore = score
    }
    return best?.name
  }

  /** Returns up to `count` distinct members for a key: its owner, then those that would take over in turn. */
  owners(key: string, count: number): string[] {
    const keyHash = this.#hash(key)
    const scored = this.#members.map((member) => ({ name: member.name, score: this.#score(keyHash, member) }))
    return scored
      .sort((a, b) => b.score - a.score)
      .slice(0, Math.max(0, count))
      .map(({ name }) => name)
  }

  #setMembers(members: Member[]): void {
    this.#members = members.sort((a, b) => (a.name < b.name ? -1 : 1))
    this.#isWeighted = members.some(({ weight }) => weight !== members[0]?.weight)
  }

  /** A member's score for a key. With equal weights, the logarithm would not change the order, so it is skipped. */
  #score(keyHash: number, { hash, weight }: Member): number {
    const uniform = mixed(keyHash, hash)
    return this.#isWeighted ? -weight / Math.log((uniform + 0.5) / 2 ** 52) : uniform
  }
}

/** Mixes two hashes into 52 uniform bits with MurmurHash3's finalizer. */
function mixed(key: number, member: number): number {
  const high = mixBits(key ^ mixBits(member + 0x9e3779b9))
  const low = mixBits(high ^ Math.imul(key, 0x85ebca6b) ^ member)
  return (high >>> 0) * 2 ** 20 + (low >>> 12)
}
