import { mixBits } from '../../../core/base/mix-bits.ts'

/** A block has 64 bytes, or 128 counters of 4 bits. So the four counters of a key share one CPU cache line. */
const blockWords = 16
/** This comes to 8 bytes for each entry. */
const entriesPerBlock = 8
const maxCount = 15

// A count-min sketch, which estimates how often each key was seen lately. All counts are halved after ten sightings
// for each entry, so that old popularity fades (Einziger, Friedman and Manes, "TinyLFU", 2017).
export class FrequencySketch {
  #counters = new Uint32Array(blockWords * 8)
  #seen = 0

  /** The number of sightings from one halving to the next. */
  get period(): number {
    return (this.#counters.length / blockWords) * entriesPerBlock * 10
  }

  /** Makes room to distinguish this many entries. The counts are kept. */
  grow(entries: number): void {
    while ((this.#counters.length / blockWords) * entriesPerBlock < entries) {
      const counters = new Uint32Array(this.#counters.length * 2)
      // Copy the counters to both halves, since one more bit of a key's hash now picks the half.
      counters.set(this.#counters)
      counters.set(this.#counters, this.#counters.length)
      this.#counters = counters
    }
  }

  add(hash: number): void {
    const counters = this.#counters
    let word = this.#firstWord(hash)
    let choice = mixBits(hash)
    let hasIncreased = false
    // Each of the 4 rows has 4 words. Of its 5 bits of `choice`, 2 pick the word and 3 pick the counter in it.
    for (let row = 0; row < 4; row++) {
      const at = word + (choice & 3)
      const shift = choice & 0x1c
      const counter = counters[at] as number
      if (((counter >>> shift) & maxCount) < maxCount) {
        counters[at] = counter + (1 << shift)
        hasIncreased = true
      }
      word += 4
      choice >>>= 5
    }
    if (hasIncreased) this.#seen++
    if (this.#seen >= this.period) this.#halve()
  }

  /** The estimate, from 0 to 15. It is occasionally too high. */
  count(hash: number): number {
    let word = this.#firstWord(hash)
    let choice = mixBits(hash)
    let least = maxCount
    for (let row = 0; row < 4; row++) {
      const counter = this.#counters[word + (choice & 3)] as number
      least = Math.min(least, (counter >>> (choice & 0x1c)) & maxCount)
      word += 4
      choice >>>= 5
    }
    return least
  }

  #firstWord(hash: number): number {
    return (hash & (this.#counters.length / blockWords - 1)) * blockWords
  }

  #halve(): void {
    for (let at = 0; at < this.#counters.length; at++) {
      // The mask clears the bit that each counter receives from its neighbor.
      this.#counters[at] = ((this.#counters[at] as number) >>> 1) & 0x77777777
    }
    this.#seen >>>= 1
  }
}
