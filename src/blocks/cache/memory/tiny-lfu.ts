// The `lfu` eviction policy: W-TinyLFU (Einziger, Friedman and Manes, 2017). A new entry starts in the window. When it
// leaves that, it stays in the cache only if its key was requested more often than that of the entry it would evict. It
// is then on probation, where evictions happen, and becomes secured (the paper's "protected") if it is used again.
import type { Random } from '../../../core/contracts/world.ts'
import { textHash } from '../../../core/base/text-hash.ts'
import type { EvictionOrder } from './eviction-order.ts'
import { FrequencySketch } from './frequency-sketch.ts'
import { SlotLists } from './slot-lists.ts'
import { slotsAtFirst, withRoom } from './slot-numbers.ts'
import { WindowShare } from './window-share.ts'

/** The head slots of the three lists. */
const window = 0
const probation = 1
const secured = 2
type Segment = typeof window | typeof probation | typeof secured

/** The window and the secured list together get this share of the weight. The rest is on probation. */
const windowAndSecuredShare = 0.8

/** The most entries that one call moves between lists, so that it stays short when the window's share changes. */
const maxMoves = 16
/** A fairly popular candidate sometimes wins although its count is lower than the victim's. */
const randomAdmission = { aboveCount: 5, chance: 1 / 128 }

export class TinyLfu implements EvictionOrder {
  readonly #weightOf: (slot: number) => number
  readonly #random: Random
  readonly #lists = new SlotLists(3)
  readonly #sketch = new FrequencySketch()
  readonly #windowShare = new WindowShare(windowAndSecuredShare)
  #listOf = new Uint8Array(slotsAtFirst)
  #hashes = new Uint32Array(slotsAtFirst)
  /** The total weight of each list. */
  readonly #weights: [number, number, number] = [0, 0, 0]
  /** How many entries at the head of the probation list have just left the window, and were not compared yet. */
  #candidates = 0
  #isFull = false

  constructor(random: Random, weightOf: (slot: number) => number) {
    this.#random = random
    this.#weightOf = weightOf
  }

  added(slot: number, key: string): void {
    this.#listOf = withRoom(this.#listOf, slot)
    this.#hashes = withRoom(this.#hashes, slot)
    this.#sketch.grow(slot)
    this.#windowShare.grow(slot)
    const hash = textHash(key)
    this.#hashes[slot] = hash
    this.#sketch.add(hash)
    if (this.#isFull) this.#windowShare.saw(false)
    this.#put(window, slot)
    this.#candidates = this.#demote(window, this.#windowShare.share)
  }

  used(slot: number): void {
    this.#sketch.add(this.#hashes[slot] as number)
    if (this.#isFull) this.#windowShare.saw(true)
    const list = this.#listOf[slot] === window ? window : secured
    this.removed(slot)
    this.#put(list, slot)
    if (list === secured) this.#demote(secured, windowAndSecuredShare - this.#windowShare.share)
  }

  reweighed(slot: number, change: number): void {
    this.#weights[this.#listOf[slot] as Segment] += change
  }

  removed(slot: number): void {
    this.#lists.takeOut(slot)
    this.reweighed(slot, -this.#weightOf(slot))
  }

  next(): number {
    this.#isFull = true
    const candidate = this.#lists.first(probation)
    // An empty list returns its own head.
    if (candidate === probation) return this.#lists.last(this.#weights[secured] > 0 ? secured : window)
    const victim = this.#lists.last(probation)
    if (this.#candidates === 0 || this.#isWorthMore(candidate, victim)) return victim
    this.#candidates--
    return candidate
  }

  #isWorthMore(candidate: number, victim: number): boolean {
    const count = this.#sketch.count(this.#hashes[candidate] as number)
    if (count > this.#sketch.count(this.#hashes[victim] as number)) return true
    // Without some randomness, an attacker who knows the hash could keep a victim's count high for ever.
    return count > randomAdmission.aboveCount && this.#random.float() < randomAdmission.chance
  }

  #put(list: Segment, slot: number): void {
    this.#lists.putFirst(list, slot)
    this.#listOf[slot] = list
    this.#weights[list] += this.#weightOf(slot)
  }

  /** Moves a list's oldest entries to probation while it exceeds its share of the weight. Returns their number. */
  #demote(list: Segment, share: number): number {
    const [inWindow, onProbation, inSecured] = this.#weights
    const maxWeight = Math.max(share * (inWindow + onProbation + inSecured), 1)
    let moves = 0
    while (this.#weights[list] > maxWeight && moves < maxMoves) {
      const slot = this.#lists.last(list)
      this.removed(slot)
      this.#put(probation, slot)
      moves++
    }
    return moves
  }
}
