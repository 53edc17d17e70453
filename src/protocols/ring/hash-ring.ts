import { firstWhere } from '../../core/base/first-where.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import type { KeyHash } from './key-hash.ts'

/** Options for constructing a {@link HashRing}. */
export interface HashRingOptions {
  /**
   * The number of ring points per unit of weight, from 1 to 10,000, at about 12 bytes each. Default: 2,000,
   * which keeps the busiest of 100 members within 10% of the mean; 150 gives about 20%.
   */
  readonly virtualNodes?: number
}

/** The default virtual node count and load factor of hash rings. */
export const hashRingDefaults = { virtualNodes: 2_000, loadFactor: 1.25 } as const

/** A point packs its 32-bit hash and its member's 20-bit index into the 52 exact bits of a double. */
const maxRingMembers = 2 ** 20

// Keys are rounded to 2^18 places on the ring, so that a table that fits the processor's cache answers lookups. The
// number is fixed, since growing it with the members would move keys.
const placeBits = 18
const placeShift = 32 - placeBits

interface Ring {
  /** Sorted by name, so that the ring does not depend on the order in which members were added. */
  readonly members: readonly string[]
  /** The hashes of the points, ascending. */
  readonly hashes: Uint32Array
  /** For each point in `hashes`, its owner's index in `members`. */
  readonly owners: Uint32Array
  /** For each place, its owner's index in `members`. */
  readonly placeOwners: Uint16Array | Uint32Array
}

/**
 * Consistent hashing (Karger et al., 1997) with virtual nodes and weights. Rings with the same members and
 * weights agree on every key, in any process.
 *
 * - Adding or removing a member moves only that member's keys, about 1/n of the total.
 * - Lookups take constant time, using a 512 KiB table that is rebuilt at the first lookup after a change.
 * - The hash is not keyed, so an attacker who chooses keys can overload one member.
 *
 * @example
 * ```ts
 * import { createKeyHash, HashRing } from 'althing/traffic'
 *
 * const ring = new HashRing(await createKeyHash())
 * for (const server of ['a', 'b', 'c']) ring.add(server)
 * console.log(ring.owner('user:17'))
 * ```
 */
export class HashRing {
  readonly #hash: KeyHash
  readonly #virtualNodes: number
  readonly #weights = new Map<string, number>()
  readonly #points = new Map<string, Uint32Array>()
  #ring: Ring | undefined

  /** Creates an instance with no members. Get `hash` from `createKeyHash`. */
  constructor(hash: KeyHash, options: HashRingOptions = {}) {
    const virtualNodes = options.virtualNodes ?? hashRingDefaults.virtualNodes
    wholeNumber('virtualNodes', virtualNodes, 1, 10_000)
    this.#hash = hash
    this.#virtualNodes = virtualNodes
  }

  /** The number of members. */
  get size(): number {
    return this.#weights.size
  }

  /** Returns each member's weight, by name. */
  members(): ReadonlyMap<string, number> {
    return new Map([...this.#weights].sort(([a], [b]) => (a < b ? -1 : 1)))
  }

  /**
   * Adds a member or changes its weight (default 1). Its share of keys is proportional to its weight. Throws
   * `invalid-argument` unless the weight is from 0.01 to 100.
   */
  add(member: string, weight = 1): void {
    if (!(weight >= 0.01 && weight <= 100)) throw invalidArgument('weight', weight, 'a number in 0.01..100')
    if (this.#weights.get(member) === weight) return
    if (!this.#weights.has(member) && this.size >= maxRingMembers)
      throw invalidArgument('members', this.size + 1, `at most ${maxRingMembers}`)
    this.#weights.set(member, weight)
    this.#points.set(member, this.#pointsOf(member, weight))
    this.#ring = undefined
  }

  /** Removes a member. Returns `false` if it was not present. */
  remove(member: string): boolean {
    if (!this.#weights.delete(member)) return false
    this.#points.delete(member)
    this.#ring = undefined
    return true
  }

  /** Returns the member that owns a key, or `undefined` if there are no members. */
  owner(key: string): string | undefined {
    const { members, placeOwners } = this.#current()
    return members[placeOwners[this.#hash(key) >>> placeShift] as number]
  }

  /** Returns up to `count` distinct members for a key: its owner, then those that would take over in turn. */
  owners(key: string, count: number): string[] {
    const found: string[] = []
    for (const member of this.walk(key)) {
      if (found.length >= count) break
      found.push(member)
    }
    return found
  }

  /** Yields every member once, in the order in which they would take over the key. */
  *walk(key: string): Generator<string, void> {
    const ring = this.#current()
    const total = ring.hashes.length
    if (total === 0) return
    const seen = new Set<number>()
    const first = firstPoint(ring.hashes, (this.#hash(key) >>> placeShift) << placeShift)
    for (let i = 0; i < total && seen.size < ring.members.length; i++) {
      const at = (first + i) % total
      const owner = ring.owners[at] as number
      if (seen.has(owner)) continue
      seen.add(owner)
      yield ring.members[owner] as string
    }
  }

  /**
   * Returns the first member for a key whose load would stay within `factor` (default 1.25) times its fair
   * share, or `undefined` if the ring is empty. `loadOf` reports a member's current load. This is consistent
   * hashing with bounded loads (Mirrokni et al., 2016).
   */
  ownerWithinLoad(
    key: string,
    loadOf: (member: string) => number,
    factor: number = hashRingDefaults.loadFactor,
  ): string | undefined {
    if (!(factor > 1)) throw invalidArgument('factor', factor, 'a number greater than 1')
    let load = 1
    let weights = 0
    for (const [member, weight] of this.#weights) {
      load += loadOf(member)
      weights += weight
    }
    for (const member of this.walk(key)) {
      const share = (this.#weights.get(member) as number) / weights
      if (loadOf(member) + 1 <= Math.ceil(factor * load * share)) return member
    }
    return this.owner(key)
  }

  #pointsOf(member: string, weight: number): Uint32Array {
    const count = Math.max(1, Math.round(this.#virtualNodes * weight))
    return Uint32Array.from({ length: count }, (_, i) => this.#hash(`${member}#${i}`))
  }

  #current(): Ring {
    this.#ring ??= buildRing(this.#points)
    return this.#ring
  }
}

function buildRing(points: ReadonlyMap<string, Uint32Array>): Ring {
  const members = [...points.keys()].sort()
  let total = 0
  for (const own of points.values()) total += own.length
  const packed = new Float64Array(total)
  let next = 0
  members.forEach((member, index) => {
    for (const hash of points.get(member) as Uint32Array) packed[next++] = hash * maxRingMembers + index
  })
  packed.sort()
  const hashes = new Uint32Array(total)
  const owners = new Uint32Array(total)
  packed.forEach((point, i) => {
    const hash = Math.floor(point / maxRingMembers)
    hashes[i] = hash
    owners[i] = point - hash * maxRingMembers
  })
  return { members, hashes, owners, placeOwners: placeOwners(hashes, owners, members.length) }
}

function placeOwners(hashes: Uint32Array, owners: Uint32Array, members: number): Ring['placeOwners'] {
  const table = members <= 2 ** 16 ? new Uint16Array(2 ** placeBits) : new Uint32Array(2 ** placeBits)
  let point = 0
  for (let place = 0; place < table.length; place++) {
    const start = place * 2 ** placeShift
    while (point < hashes.length && (hashes[point] as number) < start) point++
    table[place] = owners[point === hashes.length ? 0 : point] ?? 0
  }
  return table
}

/** Index of the first point at or after `start`, or 0 past the last. */
function firstPoint(hashes: Uint32Array, start: number): number {
  const from = start >>> 0
  return firstWhere(hashes.length, (point) => (hashes[point] as number) >= from) % hashes.length
}
